package config

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/slotmesh/slotmesh/internal/client/node"
)

const module = "github.com/slotmesh/slotmesh"

// Library returns the library name and version that each connection reports to its node. The name has the same
// format as in go-redis: "slotmesh(<IdentitySuffix>,<Go version>)".
func Library(suffix string, disabled bool) node.Library {
	if disabled {
		return node.Library{}
	}
	goVersion := strings.ReplaceAll(runtime.Version(), " ", "-") // CLIENT SETINFO accepts no spaces
	return node.Library{Name: fmt.Sprintf("slotmesh(%s,%s)", suffix, goVersion), Version: moduleVersion()}
}

// moduleVersion returns the version of this module in the running program, such as "v1.2.3" or "(devel)".
var moduleVersion = sync.OnceValue(func() string {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, m := range build.Deps {
		if m.Path == module {
			return m.Version
		}
	}
	if build.Main.Path == module {
		return build.Main.Version
	}
	return ""
})
