package decode

import (
	"bytes"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// Reply decodes one reply in the wire format, and stores the value and the error in cmd. It also returns the error.
//
// By setting `keep`, the caller promises not to reuse the buffer `raw`. A reply that is one string may then point into
// this buffer instead of being copied. The elements of a collection are usually copied, because one of them would keep all in memory.
func (d *Decoder) Reply(cmd redis.Cmder, raw []byte, keep bool) error {
	return d.reply(cmd, raw, keep, false)
}

// reply is Reply. With `share`, other calls decode the same buffer, which never changes, and any string may point into it.
func (d *Decoder) reply(cmd redis.Cmder, raw []byte, keep, share bool) error {
	switch cmd := cmd.(type) { // shortcuts for the usual replies to GET, SET and INCR, and for raw replies
	case *redis.IntCmd:
		if n, size := resp.ReadInt(raw); size > 0 {
			cmd.SetVal(n)
			cmd.SetErr(nil)
			return nil
		}
	case *redis.StringCmd:
		if text, size := resp.ReadBulk(raw, keep); size > 0 {
			cmd.SetVal(text)
			cmd.SetErr(nil)
			return nil
		}
	case *redis.StatusCmd:
		if string(raw) == resp.OK {
			cmd.SetVal("OK")
			cmd.SetErr(nil)
			return nil
		}
		if text, size := resp.ReadBulk(raw, keep); size > 0 { // SET with the option GET replies with the old value instead of OK
			cmd.SetVal(text)
			cmd.SetErr(nil)
			return nil
		}
	case *redis.RawCmd:
		if !keep || share {
			raw = bytes.Clone(raw)
		}
		cmd.SetVal(raw[:len(raw):len(raw)])
		cmd.SetErr(nil)
		return nil
	}
	err, ok := decodeCommon(cmd, raw, keep, share)
	if !ok {
		return d.GoRedis(cmd, raw)
	}
	cmd.SetErr(err)
	return err
}

// decodeCommon decodes the most common types of commands and replies. For all other types, ok is false.
func decodeCommon(cmd redis.Cmder, raw []byte, keep, share bool) (err error, ok bool) {
	v := resp.ReadValue(raw)
	if v.Kind == resp.Null {
		return decodeNull(cmd)
	}
	text := v.Kind == resp.Bulk || v.Kind == resp.Simple
	switch cmd := cmd.(type) {
	case *redis.StringCmd:
		ok = text
		if ok {
			cmd.SetVal(v.Text(keep))
		}
	case *redis.StatusCmd:
		ok = text
		if ok {
			cmd.SetVal(v.Text(keep))
		}
	case *redis.BoolCmd:
		ok = v.Kind == resp.Int
		if ok {
			cmd.SetVal(v.Int == 1)
		}
	case *redis.SliceCmd:
		var vals []any
		if vals, ok = decodeSlice(raw, share); ok {
			cmd.SetVal(vals)
		}
	case *redis.StringSliceCmd:
		var texts []string
		if texts, ok = decodeStrings(raw, keep, share); ok {
			cmd.SetVal(texts)
		}
	case *redis.ScanCmd:
		page, cursor, isPage := decodeScanPage(raw, share)
		ok = isPage
		if ok {
			cmd.SetVal(page, cursor)
		}
	case *redis.MapStringStringCmd:
		var fields map[string]string
		if fields, ok = decodeStringMap(raw, share); ok {
			cmd.SetVal(fields)
		}
	case *redis.ZSliceCmd:
		var members []redis.Z
		if members, ok = decodeScored(raw, share); ok {
			cmd.SetVal(members)
		}
	case *redis.XStreamSliceCmd:
		var streams []redis.XStream
		if streams, ok = decodeStreams(raw); ok {
			cmd.SetVal(streams)
		}
	case *redis.FloatCmd:
		f, size := resp.ReadFloat(raw)
		ok = size > 0
		if ok {
			cmd.SetVal(f)
		}
	case *redis.Cmd:
		var val any
		if val, ok = valueOf(&v, keep); !ok {
			val, ok = decodeSlice(raw, share)
		}
		if ok {
			cmd.SetVal(val)
		}
	}
	return nil, ok
}

// decodeNull is like decodeCommon, but handles only null replies.
func decodeNull(cmd redis.Cmder) (err error, ok bool) {
	switch cmd := cmd.(type) {
	case *redis.StringCmd:
		cmd.SetVal("")
	case *redis.StatusCmd:
		cmd.SetVal("")
	case *redis.IntCmd:
		cmd.SetVal(0)
	case *redis.SliceCmd:
		cmd.SetVal(nil)
	case *redis.Cmd:
		cmd.SetVal(nil)
	case *redis.BoolCmd: // the reply to a SET with the option NX that did not set the key
		cmd.SetVal(false)
		return nil, true
	default:
		return nil, false
	}
	return redis.Nil, true
}

// valueOf returns the string or the integer in v. For all other values, ok is
// false.
func valueOf(v *resp.Value, keep bool) (val any, ok bool) {
	switch v.Kind {
	case resp.Bulk, resp.Simple:
		return v.Text(keep), true
	case resp.Int:
		return v.Int, true
	default:
		return nil, false
	}
}

// Slice returns what a redis.SliceCmd holds after the reply `raw`, if that is an array of strings, integers and nulls.
func Slice(raw []byte) (vals []any, ok bool) { return decodeSlice(raw, false) }

// decodeSlice decodes an array of strings, integers and nulls. For all other replies, ok is false.
func decodeSlice(raw []byte, share bool) (vals []any, ok bool) {
	n, size, ok := resp.ReadArray(raw)
	if !ok {
		return nil, false
	}
	vals = make([]any, n)
	raw = raw[size:]
	for i := range vals {
		if text, size := resp.ReadBulk(raw, share); size > 0 {
			vals[i], raw = text, raw[size:]
			continue
		}
		v := resp.ReadValue(raw)
		if v.Kind != resp.Null {
			if vals[i], ok = valueOf(&v, share); !ok {
				return nil, false
			}
		}
		raw = raw[v.Size:]
	}
	return vals, true
}
