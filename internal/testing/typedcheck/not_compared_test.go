//go:build integration

package typedcheck

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
)

// notCompared lists the methods that this package skips. Do not add a method here just because it takes no keys. Add a
// test case for it to clusterRows instead.
var notCompared = []struct {
	reason      string
	unsupported bool // slotmesh returns ErrUnsupported for these methods
	methods     string
}{
	{"it is not a command: see internal/testing/scenarios/client/nodes_*", false, `
		AddHook AsyncAutoPipeline AsyncAutoPipelineWithOptions AutoPipeline
		AutoPipelineWithOptions Close Pipeline Pipelined PoolStats Process PSubscribe
		SSubscribe Subscribe TxPipeline TxPipelined Watch
	`},
	{"both clients panic: see internal/testing/scenarios/client/nodes_*", false, `Quit`},
	{"in slotmesh it shuts down the client instead of a server", false, `Shutdown`},
	{"it is for a single node, and go-redis would stop that node", true, `
		ShutdownNoSave ShutdownSave
	`},
}

// unsupportedMethods checks that slotmesh still rejects the methods that notCompared marks as unsupported. If the
// check fails because slotmesh now supports a method, add an example for that method.
func (d comparer) unsupportedMethods(t *testing.T) {
	for _, w := range notCompared {
		for method := range strings.FieldsSeq(w.methods) {
			if !w.unsupported {
				continue
			}
			args, _ := keyPrefix("refused").resolve(sampleArgs(methodOf(t, method)))
			err := call(t, d.slotmesh, method, args).Err()
			if !errors.Is(err, slotmesh.ErrUnsupported) {
				t.Errorf("%s is listed as unsupported (%s), but slotmesh returns %v: add an example", method, w.reason, err)
			}
		}
	}
}

func TestEveryMethodIsListedOnce(t *testing.T) {
	places := map[string][]string{}
	for _, f := range families {
		for _, e := range f.examples {
			if !slices.Contains(places[e.method], "a table") {
				places[e.method] = append(places[e.method], "a table")
			}
		}
	}
	for _, r := range clusterRows {
		if !slices.Contains(places[r.method], "a table") {
			places[r.method] = append(places[r.method], "a table")
		}
	}
	for _, method := range separatelyTested {
		places[method] = append(places[method], "a separate test")
	}
	for _, method := range unknownMethods {
		places[method] = append(places[method], "unknown")
	}
	for _, w := range notCompared {
		for method := range strings.FieldsSeq(w.methods) {
			places[method] = append(places[method], "not compared: "+w.reason)
		}
	}
	client := reflect.TypeFor[redis.UniversalClient]()
	for m := range client.Methods() {
		assert.Len(t, places[m.Name], 1, "%s must be either in a table, in unknownMethods or in notCompared; it is in %q", m.Name, places[m.Name])
		delete(places, m.Name)
	}
	require.Empty(t, places, "these are not methods of redis.UniversalClient")
}
