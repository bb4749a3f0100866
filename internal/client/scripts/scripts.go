// Package scripts remembers the scripts and function libraries that callers have loaded, and finds the library that a
// master lacks.
//
// A node that joins the cluster later, or restarts, does not have this code. The router then sends the requests that
// load it ahead of the command that needs it.
package scripts

import (
	"slices"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// Limits for what the client remembers.
const (
	maxScripts    = 256
	maxLibraries  = 16
	maxScriptSize = 64 << 10 // larger scripts are not remembered
	maxConfirmed  = 16 << 10
)

// Loaded is a set of scripts and function libraries that the client has loaded. The zero value is empty. Loaded is
// safe for concurrent use.
type Loaded struct {
	mu        sync.RWMutex
	scripts   []loadedScript        // guarded by mu; oldest first
	libraries []loadedScript        // guarded by mu; oldest first
	confirmed map[Confirmation]bool // guarded by mu
}

// A loadedScript is a script or a library, with the request that loads it.
type loadedScript struct {
	name    string // SHA-1 of the script, or the name of the library
	request []byte
}

// Note updates the remembered scripts and libraries after a master has run cmd. For example, SCRIPT LOAD adds a
// script, and SCRIPT FLUSH removes all scripts. The reply must already be stored in cmd. `name` is the command's name,
// in the form "script|load".
func (l *Loaded) Note(name string, cmd redis.Cmder) {
	switch name {
	case "script|load":
		l.add(&l.scripts, maxScripts, textReply(cmd), cmd.Args())
	case "function|load":
		l.remove(&l.libraries, textReply(cmd)) // forget the old version of the library, even if the new version is too large to store
		l.add(&l.libraries, maxLibraries, textReply(cmd), loadLibrary(lastArg(cmd)))
	case "function|delete":
		l.remove(&l.libraries, lastArg(cmd))
	case "script|flush":
		l.clear(&l.scripts)
	case "function|flush", "function|restore":
		l.clear(&l.libraries)
	}
	if name == "function|load" || name == "function|delete" || name == "function|flush" || name == "function|restore" {
		l.Doubt()
	}
}

// loadLibrary returns FUNCTION LOAD without the option REPLACE. The node may get a newer version of the library before
// the request arrives, and that version must not be overwritten.
func loadLibrary(code string) []any { return []any{"function", "load", code} }

func lastArg(cmd redis.Cmder) string { return command.Text(cmd.Args()[len(cmd.Args())-1]) }

func textReply(cmd redis.Cmder) string {
	switch cmd := cmd.(type) {
	case *redis.StatusCmd:
		return cmd.Val()
	case *redis.StringCmd:
		return cmd.Val()
	case *redis.Cmd:
		text, _ := cmd.Text()
		return text
	}
	return ""
}

func (l *Loaded) add(list *[]loadedScript, limit int, name string, args []any) {
	request, err := resp.AppendRequest(nil, args)
	if err != nil || name == "" || len(request) > maxScriptSize {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	kept := without(*list, name)
	if len(kept) == limit {
		kept = slices.Delete(kept, 0, 1)
	}
	*list = append(kept, loadedScript{name, request})
}

func (l *Loaded) remove(list *[]loadedScript, name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*list = without(*list, name)
}

func without(list []loadedScript, name string) []loadedScript {
	return slices.DeleteFunc(list, func(s loadedScript) bool { return s.name == name })
}

func (l *Loaded) clear(list *[]loadedScript) {
	l.mu.Lock()
	defer l.mu.Unlock()
	*list = nil
}

// A Script is a script that the client remembers.
type Script struct {
	SHA     string
	Request []byte // loads the script
}

// Script returns the script with the given SHA-1, or false if l does not remember it.
func (l *Loaded) Script(sha string) (Script, bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	sha = strings.ToLower(sha)
	for _, s := range l.scripts {
		if s.name == sha {
			return Script{s.name, s.request}, true
		}
	}
	return Script{}, false
}

// IsCall reports whether a command runs code that the node must already have. `name` is in lower case.
func IsCall(name string) bool {
	return IsFunctionCall(name) || name == "evalsha" || name == "evalsha_ro"
}

// IsFunctionCall reports whether a command is FCALL or FCALL_RO.
func IsFunctionCall(name string) bool { return name == "fcall" || name == "fcall_ro" }

// Callee returns the SHA-1 of the script, or the name of the function, for a command for which IsCall is true.
func Callee(cmd redis.Cmder) string {
	if args := cmd.Args(); len(args) > 1 {
		return command.Text(args[1])
	}
	return ""
}
