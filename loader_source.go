package slotmesh

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/slotmesh/slotmesh/internal/loader"
)

// A loaderSource loads the IDs of one call of Get, or of one refresh. It can outlive the call, whose caller then reuses its memory.
// That matters even without LoadTimeout, because other calls share the keys and the rows, and locks are released in the background.
type loaderSource[ID comparable, V any] struct {
	loader *Loader[ID, V]
	ids    []ID
	keys   []string
	names  []string // the keys as the cache knows them; see separate

	// Only the goroutine of the caller uses these fields.
	isCopied   []bool // by position; nil before the first copy
	hasPointer bool   // an ID could not be copied entirely

	mayChange atomic.Bool // an ID can point to memory that nobody keeps unchanged
}

// Keep copies the strings of the IDs and keys at these positions. It leaves alone those that a load may be reading.
func (s *loaderSource[ID, V]) Keep(positions []int) {
	if s.loader.plainIDs {
		return
	}
	if s.isCopied == nil {
		s.isCopied = make([]bool, len(s.ids))
	}
	for _, i := range positions {
		if s.isCopied[i] {
			continue
		}
		s.isCopied[i] = true
		s.hasPointer = loader.CloneStrings(&s.ids[i]) || s.hasPointer
		// A name with the text of its key also shares its memory. Any other name was made by separate, and is ours.
		nameIsKey := s.names[i] == s.keys[i]
		s.keys[i] = strings.Clone(s.keys[i])
		if nameIsKey {
			s.names[i] = s.keys[i]
		}
	}
}

// noteReturn is called when Get returns.
func (s *loaderSource[ID, V]) noteReturn() { s.mayChange.Store(s.hasPointer) }

// Query fails if an ID has another key by now, because its row would be stored under the key of another ID.
func (s *loaderSource[ID, V]) Query(ctx context.Context, positions []int) ([]loader.Row, error) {
	if !s.areUnchanged(positions) {
		return nil, loader.ErrChangedID
	}
	rows, err := s.loader.load(ctx, s.ids, positions)
	if err == nil && !s.areUnchanged(positions) {
		return nil, loader.ErrChangedID
	}
	return rows, err
}

func (s *loaderSource[ID, V]) areUnchanged(positions []int) bool {
	defer func() { _ = recover() }() // Key may panic for an ID that has changed
	return !s.mayChange.Load() || !slices.ContainsFunc(positions, func(i int) bool { return s.loader.opts.Key(s.ids[i]) != s.keys[i] })
}

// refreshQuery returns the query of a refresh, which runs after the call that gave the IDs has returned.
func (l *Loader[ID, V]) refreshQuery(ids []ID, keys []string) loader.Query {
	s := &loaderSource[ID, V]{loader: l, ids: ids, keys: keys}
	s.mayChange.Store(true)
	return s.Query
}
