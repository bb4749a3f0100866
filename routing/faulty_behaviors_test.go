package routing

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
)

// behavior is one way in which a node of a faultyCluster can handle a request.
type behavior struct {
	name      string
	weight    int                       // relative probability of this behavior; 0 means 1
	permanent bool                      // once a command gets this behavior, all its retries get it too, on every node
	applies   func(*faultyRequest) bool // reports whether the behavior fits a request; nil: it fits all requests

	forScripts, forExec bool // the behavior is only used for scripts, or only for EXEC
	do                  func(*faultyRequest)
}

var (
	behaviors       = slices.Concat(brokenReplies, refusals(), redirections(), forgedErrors())
	normalBehavior  = behaviors[0]
	scriptBehaviors = weighted(func(b *behavior) bool { return b.forScripts })
	execBehaviors   = weighted(func(b *behavior) bool { return b.forExec })

	generalBehaviors = weighted(func(b *behavior) bool { return !b.forScripts && !b.forExec })
)

// weighted returns the behaviors for which the function `include` returns true. A behavior with weight
// n appears n times in the list, and at least once.
func weighted(include func(*behavior) bool) (list []*behavior) {
	for _, b := range behaviors {
		if include(b) {
			list = append(list, slices.Repeat([]*behavior{b}, max(b.weight, 1))...)
		}
	}
	return list
}

func isScript(r *faultyRequest) bool { return r.name == "eval" && !r.multi }
func isExec(r *faultyRequest) bool   { return r.name == "exec" && r.multi && !r.aborted }

// hasReplyType reports whether the request has a fixed reply type, so that the client can detect a reply of the wrong
// type.
func hasReplyType(r *faultyRequest) bool { return r.name != "eval" && (r.name != "exec" || isExec(r)) }

// brokenReplies contains the normal reply, and replies that are late, lost, incomplete or undecodable.
var brokenReplies = []*behavior{
	{name: "executes", weight: 20, do: func(r *faultyRequest) { r.write(r.execute()) }},
	{name: "executes late", weight: 4, do: func(r *faultyRequest) { r.delay(); r.write(r.execute()) }},
	{name: "executes, replies late", weight: 4, do: func(r *faultyRequest) {
		text := r.execute()
		r.delay()
		r.write(text)
	}},
	{name: "replies in pieces", weight: 4, do: func(r *faultyRequest) {
		for text := r.execute(); len(text) > 0; {
			n := 1 + r.cluster.choices.intN(len(text))
			r.write(text[:n])
			text = text[n:]
			time.Sleep(r.cluster.choices.upTo(time.Millisecond)) // virtual time
		}
	}},
	{name: "sends a push message before the reply", weight: 4, do: func(r *faultyRequest) {
		r.write(">2\r\n+invalidate\r\n*1\r\n$1\r\nk\r\n")
		r.write(r.execute())
	}},
	{name: "disconnects", weight: 4, do: func(r *faultyRequest) { r.disconnect() }},
	{name: "executes, disconnects", weight: 4, do: func(r *faultyRequest) { r.execute(); r.disconnect() }},
	{name: "executes, disconnects in the reply", weight: 4, do: func(r *faultyRequest) { r.writePart(r.execute()); r.disconnect() }},
	{name: "does not execute, disconnects in the reply", weight: 2, do: func(r *faultyRequest) { r.writePart("+OK\r\n"); r.disconnect() }},
	{name: "partial reply, then silence", weight: 3, do: func(r *faultyRequest) { r.writePart(r.execute()); r.goSilent() }},
	{name: "partial refusal, then silence", weight: 2, do: func(r *faultyRequest) { r.reject(); r.writePart(errorReply(tryAgain)); r.goSilent() }},
	{name: "partial reply, then undecodable bytes", weight: 2, do: func(r *faultyRequest) { r.writePart(r.execute()); r.write("\r\r\x00"); r.goSilent() }},
	{name: "silence", weight: 3, do: func(r *faultyRequest) { r.goSilent(); r.ignoring = true }},
	{name: "executes in silence", weight: 3, do: func(r *faultyRequest) { r.goSilent(); r.execute() }},
	{name: "executes late in silence", weight: 3, do: func(r *faultyRequest) { r.goSilent(); r.delay(); r.execute() }},
	{name: "undecodable reply", weight: 3, do: func(r *faultyRequest) { r.reject(); r.writeOneOf(undecodable); r.goSilent() }},
	{name: "executes, undecodable reply", weight: 3, do: func(r *faultyRequest) { r.execute(); r.writeOneOf(undecodable); r.goSilent() }},
	{name: "executes, reply of another type", weight: 3, applies: hasReplyType, do: func(r *faultyRequest) {
		if text := r.execute(); text[0] == '*' {
			r.write(bulk("x"))
		} else {
			r.write("*1\r\n" + bulk("x"))
		}
	}},
	{name: "executes, replies with an error", weight: 3, do: func(r *faultyRequest) {
		r.executeWithError("WRONGTYPE Operation against a key holding the wrong kind of value")
	}},
	{name: "EXEC: errors inside", weight: 3, forExec: true, do: func(r *faultyRequest) {
		r.write(r.executeTransaction(func(queued *faultyRequest, number int) string {
			queued.executeCommand(number)
			return errorReply(queued.exactRefusal())
		}))
	}},
	{name: "EXEC: too few replies", forExec: true, do: func(r *faultyRequest) { r.execute(); r.write("*0\r\n") }},
	{name: "EXEC: nil", forExec: true, do: func(r *faultyRequest) {
		r.endTransaction()
		r.writeOneOf([]string{"_\r\n", "*-1\r\n"})
	}},
}

