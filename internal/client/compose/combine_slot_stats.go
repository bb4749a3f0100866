package compose

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/client/command"
)

// slotStats merges the masters' replies to CLUSTER SLOT-STATS into the reply of one server with all slots.
func slotStats(cmd *redis.ClusterSlotStatsCmd, parts []redis.Cmder) {
	all := []redis.ClusterSlotStat{}
	each(parts, func(part *redis.ClusterSlotStatsCmd) { all = append(all, part.Val()...) })
	metric, limit, direction := "", len(all), -1
	args := cmd.Args()
	for i, arg := range args {
		next, _ := command.ArgText(args[min(i+1, len(args)-1)])
		switch strings.ToLower(command.Text(arg)) {
		case "orderby":
			metric = strings.ToLower(next)
		case "limit":
			limit, _ = strconv.Atoi(next)
		case "asc":
			direction = 1
		}
	}
	slices.SortFunc(all, func(a, b redis.ClusterSlotStat) int {
		return cmp.Or(direction*cmp.Compare(valueOf(a, metric), valueOf(b, metric)), cmp.Compare(a.Slot, b.Slot))
	})
	cmd.SetVal(all[:min(max(0, limit), len(all))])
}

// valueOf returns one metric of a slot, or 0 if there is no such metric.
func valueOf(s redis.ClusterSlotStat, metric string) int64 {
	switch metric {
	case "key-count":
		return s.KeyCount
	case "memory-bytes":
		return s.MemoryBytes
	case "cpu-usec":
		return s.CPUUsec
	case "network-bytes-in":
		return s.NetworkBytesIn
	case "network-bytes-out":
		return s.NetworkBytesOut
	}
	return 0
}
