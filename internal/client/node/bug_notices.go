package node

import (
	"log/slog"
	"sync"
)

// BugNotices tells a client's user once why calls do not share connections. The zero value is ready.
type BugNotices struct{ crash sync.Once }

// NoteCrash is called when a call or a subscriber avoids Bugs.CrashesAtPiledReplies.
func (n *BugNotices) NoteCrash() {
	n.crash.Do(func() {
		slog.Warn("slotmesh: reads do not share connections, because over TLS a large value could crash this server if it is Valkey",
			"remedy", "upgrade to Valkey "+mendedValkeys()+", let the user of a Redis 7.2 run INFO, or set slotmesh.Options.SmallValues if no value exceeds 1 MiB")
	})
}
