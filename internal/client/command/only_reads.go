package command

import "strings"

// OnlyReads reports whether a command for several nodes changes nothing.
func OnlyReads(info *Info, args []any) bool {
	if info.Name == "acl|log" {
		return strings.ToLower(Text(args[len(args)-1])) != "reset"
	}
	return info.Flags&ReadOnly != 0
}