var undecodable = []string{"HTTP/1.1 400 Bad Request\r\n\r\n", "\x00\x01\r\n", "$x\r\n", "$-7\r\n", "*99999999999999999999\r\n", "$5\r\nlonger\r\n", ":1x\r\n", "\r\n"}

// refusals returns behaviors that reject a command with an error reply. Each error code is sent both with the message
// of a real server and with a made-up message.
func refusals() []*behavior {
	var all []*behavior
	for _, p := range prefixes {
		weight := 1
		if rules[p.fault].atOnce {
			weight = 6 // test these errors more often, because their retries have no pause and so might reorder commands
		}
		for _, words := range append([]string{"in other words"}, errtext.Refusals[p.code]...) {
			text := p.code + words
			all = append(all, &behavior{name: "refuses: " + text, weight: weight, do: func(r *faultyRequest) { r.refuse(text) }})
		}
	}
	return all
}

// redirections returns behaviors that reply with MOVED or ASK. Only some of the targets exist.
func redirections() []*behavior {
	var all []*behavior
	for _, code := range []string{"MOVED", "ASK"} {
		redirect := func(name string, permanent bool, target func(r *faultyRequest) string) {
			all = append(all, &behavior{name: code + " " + name, weight: 2, permanent: permanent, do: func(r *faultyRequest) {
				r.refuse(fmt.Sprintf("%s %d %s", code, r.slot(), target(r)))
			}})
		}
		redirect("to another node", false, func(r *faultyRequest) string { return r.nextNode(1 + r.cluster.choices.intN(2)) })
		redirect("to itself", false, func(r *faultyRequest) string { return r.node.addr })
		redirect("in a circle", true, func(r *faultyRequest) string { return r.nextNode(1) })
		redirect("to itself, always", true, func(r *faultyRequest) string { return r.node.addr })
		redirect("to an address that refuses", false, func(*faultyRequest) string { return refusingAddr })
		redirect("to an address that does not answer", false, func(*faultyRequest) string { return silentAddr })
		redirect("to an unknown host", false, func(*faultyRequest) string { return "?:7000" })
		redirect("without a host", false, func(*faultyRequest) string { return ":7000" })
		redirect("to another port", false, func(*faultyRequest) string { return ":7001" })
		all = append(all, &behavior{name: code + " of another slot", weight: 2, do: func(r *faultyRequest) {
			r.refuse(fmt.Sprintf("%s %d %s", code, r.slot()^1, r.nextNode(1)))
		}})
		for _, rest := range []string{"", " ", " x", " 1", " 16384 10.0.0.1:7000", " 1 10.0.0.1", " 1 10.0.0.1:65536", " 1 10.0.0.1:7000 more", " -1 10.0.0.1:7000", " 1 :"} {
			all = append(all, &behavior{name: fmt.Sprintf("malformed: %q", code+rest), do: func(r *faultyRequest) { r.executeWithError(code + rest) }})
		}
	}
	return all
}

// forgedErrors returns behaviors in which a script writes data and then returns an error such as TRYAGAIN. The error
// is misleading, because it normally means that nothing was executed. There are two cases:
//   - The script returns an error that it got from one of its commands. The server adds the script's location to the
//     text, so a client can recognize the case.
//   - The script builds the exact text itself. No client can distinguish this text from a real server error.
func forgedErrors() []*behavior {
	const mark = " script: 6b1bf486c81ceb7edf3c093f4c48582e38c0e791, on @user_script:1."
	forge := func(name string, exact bool, text func(*faultyRequest) string) *behavior {
		return &behavior{name: "script returns " + name, forScripts: true, do: func(r *faultyRequest) {
			r.executeWithForgedError(text(r), exact)
		}}
	}
	all := []*behavior{
		forge("a marked refusal", false, func(r *faultyRequest) string { return r.exactRefusal() + mark }),
		forge("an exact refusal", true, (*faultyRequest).exactRefusal),
		forge("MOVED of another slot", false, func(r *faultyRequest) string {
			return fmt.Sprintf("MOVED %d %s", r.slot()^1, r.nextNode(1))
		}),
		forge("ASK of another slot", false, func(r *faultyRequest) string {
			return fmt.Sprintf("ASK %d %s", r.slot()^1, r.nextNode(1))
		}),
	}
	for _, p := range prefixes {
		all = append(all, forge(strings.TrimSpace(p.code)+" in other words", false, func(*faultyRequest) string {
			return p.code + "said the script"
		}))
	}
	return all
}

// exactRefusal returns a random error, such as TRYAGAIN or LOADING, worded exactly as a real server words it.
func (r *faultyRequest) exactRefusal() string {
	return r.oneOf([]string{
		tryAgain, clusterDown, loading,
		fmt.Sprintf("MOVED %d %s", r.slot(), r.nextNode(1)), fmt.Sprintf("ASK %d %s", r.slot(), r.nextNode(1)),
	})
}
