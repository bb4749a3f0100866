package routing

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/decode"
)

// isRaw reports whether cmd takes any reply as its value, even an error reply.
func isRaw(cmd redis.Cmder) bool {
	switch cmd.(type) {
	case *redis.RawCmd, *redis.RawWriteToCmd:
		return true
	}
	return false
}

// rawRejection returns the error in the reply to a raw command, if it is a redirection or a rejection that passes. The
// router handles such a reply, so the command must not get it as its value. For all other replies, the result is nil.
func rawRejection(op *Op, raw []byte, decoder *decode.Decoder) error {
	if !isErrorReply(raw) || !isRaw(op.Cmd) {
		return nil
	}
	err := decoder.GoRedis(redis.NewStatusCmd(context.Background()), raw)
	if !isReply(err) {
		return nil
	}
	reply := parseReply(err.Error())
	rule := &rules[reply.fault]
	mayBeOfScript := op.Flags&Distrusted != 0 && !(rule.trustExact && reply.matches(op.Slot))
	if mayBeOfScript || !rule.follow && !rule.retry {
		return nil
	}
	return err
}
