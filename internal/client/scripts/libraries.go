package scripts

import (
	"context"
	"slices"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
	"github.com/slotmesh/slotmesh/internal/shared/serverinfo"
)

// Query sends cmd to the node at addr, and returns its error.
type Query func(ctx context.Context, addr string, cmd redis.Cmder) error

// Libraries returns the requests that load a function, or nil if it is not found.
//
// The code comes from the first master that has the function, because another client may have replaced the version
// that l remembers. If no master has the function, the result has the remembered libraries that no master has: l does
// not know which of them contains it. A master that does not reply might have a newer version, so then there are none.
//
// A master can lack the function because it is new or has restarted, or because somebody has deleted the library, maybe on some
// masters only so far. So the result is nil if a master that lacks the function may have deleted it.
func (l *Loaded) Libraries(ctx context.Context, function string, masters []string, query Query) (requests [][]byte) {
	inCluster, allReplied, deleted := make(map[string]bool), true, false
	var copied []byte
	for _, addr := range masters {
		list := redis.NewFunctionListCmd(ctx, "function", "list")
		if query(ctx, addr, list) != nil {
			allReplied = false
			continue
		}
		libraries := list.Val()
		for _, library := range libraries {
			inCluster[library.Name] = true
		}
		switch i := slices.IndexFunc(libraries, func(library redis.Library) bool { return defines(library, function) }); {
		case i < 0:
			deleted = deleted || mayHaveDeleted(ctx, addr, query)
		case copied == nil:
			copied = copyLibrary(ctx, addr, libraries[i].Name, query)
		}
	}
	switch {
	case deleted:
		return nil
	case copied != nil:
		return [][]byte{copied}
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, library := range l.libraries {
		if allReplied && !inCluster[library.name] {
			requests = append(requests, library.request)
		}
	}
	return requests
}

// mayHaveDeleted is false if the statistics of the node at addr show that it has deleted no library since its start. A replica counts
// the commands of its master too, so they outlast a failover.
func mayHaveDeleted(ctx context.Context, addr string, query Query) bool {
	info := redis.NewStringCmd(ctx, "info", "commandstats")
	if query(ctx, addr, info) != nil {
		return true
	}
	for name, value := range serverinfo.All(info.Val()) {
		if name != "cmdstat_function|delete" && name != "cmdstat_function|flush" && name != "cmdstat_function|restore" {
			continue
		}
		if counts := serverinfo.Parts(value); counts["calls"] == "" || counts["calls"] != counts["failed_calls"] {
			return true
		}
	}
	return false
}

func defines(library redis.Library, function string) bool {
	return slices.ContainsFunc(library.Functions, func(f redis.Function) bool { return strings.EqualFold(f.Name, function) })
}

// copyLibrary returns the request that loads a library of the node at addr, or nil if the node does not send the code.
func copyLibrary(ctx context.Context, addr, name string, query Query) []byte {
	list := redis.NewFunctionListCmd(ctx, "function", "list", "libraryname", name, "withcode")
	if query(ctx, addr, list) != nil {
		return nil
	}
	for _, library := range list.Val() {
		if library.Name == name { // the server ignores the case of the name
			request, _ := resp.AppendRequest(nil, loadLibrary(library.Code))
			return request
		}
	}
	return nil
}

// A Confirmation says that a master has a function.
type Confirmation struct {
	Master     string // ID or address
	Recoveries uint64 // how often the master was unavailable before; it may have restarted without its functions
	Function   string
}

// Lacks reports whether the master at addr lacks c.Function. It asks the master, unless that has confirmed the function
// before. The result is false if the master does not say.
func (l *Loaded) Lacks(ctx context.Context, addr string, c Confirmation, query Query) bool {
	l.mu.RLock()
	confirmed := l.confirmed[c]
	l.mu.RUnlock()
	if confirmed {
		return false
	}
	list := redis.NewFunctionListCmd(ctx, "function", "list")
	switch err := query(ctx, addr, list); {
	case redis.IsPermissionError(err): // asking again would only fill the ACL log
	case err != nil:
		return false
	case !slices.ContainsFunc(list.Val(), func(library redis.Library) bool { return defines(library, c.Function) }):
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.confirmed == nil || len(l.confirmed) == maxConfirmed {
		l.confirmed = make(map[Confirmation]bool)
	}
	c.Function = strings.Clone(c.Function)
	l.confirmed[c] = true
	return false
}

// Doubt forgets which functions the masters were seen to have.
func (l *Loaded) Doubt() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.confirmed = nil
}
