package secrets

import "strings"

// Mistyped names an invisible character around a user or a password, which is the likely reason why a server has refused
// them. It returns "" if there is none.
func Mistyped(user, password string) string {
	for _, part := range []struct{ name, text string }{{"the user name", user}, {"the password", password}} {
		switch {
		case strings.Trim(part.text, "\r\n") != part.text:
			return part.name + " begins or ends with a line break, as echo and editors add one"
		case strings.TrimSpace(part.text) != part.text:
			return part.name + " begins or ends with white space"
		case strings.HasPrefix(part.text, "\ufeff"):
			return part.name + " begins with a byte order mark, as some editors add one"
		}
	}
	return ""
}
