//go:build integration

package difftest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// replyClasses counts replies by class. The class of a reply is:
//   - for an error, its code. If the code has several meanings, the text after the code is included.
//   - for a simple string, its first word.
//   - for any other reply, its type.
type replyClasses map[string]int

// requiredClasses are the classes that must occur in every run. If one is missing, the run has
// not tested enough.
var requiredClasses = []string{
	"OK", "QUEUED", "PONG", "NOKEY", "STILL",
	"MOVED", "ASK", "TRYAGAIN", "CROSSSLOT",
	"CLUSTERDOWN Hash slot not served",
	"CLUSTERDOWN The cluster is down",
	"CLUSTERDOWN The cluster is down and only accepts read commands",
	"EXECABORT", "ERR Target instance replied with error", "ERR Protocol error", "ERR",
	"ERR Script attempted to access a non local key",
	"WRONGTYPE", "BUSYKEY", "NOSCRIPT", "NOPROTO", "IOERR",
	"integer", "bulk", "array", "null bulk", "null array",
	"null", "map", "set", "double", "verbatim",
}

// longCodes lists the error classes that consist of an error code and some more text. An error belongs to a class if
// it starts with that string.
var longCodes = []string{
	"CLUSTERDOWN Hash slot not served",
	"CLUSTERDOWN The cluster is down and only accepts read commands",
	"CLUSTERDOWN The cluster is down",
	"ERR Target instance replied with error",
	"ERR Protocol error",
	"ERR Script attempted to access a non local key",
}

var kindNames = map[resp.Kind]string{
	resp.Int: "integer", resp.Bulk: "bulk", resp.Array: "array", resp.Null: "null",
	resp.Double: "double", resp.Bool: "bool", resp.BigNumber: "big number",
	resp.BlobError: "blob error", resp.Verbatim: "verbatim", resp.Map: "map",
	resp.Set: "set", resp.Push: "push",
}

// add counts a reply.
func (c replyClasses) add(raw []byte) { c[class(raw)]++ }

func class(raw []byte) string {
	kind, text := resp.Kind(raw[0]), raw[1:]
	switch {
	case kind == resp.Error:
		return errorClass(string(text))
	case kind == resp.Simple:
		word, _, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
		return word
	case bytes.HasPrefix(text, []byte("-1\r")) && kind != resp.Int:
		return "null " + kindNames[kind]
	}
	return kindNames[kind]
}

func errorClass(text string) string {
	for _, code := range longCodes {
		if strings.HasPrefix(text, code) {
			return code
		}
	}
	code, _, _ := strings.Cut(text, " ")
	return strings.TrimSpace(code)
}

// missing returns the required classes that did not occur.
func (c replyClasses) missing() []string {
	var missing []string
	for _, class := range requiredClasses {
		if c[class] == 0 {
			missing = append(missing, class)
		}
	}
	return missing
}

func (c replyClasses) String() string {
	var text strings.Builder
	for _, class := range slices.Sorted(maps.Keys(c)) {
		fmt.Fprintf(&text, "%9d %s\n", c[class], class)
	}
	return text.String()
}
