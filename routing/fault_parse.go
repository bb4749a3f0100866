package routing

import (
	"cmp"
	"net"
	"strconv"
	"strings"
)

// The type `reply` is a parsed error reply of a node. Other code works with this type, not with the error text.
type reply struct {
	fault Fault
	exact bool // the text is exactly as a server sends it

	// The slot and the address that a redirection names.
	slot uint16
	host string // "" means the host of the node that replied, "?" means that the host is unknown
	port string // "" means the port of the node that replied
}

// The table `prefixes` lists the error codes to which the router reacts. The field `words` holds the messages that
// real servers send after the code. If a reply has one of these messages, its field `exact` is set.
var prefixes = []struct {
	code  string
	fault Fault
	words []string
}{
	{"TRYAGAIN ", FaultTryAgain, []string{"Multiple keys request during rehashing of slot", "Slot is being trimmed"}},
	{"CLUSTERDOWN ", FaultClusterDown, []string{
		"Hash slot not served",
		"The cluster is down",
		"The cluster is down and only accepts read commands",
	}},
	{"LOADING ", FaultLoading, []string{
		"Redis is loading the dataset in memory",
		"Valkey is loading the dataset in memory",
	}},
	{"MASTERDOWN ", FaultMasterDown, []string{
		"Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
	}},
	{"READONLY ", FaultReadOnly, []string{"You can't write against a read only replica."}},
	{"BUSY ", FaultBusy, []string{
		"Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
		"Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.",
		"Valkey is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
		"Valkey is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.",
		"Redis is busy running a module command.",
		"Valkey is busy running a module command.",
	}},
	{"NOREPLICAS ", FaultNoReplicas, []string{"Not enough good replicas to write."}},
	{"UNBLOCKED force unblock ", FaultUnblocked, []string{"from blocking operation, instance state changed (master -> replica?)"}},
	{"ERR max number of clients", FaultMaxClients, []string{" reached", " + cluster connections reached"}},
	{"NOAUTH ", FaultNoAuth, nil},
	{"WRONGPASS ", FaultRefused, nil},
	{"NOPERM ", FaultRefused, nil},
	{"EXECABORT ", FaultRefused, nil},
	{"CROSSSLOT ", FaultRefused, nil},
	{"OOM ", FaultRefused, nil},
	{"MISCONF ", FaultRefused, nil},
	{"REDIRECT ", FaultRefused, nil},  // from a standalone replica of Valkey
	{"UNBLOCKED ", FaultRefused, nil}, // an operator has sent CLIENT UNBLOCK, or the stream was deleted
}

// parseReply parses the text of an error reply. An error that needs no action from the router is the command's
// own result, and is classified as FaultReply.
func parseReply(text string) reply {
	if rest, ok := strings.CutPrefix(text, "MOVED "); ok {
		return parseRedirect(FaultMoved, rest)
	}
	if rest, ok := strings.CutPrefix(text, "ASK "); ok {
		return parseRedirect(FaultAsk, rest)
	}
	if why, ok := strings.CutPrefix(text, "EXECABORT Transaction discarded because of: "); ok {
		// The node has queued the commands and then refused EXEC.
		if r := parseRefusal(why); rules[r.fault].retry {
			return r
		}
	}
	return parseRefusal(text)
}

// parseRefusal parses an error reply that is not a redirection.
func parseRefusal(text string) reply {
	for i := range prefixes {
		p := &prefixes[i]
		rest, ok := strings.CutPrefix(text, p.code)
		if !ok {
			continue
		}
		r := reply{fault: p.fault, exact: lacksPermission(text)}
		for _, w := range p.words {
			r.exact = r.exact || rest == w
		}
		return r
	}
	return reply{fault: FaultReply}
}

// maxHostLength is the length of the longest host name that a server can announce.
const maxHostLength = 256

// parseRedirect parses "<slot> <host>:<port>". An IPv6 host has no brackets here. If the text has another form, it
// comes from a script and is not a real redirection. In that case the fault is FaultReply.
func parseRedirect(f Fault, rest string) reply {
	slotText, addr, ok := strings.Cut(rest, " ")
	if !ok {
		return reply{fault: FaultReply}
	}
	slot, err := strconv.ParseUint(slotText, 10, 14)
	colon := strings.LastIndexByte(addr, ':')
	if err != nil || colon < 0 || strings.ContainsAny(addr, " \r\n") {
		return reply{fault: FaultReply}
	}
	host, port := addr[:colon], addr[colon+1:]
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || len(host) > maxHostLength {
		return reply{fault: FaultReply}
	} else if n == 0 {
		port = ""
	}
	host = strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
	return reply{fault: f, exact: true, slot: uint16(slot), host: host, port: port}
}

// The method `matches` returns true if r has exactly the text that a server sends. A redirection must also name the
// given slot.
func (r reply) matches(slot int) bool {
	return r.exact && (!rules[r.fault].follow || int(r.slot) == slot)
}

// The method `target` returns the address that a redirection names, or "" if the replying node does not know it.
//
// A redirection can have an empty host or port 0. The missing part is taken from the parameter `origin`, which is
// the address of the replying node.
func (r reply) target(origin string) string {
	host, port, err := net.SplitHostPort(origin)
	if r.host == "?" || err != nil && (r.host == "" || r.port == "") {
		return ""
	}
	to := net.JoinHostPort(cmp.Or(r.host, host), cmp.Or(r.port, port))
	if r.port == "" && to == origin {
		// The target is unknown. An address such as ":0" stands for a master that has no address. It does not stand for the
		// replying node.
		return ""
	}
	return to
}
