package errtext

import "strings"

// WithoutArguments removes the arguments that a server quotes when it does not know a command. They include the keys.
func WithoutArguments(text string) string {
	text, _, _ = strings.Cut(text, ", with args beginning with")
	return text
}
