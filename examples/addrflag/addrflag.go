// Package addrflag describes and reads the flag -addrs. It only serves the example programs, and is not meant for
// applications. A service passes the result of [slotmesh.ParseURL] to [slotmesh.NewWith].
package addrflag

import (
	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/examples/internal/target"
)

// Usage describes the flag.
const Usage = "nodes of an existing cluster, as `host:port,...` or URLs such as rediss://user:password@host:port;\n" +
	"the password can also be in $REDISCLI_AUTH or $VALKEYCLI_AUTH"

// Parse returns the options for a list of addresses and URLs, with commas between them. The default port is 6379.
// The first URL says how to connect to all nodes.
func Parse(list string) (opts slotmesh.Options, err error) {
	return target.Parse(list)
}
