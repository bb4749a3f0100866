package clustertest

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// readableEvents returns the log for a failed test: the main events, with the roles and names of the nodes.
func (c *Cluster) readableEvents() string {
	var text strings.Builder
	n := newNarrator(c)
	n.introduced = map[*member]bool{}
	for _, e := range c.Events() {
		e.Text = n.tell(e.Text)
		if e.Text != "" {
			fmt.Fprintln(&text, e)
		}
	}
	return text.String()
}

// name returns a name that does not depend on the port. The nodes of the first shard are A1, A2 and so on, and A1 is
// its first master.
func (m *member) name() string {
	cfg, founders := m.cluster.cfg, len(m.cluster.founders())
	switch shard := m.shard(); {
	case m.isSentinel():
		return fmt.Sprint("Sentinel ", m.index-cfg.servers()+1)
	case m.index >= founders:
		return fmt.Sprint("spare ", m.index-founders+1)
	case shard > 'Z'-'A':
		return fmt.Sprintf("%d.%d", shard+1, m.index/cfg.Masters+1)
	default:
		return fmt.Sprintf("%c%d", 'A'+shard, m.index/cfg.Masters+1)
	}
}

// A narrator rewrites the events of a cluster for a reader. It must get them in order, because it follows the roles.
type narrator struct {
	cluster *Cluster
	masters []*member // by shard
	up      bool      // the cluster has started
	verdict string    // the last failure or return of a node that the bus has reported

	// introduced has the nodes whose address was told. If it is nil, no address is told.
	introduced map[*member]bool
}

func newNarrator(c *Cluster) *narrator {
	return &narrator{cluster: c, masters: append([]*member{}, c.members[:c.cfg.Masters]...)}
}

var (
	anyAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)

	// These match the texts of events.
	gossipEvent    = regexp.MustCompile(`^\S+ (cannot reach|votes for|has met|has no link to its master)`)
	verdictEvent   = regexp.MustCompile(`^\S+ knows (that .*)`)
	promotionEvent = regexp.MustCompile(`^(\S+) (replaces|was promoted)`)
)

// tell returns the text of an event with the roles and names of the nodes, or "" if a reader does not need the event.
func (n *narrator) tell(event string) string {
	n.up = n.up || strings.HasPrefix(event, clusterIsUp)
	if !n.up || gossipEvent.MatchString(event) {
		return ""
	}
	if match := verdictEvent.FindStringSubmatch(event); match != nil { // each node reports it
		if match[1] == n.verdict {
			return ""
		}
		n.verdict, event = match[1], "the cluster knows "+match[1]
	}
	text := n.rename(event)
	if match := promotionEvent.FindStringSubmatch(event); match != nil {
		if m, err := n.cluster.member(match[1]); err == nil && m.isFounder() {
			n.masters[m.shard()] = m
		}
	}
	return text
}

// rename replaces the address of each node with its current role and its name.
func (n *narrator) rename(text string) string {
	return anyAddress.ReplaceAllStringFunc(text, func(addr string) string {
		m, err := n.cluster.member(addr)
		if err != nil {
			return addr
		}
		name := n.role(m) + m.name()
		if n.introduced != nil && !n.introduced[m] {
			n.introduced[m] = true
			name += " at " + addr
		}
		return name
	})
}

func (n *narrator) role(m *member) string {
	switch {
	case !m.isFounder():
		return ""
	case n.masters[m.shard()] == m:
		return "master "
	}
	return "replica "
}

// printable shortens an argument or a reply for one line of a log, and quotes it if it has special characters.
func printable(text string) string {
	const most = 48
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "") + "..."
	}
	if text == "" || !strconv.CanBackquote(text) {
		return strconv.Quote(text)
	}
	return text
}
