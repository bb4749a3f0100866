package node

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
)

const module = "github.com/slotmesh/slotmesh"

// newLibrary returns the library name and version that each connection reports to its node. The name has the same
// format as in go-redis: "slotmesh(<IdentitySuffix>,<Go version>)".
func newLibrary(suffix string, disabled bool) Library {
	if disabled {
		return Library{}
	}
	goVersion := strings.ReplaceAll(runtime.Version(), " ", "-") // CLIENT SETINFO accepts no spaces
	return Library{Name: fmt.Sprintf("slotmesh(%s,%s)", suffix, goVersion), Version: moduleVersion()}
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
