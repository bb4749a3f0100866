package topology

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A report is what one Sentinel says about the master. If the query has failed, only `from` and `err` are set.
type report struct {
	from      string
	id        string // the Sentinel's run ID; "" if it does not tell
	master    string
	epoch     int64             // the config epoch, which each failover increases; or noEpoch
	servers   []string          // all servers that the Sentinel knows, dead ones too
	down      []string          // those of them that it takes for down
	runIDs    map[string]string // their run IDs, by address
	replicas  []string          // the replicas that are current enough for reads
	followers []string          // the running servers that were replicas when the Sentinel last asked them
	doubted   []string          // the replicas that may belong to another deployment: see mayFollowOthers
	masterUp  bool              // the master answers the Sentinel
	unlinked  bool              // a replica has no link to its master
	others    map[string]string // run IDs of the other Sentinels, by address
	err       error
}

const noEpoch = -1

// errNoSuchMaster stands for the null reply to GET-MASTER-ADDR-BY-NAME. It has the words of the other subcommands.
type errNoSuchMaster struct{}

func (errNoSuchMaster) Error() string { return "ERR No such master with that name" }
func (errNoSuchMaster) RedisError()   {}

// askSentinel returns the report of one Sentinel. Only the address of the master is required: an ACL or a managed
// service may refuse the other queries.
//
// The Sentinel that leads a failover raises the epoch when the replica is promoted, but SENTINEL MASTER shows the old
// address until the failover has ended. The epoch is asked first, so that a new epoch never comes with an old address.
func (s *sentinelSource) askSentinel(ctx context.Context, addr string) report {
	ctx, cancel := s.limitQuery(ctx)
	defer cancel()
	name := s.opts.MasterName
	ask := func(subcommand string) *redis.Cmd { return redis.NewCmd(ctx, "sentinel", subcommand, name) }
	state, master, replicas, others := ask("master"), ask("get-master-addr-by-name"), ask("replicas"), ask("sentinels")
	id := redis.NewCmd(ctx, "sentinel", "myid")
	err := s.opts.Sentinel.Query(ctx, addr, state, master, replicas, others, id)
	pair, _ := master.Val().([]any)
	switch {
	case err != nil:
		return report{from: addr, err: err}
	case master.Err() != nil && master.Err() != redis.Nil:
		return report{from: addr, err: fmt.Errorf("asking for the master %q: %w", name, master.Err())}
	case len(pair) != 2:
		return report{from: addr, err: fmt.Errorf("asking for the master %q: %w", name, errNoSuchMaster{})}
	}
	r := report{from: addr, master: net.JoinHostPort(fmt.Sprint(pair[0]), fmt.Sprint(pair[1])), others: make(map[string]string)}
	if _, err := strconv.ParseUint(fmt.Sprint(pair[1]), 10, 16); err != nil {
		return report{from: addr, err: fmt.Errorf("port of the master %q: %w", name, err)}
	}
	r.id, _ = id.Val().(string)
	r.epoch = numberOf(state.Val(), "config-epoch", noEpoch)
	r.addServers(state.Val(), instances(replicas.Val()))
	for _, other := range instances(others.Val()) {
		if !hasFlag(other, "s_down") { // a Sentinel never forgets another
			r.others[addrOf(other)] = textOf(other, "runid")
		}
	}
	return r
}

// maxLinkDown is how much longer than the most current server a replica may be cut off, and still get reads. A link
// that breaks is usually back within a second or two.
const maxLinkDown = 10 * time.Second

