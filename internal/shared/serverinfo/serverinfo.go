// Package serverinfo reads the replies to INFO and CLUSTER INFO, which consist of lines of the form "name:value".
//
// A reply may still have its RESP header. No reply is an error: a server that refuses the command simply has no fields.
package serverinfo

import (
	"iter"
	"strconv"
	"strings"
)

// All returns the names and values of all fields, in the order of the reply. They are substrings of the reply.
func All(reply string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for line := range strings.Lines(reply) {
			if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && !yield(name, value) {
				return
			}
		}
	}
}

// Field returns the value of the first field with the given name, or "". The result is a copy, so a caller that stores
// it does not keep the reply in memory.
func Field(reply, name string) string {
	for field, value := range All(reply) {
		if field == name {
			return strings.Clone(strings.TrimSpace(value))
		}
	}
	return ""
}

// Int returns a field as a number. A missing field is 0.
func Int(reply, name string) int64 {
	n, _ := strconv.ParseInt(Field(reply, name), 10, 64)
	return n
}

// Parts splits a value of the form "a=1,b=2".
func Parts(value string) map[string]string {
	parts := make(map[string]string)
	for part := range strings.SplitSeq(value, ",") {
		name, value, _ := strings.Cut(part, "=")
		parts[name] = value
	}
	return parts
}
