// Package cstring shows text as the C functions of a real server see it.
package cstring

import "strings"

// Of returns the part of text before the first zero byte.
func Of(text string) string {
	text, _, _ = strings.Cut(text, "\x00")
	return text
}
