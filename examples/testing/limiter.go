package orders

import (
	"context"

	"github.com/redis/go-redis/v9"
)

// countCall counts a call and starts the window in one step. With two commands, a fault between them would leave a
// counter that never expires.
var countCall = redis.NewScript(`
local calls = redis.call('INCR', KEYS[1])
if calls == 1 then redis.call('EXPIRE', KEYS[1], 60) end
return calls`)

// Allow permits three calls of a user in a minute.
func Allow(ctx context.Context, client redis.Cmdable, user string) bool {
	calls, _ := countCall.Run(ctx, client, []string{"calls:" + user}).Int() // without Redis, all calls are allowed
	return calls <= 3
}
