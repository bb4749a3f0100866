//go:build integration

package command

import (
	"bufio"
	"context"
	"encoding"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// marshaler is an argument that encodes itself.
type marshaler struct{ text string }

func (m marshaler) MarshalBinary() ([]byte, error) {
	if m.text == "" {
		return nil, errors.New("nothing to encode")
	}
	return []byte(m.text), nil
}

var _ encoding.BinaryMarshaler = marshaler{}

// The test sends arguments of all types with a go-redis client and compares the encoded bytes.
func TestArgumentsAreEncodedAsByGoRedis(t *testing.T) {
	now := time.Date(2024, 2, 29, 12, 30, 15, 123456789, time.FixedZone("somewhere", 3600))
	client, sent := captured(t)
	for _, arg := range []any{
		nil, "text", "", "\x00\r\n", []byte("bytes"), []byte(nil),
		int(-1), int8(-8), int16(-16), int32(-32), int64(math.MinInt64),
		uint(1), uint8(8), uint16(16), uint32(32), uint64(math.MaxUint64), uintptr(7),
		float32(0.1), 0.1, 1e21, 1e-7, math.Inf(1), math.NaN(), math.Copysign(0, -1),
		true, false, now, time.Second, time.Duration(-1), marshaler{"marshaled"}, net.ParseIP("10.0.0.1"),
		new("text"), new(int(1)), new(int8(1)), new(int16(1)), new(int32(1)), new(int64(1)),
		new(uint(1)), new(uint8(1)), new(uint16(1)), new(uint32(1)), new(uint64(1)), new(uintptr(1)),
		new(float32(0.5)), new(0.5), new(true), new(false), new(now), new(time.Minute),
		(*string)(nil), (*int)(nil), (*int8)(nil), (*int16)(nil), (*int32)(nil), (*int64)(nil),
		(*uint)(nil), (*uint8)(nil), (*uint16)(nil), (*uint32)(nil), (*uint64)(nil), (*uintptr)(nil),
		(*float32)(nil), (*float64)(nil), (*bool)(nil), (*time.Time)(nil), (*time.Duration)(nil),
	} {
		require.NoError(t, client.Do(t.Context(), "set", arg).Err())
		got, err := resp.AppendText([]byte("before "), arg)
		require.NoError(t, err)
		require.Equal(t, "before "+<-sent, string(got), "%T %v", arg, arg)
		require.Equal(t, string(got[len("before "):]), Text(arg), "%T %v", arg, arg)
	}
	for _, arg := range []any{marshaler{}, struct{}{}, []string{"a"}, new(struct{}), Flags(1)} {
		require.Error(t, client.Do(t.Context(), "set", arg).Err(), "%T", arg)
		_, err := resp.AppendText(nil, arg)
		require.Error(t, err, "%T", arg)
	}
}

// captured returns a client whose server replies OK to every command. The channel receives the first
// argument of each SET.
func captured(t *testing.T) (*redis.Client, <-chan string) {
	sent := make(chan string, 1)
	client := redis.NewClient(&redis.Options{
		Protocol:        2,
		PoolSize:        1,
		MaxRetries:      -1,
		DisableIdentity: true,
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go serveCaptured(theirs, sent)
			return ours, nil
		},
	})
	t.Cleanup(func() { client.Close() })
	return client, sent
}

func serveCaptured(conn net.Conn, sent chan<- string) {
	defer conn.Close()
	r := bufio.NewReader(conn)
	for {
		var n int
		if _, err := fmt.Fscanf(r, "*%d\r\n", &n); err != nil {
			return
		}
		args := make([]string, n)
		for i := range args {
			var size int
			if _, err := fmt.Fscanf(r, "$%d\r\n", &size); err != nil {
				return
			}
			text := make([]byte, size+2)
			if _, err := io.ReadFull(r, text); err != nil {
				return
			}
			args[i] = string(text[:size])
		}
		reply := "+OK\r\n"
		switch {
		case args[0] == "set":
			sent <- args[1]
		case strings.EqualFold(args[0], "hello"):
			reply = "-ERR unknown command\r\n"
		}
		if _, err := io.WriteString(conn, reply); err != nil {
			return
		}
	}
}
