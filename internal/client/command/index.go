package command

// commandIndex is a hash table of commands by name, with linear probing. Its hash and its comparison ignore the case of
// letters, so a lookup needs no lower-case copy of the name.
type commandIndex [2048]*Info // the size must be a power of two, and at least twice the number of commands

var index = newIndex()

// find returns the command with the given name, or nil if there is none. For a subcommand, `container` is the name of
// its parent command, as in find("config", "get"). Otherwise it is empty.
func find(container, name string) *Info {
	if c := index[hashName(emptyHash, name)%uint32(len(index))]; c != nil && c.Name == name && container == "" {
		return c // go-redis has names in lower case, and most commands are in their first place
	}
	return *index.slot(container, name)
}

const emptyHash uint32 = 2166136261

// slot returns a pointer to the command's element in the hash table. If the command is missing, it returns a
// pointer to the free element where the command would be inserted.
func (x *commandIndex) slot(container, name string) **Info {
	h := emptyHash
	if container != "" {
		h = hashName(hashName(h, container), "|")
	}
	for h = hashName(h, name); ; h++ {
		slot := &x[h%uint32(len(x))]
		if c := *slot; c == nil || c.named(container, name) {
			return slot
		}
	}
}

// named reports whether c has the given name. For a subcommand, `container` is the name of its parent command, as in
// c.named("config", "get"). Otherwise it is empty.
func (c *Info) named(container, name string) bool {
	n := len(container)
	if n == 0 {
		return equalFold(c.Name, name)
	}
	return len(c.Name) == n+1+len(name) && c.Name[n] == '|' && c.Name[:n] == container && equalFold(c.Name[n+1:], name)
}

// hashName adds the string s to the FNV-1a hash h. Upper-case and lower-case letters give the same hash.
func hashName(h uint32, s string) uint32 {
	for i := range len(s) {
		h = (h ^ uint32(s[i]|0x20)) * 16777619
	}
	return h
}

// equalFold compares names in the same way as the server: it ignores the case of ASCII letters only.
func equalFold(s, t string) bool {
	if len(s) != len(t) {
		return false
	}
	if s == t {
		return true
	}
	for i := range len(s) {
		if lower(s[i]) != lower(t[i]) {
			return false
		}
	}
	return true
}

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		return c + 'a' - 'A'
	}
	return c
}