// addServers takes the servers from the replies to SENTINEL MASTER and SENTINEL REPLICAS.
func (r *report) addServers(master any, replicas []any) {
	const unknown = math.MaxInt64
	r.servers = []string{r.master}
	r.runIDs = make(map[string]string)
	for _, server := range append([]any{master}, replicas...) {
		r.servers = append(r.servers, addrOf(server))
		r.runIDs[addrOf(server)] = textOf(server, "runid")
		if hasFlag(server, "s_down") {
			r.down = append(r.down, addrOf(server))
		}
	}
	ages := make(map[string]int64) // for how many milliseconds each replica has missed the writes
	least := int64(unknown)
	if !hasFlag(master, "s_down") && !hasFlag(master, "disconnected") {
		least = numberOf(master, "last-ok-ping-reply", unknown)
	}
	r.masterUp = least != unknown
	for _, replica := range replicas {
		addr := addrOf(replica)
		if addr == r.master || hasFlag(replica, "s_down") {
			continue
		}
		age := numberOf(replica, "master-link-down-time", 0)
		if age < 0 { // it has had no link since its start
			age = unknown
		}
		if r.mayFollowOthers(replica) {
			r.doubted = append(r.doubted, addr)
		} else if age != 0 || textOf(replica, "master-link-status") == "ok" { // otherwise the Sentinel has not seen it as a replica yet
			least = min(least, age)
		}
		if textOf(replica, "role-reported") == "slave" && !r.mayFollowOthers(replica) {
			r.followers = append(r.followers, addr)
		}
		ages[addr], r.unlinked = age, r.unlinked || age != 0
	}
	for addr, age := range ages {
		if age-least <= maxLinkDown.Milliseconds() {
			r.replicas = append(r.replicas, addr)
		}
	}
	slices.Sort(r.replicas)
	slices.Sort(r.doubted)
}

// mayFollowOthers reports whether the replica copies an address that the Sentinel does not know. That may be a second address
// of the master. But the address of a dead replica may also have gone to another deployment, and the Sentinel leaves that
// alone until its failover-timeout has passed.
//
// Only IP addresses count, because a name may stand for one of our servers.
func (r *report) mayFollowOthers(replica any) bool {
	parse := func(addr string) netip.AddrPort { ip, _ := netip.ParseAddrPort(addr); return ip } // IPv6 has many spellings
	source := parse(net.JoinHostPort(textOf(replica, "master-host"), textOf(replica, "master-port")))
	return source.IsValid() && parse(r.master).IsValid() &&
		!slices.ContainsFunc(r.servers, func(addr string) bool { return parse(addr) == source })
}

// maxInstances limits the replicas and the Sentinels that the client takes from a report.
const maxInstances = 64

// instances returns the elements of a reply to SENTINEL REPLICAS or SENTINEL SENTINELS. Those that are down come last,
// because they pile up where addresses change.
func instances(reply any) []any {
	list, _ := reply.([]any)
	var up, down []any
	for _, instance := range list {
		if hasFlag(instance, "s_down") {
			down = append(down, instance)
		} else {
			up = append(up, instance)
		}
	}
	return append(up, down...)[:min(len(list), maxInstances)]
}

func addrOf(instance any) string {
	return net.JoinHostPort(textOf(instance, "ip"), textOf(instance, "port"))
}

func hasFlag(instance any, flag string) bool {
	return slices.Contains(strings.Split(textOf(instance, "flags"), ","), flag)
}

func textOf(m any, name string) string {
	text, _ := resp.Field(m, name).(string)
	return text
}

func numberOf(m any, name string, missing int64) int64 {
	n, err := strconv.ParseInt(textOf(m, name), 10, 64)
	if err != nil {
		return missing
	}
	return n
}

// askRole asks the server at addr for its role. It tries HELLO first, which no ACL can refuse.
func (s *sentinelSource) askRole(ctx context.Context, addr string) role {
	ctx, cancel := s.limitQuery(ctx)
	defer cancel()
	hello := redis.NewCmd(ctx, "hello")
	if s.mayAnswerLater(s.opts.Query(ctx, addr, hello)) {
		return unreachable
	}
	name := textOf(hello.Val(), "role")
	if name == "" {
		name, _ = s.queryRole(ctx, addr)
	}
	switch name {
	case "replica", "slave":
		return isReplica
	case "master":
		return isMaster
	default:
		return untold
	}
}
