package acl

import (
	"slices"
	"strings"
)

// A ruleError says why Redis does not accept a rule.
type ruleError string

func (e ruleError) Error() string { return string(e) }

const errSyntax = ruleError("Syntax error")

// flagRules maps each one-word rule, such as "on", to its implementation.
var flagRules = map[string]func(*User){
	"on":                    func(u *User) { u.on = true },
	"off":                   func(u *User) { u.on = false },
	"nopass":                func(u *User) { u.noPassword, u.passwords = true, nil },
	"resetpass":             func(u *User) { u.noPassword, u.passwords = false, nil },
	"sanitize-payload":      func(u *User) { u.sanitizing = "sanitize-payload" },
	"skip-sanitize-payload": func(u *User) { u.sanitizing = "skip-sanitize-payload" },
	"clearselectors":        func(u *User) { u.Selectors = nil },
}

// apply applies one rule of ACL SETUSER to the user.
//
// The parameter `blank` holds the default permissions. Each new selector starts with these permissions, and the rule
// "reset" restores them for the user.
func (u *User) apply(rule string, blank Selector) error {
	if strings.EqualFold(rule, "reset") {
		*u = User{Name: u.Name, sanitizing: "sanitize-payload", Selector: blank}
		return nil
	}
	if set, ok := flagRules[strings.ToLower(rule)]; ok {
		set(u)
		return nil
	}
	if rule == "" {
		return nil
	}
	switch value := rule[1:]; rule[0] {
	case '>':
		u.addPassword(hash([]byte(value)))
	case '<':
		return u.removePassword(hash([]byte(value)))
	case '#', '!':
		return u.applyHash(rule)
	case '(':
		return u.addSelector(strings.TrimSuffix(value, ")"), blank)
	default:
		return u.Selector.apply(rule)
	}
	return nil
}

func (u *User) addPassword(hashed string) {
	u.noPassword = false
	if !slices.Contains(u.passwords, hashed) {
		u.passwords = append(u.passwords, hashed)
	}
}

func (u *User) removePassword(hashed string) error {
	i := slices.Index(u.passwords, hashed)
	if i < 0 {
		return ruleError("The password you are trying to remove from the user does not exist")
	}
	u.passwords = slices.Delete(u.passwords, i, i+1)
	return nil
}

// applyHash applies the rule #hash, which adds the hash of a password, or !hash, which removes it.
func (u *User) applyHash(rule string) error {
	hashed := rule[1:]
	if len(hashed) != 64 || strings.Trim(hashed, "0123456789abcdef") != "" {
		return ruleError("The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
	}
	if rule[0] == '!' {
		return u.removePassword(hashed)
	}
	u.addPassword(hashed)
	return nil
}

// Flags returns the flags of the user in the form of the reply to ACL GETUSER.
func (u *User) Flags() []string {
	flags := []string{"off"}
	if u.on {
		flags[0] = "on"
	}
	if u.noPassword {
		flags = append(flags, "nopass")
	}
	if u.sanitizing != "" {
		flags = append(flags, u.sanitizing)
	}
	return flags
}

// Passwords returns the SHA-256 hashes of the passwords.
func (u *User) Passwords() []string { return u.passwords }

// String formats the user as a line of ACL LIST. Passwords appear only as hashes.
func (u *User) String() string {
	words := append([]string{"user", u.Name}, u.Flags()...)
	for _, hashed := range u.passwords {
		words = append(words, "#"+hashed)
	}
	words = append(words, u.rules())
	for _, s := range u.Selectors {
		words = append(words, "("+s.rules()+")")
	}
	return strings.Join(words, " ")
}
