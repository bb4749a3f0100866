package command

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// AppendReply appends the reply for COMMAND or one of its subcommands. The caller must first check args with Find.
func (t *Table) AppendReply(dst []byte, proto resp.Protocol, args [][]byte) []byte {
	if len(args) == 1 {
		return t.AppendCommand(dst, proto)
	}
	switch rest := args[2:]; {
	case equalFold(args[1], "count"):
		return t.AppendCount(dst)
	case equalFold(args[1], "info"):
		return t.AppendInfo(dst, proto, rest)
	case equalFold(args[1], "list"):
		return t.AppendList(dst, rest)
	case equalFold(args[1], "getkeys"):
		return t.AppendGetKeys(dst, rest)
	case equalFold(args[1], "getkeysandflags"):
		return t.AppendGetKeysAndFlags(dst, proto, rest)
	case equalFold(args[1], "help"):
		return AppendHelp(dst)
	default:
		return AppendDocs(dst)
	}
}

// AppendCommand appends the reply to COMMAND, which describes all commands.
func (t *Table) AppendCommand(dst []byte, proto resp.Protocol) []byte {
	dst = resp.AppendArray(dst, len(t.specs))
	for i := range t.specs {
		dst = t.specs[i].append(dst, proto)
	}
	return dst
}

// AppendCount appends the reply to COMMAND COUNT. Subcommands are not counted.
func (t *Table) AppendCount(dst []byte) []byte { return resp.AppendInt(dst, int64(len(t.specs))) }

// AppendInfo appends the reply to COMMAND INFO for the given names. A name may be in upper or lower case, and may
// be a subcommand such as "cluster|slots". The entry for an unknown name is null. If no names are given, the reply
// describes all commands.
func (t *Table) AppendInfo(dst []byte, proto resp.Protocol, names [][]byte) []byte {
	if len(names) == 0 {
		return t.AppendCommand(dst, proto)
	}
	dst = resp.AppendArray(dst, len(names))
	for _, name := range names {
		if s := t.named(name); s != nil {
			dst = s.append(dst, proto)
		} else {
			dst = proto.AppendNull(dst)
		}
	}
	return dst
}

// append appends the entry that describes the command s in the reply to COMMAND.
func (s *Spec) append(dst []byte, proto resp.Protocol) []byte {
	dst = resp.AppendArray(dst, 10)
	dst = resp.AppendBulk(dst, s.Name)
	dst = resp.AppendInt(dst, int64(s.Arity))
	dst = appendFlags(dst, proto, s.Flags, flagNames[:])
	dst = resp.AppendInt(dst, int64(s.First))
	dst = resp.AppendInt(dst, int64(s.Last))
	dst = resp.AppendInt(dst, int64(s.Step))
	dst = proto.AppendSet(dst, words(s.Categories))
	for category := range strings.FieldsSeq(s.Categories) {
		dst = resp.AppendSimple(dst, "@"+category)
	}
	dst = proto.AppendSet(dst, words(s.Tips))
	for tip := range strings.FieldsSeq(s.Tips) {
		dst = resp.AppendBulk(dst, tip)
	}
	dst = proto.AppendSet(dst, len(s.KeySpecs))
	for i := range s.KeySpecs {
		dst = s.KeySpecs[i].append(dst, proto)
	}
	if len(s.Subcommands) == 0 {
		return proto.AppendSet(dst, 0) // Redis sends the subcommands as an array, but as a set if there are none
	}
	dst = resp.AppendArray(dst, len(s.Subcommands))
	for i := range s.Subcommands {
		dst = s.Subcommands[i].append(dst, proto)
	}
	return dst
}

// words counts the words in a list. They must be separated by single spaces.
func words(list string) int {
	if list == "" {
		return 0
	}
	return strings.Count(list, " ") + 1
}

func (k *KeySpec) append(dst []byte, proto resp.Protocol) []byte {
	if k.Notes == "" {
		dst = proto.AppendMap(dst, 3)
	} else {
		dst = proto.AppendMap(dst, 4)
		dst = resp.AppendBulk(dst, "notes")
		dst = resp.AppendBulk(dst, k.Notes)
	}
	dst = resp.AppendBulk(dst, "flags")
	dst = appendFlags(dst, proto, k.Flags, keyFlagNames[:])
	dst = resp.AppendBulk(dst, "begin_search")
	dst = k.appendBegin(dst, proto)
	dst = resp.AppendBulk(dst, "find_keys")
	return k.appendFind(dst, proto)
}

func (k *KeySpec) appendBegin(dst []byte, proto resp.Protocol) []byte {
	switch {
	case k.Keyword != "":
		dst = appendSearch(dst, proto, "keyword", 2)
		dst = resp.AppendBulk(dst, "keyword")
		dst = resp.AppendBulk(dst, k.Keyword)
		return appendBound(dst, "startfrom", k.From)
	case k.Index > 0:
		dst = appendSearch(dst, proto, "index", 1)
		return appendBound(dst, "index", k.Index)
	default:
		return appendSearch(dst, proto, "unknown", 0)
	}
}

func (k *KeySpec) appendFind(dst []byte, proto resp.Protocol) []byte {
	switch {
	case k.Counted:
		dst = appendSearch(dst, proto, "keynum", 3)
		dst = appendBound(dst, "keynumidx", k.Count)
		dst = appendBound(dst, "firstkey", k.FirstKey)
		return appendBound(dst, "keystep", k.Step)
	case k.Step > 0:
		dst = appendSearch(dst, proto, "range", 3)
		dst = appendBound(dst, "lastkey", k.Last)
		dst = appendBound(dst, "keystep", k.Step)
		return appendBound(dst, "limit", k.Limit)
	default:
		return appendSearch(dst, proto, "unknown", 0)
	}
}

// appendSearch starts a begin_search or find_keys field of a key specification, for the reply to COMMAND. Afterwards
// the caller must append the name-value pairs of the field. The parameter `bounds` is the number of these pairs.
func appendSearch(dst []byte, proto resp.Protocol, kind string, bounds int) []byte {
	dst = proto.AppendMap(dst, 2)
	dst = resp.AppendBulk(dst, "type")
	dst = resp.AppendBulk(dst, kind)
	dst = resp.AppendBulk(dst, "spec")
	return proto.AppendMap(dst, bounds)
}

func appendBound(dst []byte, name string, n int) []byte {
	dst = resp.AppendBulk(dst, name)
	return resp.AppendInt(dst, int64(n))
}
