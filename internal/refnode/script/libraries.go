package script

import (
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/lua"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// A Library is the result of FUNCTION LOAD. It is immutable.
type Library struct {
	Name, Source string
	Functions    []*Program
}

func (l *Library) find(name string) *Program {
	for _, p := range l.Functions {
		if strings.EqualFold(p.Name, name) {
			return p
		}
	}
	return nil
}

// Libraries are the libraries of a node. The zero value is empty.
//
// Changing a copy does not affect the original. To load several libraries atomically, load them into a copy, and
// keep the copy only if all of them succeed.
type Libraries struct {
	Version dialect.Version // the server to imitate; the zero value means Redis 7.0

	loader *loader
	all    []*Library
}

// All returns the libraries in the order in which they were loaded.
func (ls *Libraries) All() []*Library { return ls.all }

// Find returns the function with the given name, or nil.
func (ls *Libraries) Find(name string) *Program {
	for _, l := range ls.all {
		if p := l.find(name); p != nil {
			return p
		}
	}
	return nil
}

// CountFunctions returns the number of functions in all libraries.
func (ls *Libraries) CountFunctions() (n int) {
	for _, l := range ls.all {
		n += len(l.Functions)
	}
	return n
}

// Delete removes a library and reports whether it existed.
func (ls *Libraries) Delete(name string) bool {
	before := len(ls.all)
	ls.all = slices.DeleteFunc(slices.Clone(ls.all), func(l *Library) bool { return l.Name == name })
	return len(ls.all) < before
}

// Load runs the source of a library and adds its functions. If it returns an error, ls is unchanged.
func (ls *Libraries) Load(source string, replace bool, limits lua.Limits) (name string, err error) {
	name, code, err := parseLibrary(source)
	if err != nil {
		return "", err
	}
	if trial := *ls; trial.Delete(name) && !replace {
		return "", replyError("Library '" + name + "' already exists")
	}
	if ls.loader == nil {
		ls.loader = newLoader(ls.Version)
	}
	l := &Library{Name: name, Source: source}
	if err := ls.loader.load(l, code, limits); err != nil {
		return "", err
	}
	return name, ls.Add([]*Library{l}, replace)
}

// Add adds libraries that are already loaded. If it returns an error, ls is unchanged.
func (ls *Libraries) Add(added []*Library, replace bool) error {
	next := *ls
	for _, l := range added {
		if next.Delete(l.Name) && !replace {
			return replyError("Library " + l.Name + " already exists")
		}
	}
	for _, l := range added {
		for _, p := range l.Functions {
			if next.Find(p.Name) != nil {
				return replyError("Function " + p.Name + " already exists")
			}
		}
	}
	ls.all = slices.Concat(next.all, added)
	return nil
}

// invalidName is the error message for an invalid library name. It is also used for an invalid function name.
const invalidName = "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"

func isValidName(name string) bool {
	return name != "" && strings.Trim(name, "_0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ") == ""
}

func parseLibrary(source string) (name, code string, err error) {
	if !strings.HasPrefix(source, "#!") {
		return "", "", replyError("Missing library metadata")
	}
	words, code, ok := cutShebang(source)
	if !ok {
		return "", "", replyError("Invalid library metadata")
	}
	for i, word := range words[1:] {
		key, value, ok := strings.Cut(word, "=")
		switch {
		case !ok || !strings.EqualFold(key, "name"):
			return "", "", replyError("Invalid metadata value given: " + word)
		case i > 0:
			return "", "", replyError("Invalid metadata value, name argument was given multiple times")
		}
		name = value
	}
	switch engine := words[0][2:]; {
	case len(words) == 1:
		return "", "", replyError("Library name was not given")
	case !isValidName(name):
		return "", "", replyError(invalidName)
	case !strings.EqualFold(engine, "lua"):
		return "", "", replyError("Engine '" + engine + "' not found")
	}
	return name, code, nil
}
