package decode

import (
	"context"
	"slices"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/push"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// OnPush adapts the PushNotificationProcessor of go-redis to a connection. Only OnConnect can ask a server for push
// messages, as with CLIENT TRACKING. Without it, the processor is one that go-redis has written into its options.
func OnPush(processor push.NotificationProcessor, hasOnConnect bool) func(message []byte) {
	if processor == nil || !hasOnConnect {
		return nil
	}
	decoder := new(Decoder)
	return func(message []byte) {
		array := slices.Clone(message)
		array[0] = byte(resp.Array) // go-redis would skip a push message
		// The connection is locked, and a handler may use the client.
		go handlePush(processor, decoder, array)
	}
}

// handlePush calls the handler that is registered for the first element of the array.
func handlePush(processor push.NotificationProcessor, decoder *Decoder, array []byte) {
	ctx := context.Background()
	cmd := redis.NewSliceCmd(ctx)
	if decoder.GoRedis(cmd, array) != nil || len(cmd.Val()) == 0 {
		return
	}
	name, _ := cmd.Val()[0].(string)
	if handler := processor.GetHandler(name); handler != nil {
		_ = handler.HandlePushNotification(ctx, push.NotificationHandlerContext{}, cmd.Val()) // no call waits for the result
	}
}
