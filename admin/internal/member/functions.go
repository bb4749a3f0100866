package member

import (
	"context"
	"maps"
	"slices"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/survey"
)

// Libraries returns the source code of each function library on node n, by library name.
func Libraries(ctx context.Context, n *survey.Node) (map[string]string, error) {
	reply, err := n.Do(ctx, "FUNCTION", "LIST", "WITHCODE")
	if link.Unknown(err) || (link.Unavailable(err) && n.Info.LacksFunctions()) {
		return nil, nil
	}
	code := map[string]string{}
	for _, library := range reply.List {
		code[library.Field("library_name").Text] = library.Field("library_code").Text
	}
	return code, err
}

// LibrariesOfEach calls Libraries for all nodes at once. A node that fails has an empty entry.
func LibrariesOfEach(ctx context.Context, nodes []*survey.Node) ([]map[string]string, error) {
	all := make([]map[string]string, len(nodes))
	return all, retry.Each(nodes, func(i int, n *survey.Node) (err error) {
		all[i], err = Libraries(ctx, n)
		return err
	})
}

// CopyFunctions copies function libraries from one node to another. It skips libraries that the target already has.
func CopyFunctions(ctx context.Context, from, to *survey.Node) error {
	libraries, err := Libraries(ctx, from)
	if err != nil {
		return err
	}
	return LoadFunctions(ctx, to, slices.Collect(maps.Values(libraries)), false)
}

// LoadFunctions loads libraries into n. Unless `replace` is set, a library that n already has stays as it is.
func LoadFunctions(ctx context.Context, n *survey.Node, sources []string, replace bool) error {
	load := link.Cmd{"FUNCTION", "LOAD"}
	if replace {
		load = append(load, "REPLACE")
	}
	for _, source := range sources {
		err := n.Run(ctx, append(load, source)...)
		if exists := link.Refused(err, "Library '") && link.Refused(err, "already exists"); err != nil && !exists {
			return err
		}
	}
	return nil
}
