package command

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// A content is what the reply of a script shows about that script.
type content uint32

const (
	// nothing is what a script that takes jobs returns while its queue is empty: only zeros, or a part that is nil, empty or an error.
	nothing content = iota
	// numbers includes statuses, and beside an integer, strings that are numbers: a script cannot return a fraction otherwise.
	numbers
	data
)

// maxShortReply keeps the replies to the largest window of a connection, 512 calls, within 64 KiB: see node.Bugs.
const maxShortReply = 128

// contentOf judges a reply. If the script may take jobs, a string of digits counts as the ID of one.
func contentOf(reply []byte, mayTake bool) content {
	switch {
	case reply[0] == '-', string(reply) == ":0\r\n":
		return nothing
	case len(reply) > maxShortReply:
		return data
	case reply[0] == ':', reply[0] == '+':
		return numbers
	}
	var isString, hasString, hasInteger, hasGap, hasValue bool
	for line := range bytes.Lines(reply) {
		text := string(bytes.TrimSpace(line))
		switch {
		case isString && text != "":
			if _, err := strconv.ParseFloat(text, 64); err != nil || (mayTake && strings.Trim(text, "0123456789") == "") {
				return data
			}
			hasString, hasValue = true, true
		case slices.Contains([]string{"", "_", "$-1", "*-1", "*0", "%0", "#f"}, text), text[0] == '-':
			hasGap = true
		case text[0] == ':':
			hasInteger, hasValue = true, hasValue || text != ":0"
		case strings.IndexByte("+,#(", text[0]) >= 0:
			hasValue = true
		}
		isString = !isString && strings.HasPrefix(text, "$") && text != "$-1"
	}
	switch {
	case hasString && !hasInteger: // the IDs of jobs are often numbers
		return data
	case hasGap || !hasValue:
		return nothing
	}
	return numbers
}
