package refnode

import (
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/decimal"
)

var trackingHandlers = map[string]handler{
	"client|tracking":     (*request).clientTracking,
	"client|caching":      (*request).clientCaching,
	"client|getredir":     func(r *request) { r.int(r.session.tracker.redirectID()) },
	"client|trackinginfo": (*request).clientTrackingInfo,
}

// A tracker holds the CLIENT TRACKING options of one client. The client's tracker is nil while tracking is off.
type tracker struct {
	broadcast, optIn, optOut, noLoop bool

	prefixes       []string // sorted; only with BCAST
	redirect       int64    // ID of the client that gets the invalidations, or 0
	brokenRedirect bool
	caching        bool // CLIENT CACHING was sent, and affects the next command or transaction
}

func (t *tracker) remembersReads() bool {
	return t != nil && !t.broadcast && !(t.optIn && !t.caching) && !(t.optOut && t.caching)
}

func (t *tracker) redirectID() int64 {
	if t == nil {
		return -1
	}
	return t.redirect
}

func (r *request) clientTracking() {
	t, refusal := r.trackingOptions()
	switch {
	case refusal != "":
	case equalsAny(r.arg(2), "on"):
		refusal = r.startTracking(&t)
	case equalsAny(r.arg(2), "off"):
		r.node.tracking.stop(r.session)
	default:
		refusal = "ERR syntax error"
	}
	if refusal != "" {
		r.fail(refusal)
		return
	}
	r.ok()
}

func (r *request) trackingOptions() (t tracker, refusal string) {
	switches := map[string]*bool{"bcast": &t.broadcast, "optin": &t.optIn, "optout": &t.optOut, "noloop": &t.noLoop}
	for i := 3; i < len(r.args) && refusal == ""; i++ {
		switch word, hasValue := strings.ToLower(r.arg(i)), i+1 < len(r.args); {
		case switches[word] != nil:
			*switches[word] = true
		case word == "prefix" && hasValue:
			i++
			t.prefixes = append(t.prefixes, r.arg(i))
		case word == "redirect" && hasValue:
			i++
			refusal = r.readRedirect(&t, i)
		default:
			refusal = "ERR syntax error"
		}
	}
	return t, refusal
}

func (r *request) readRedirect(t *tracker, i int) (refusal string) {
	id, ok := decimal.Parse(r.args[i])
	switch {
	case t.redirect != 0:
		return "ERR A client can only redirect to a single other client"
	case !ok:
		return notAnInteger
	case r.node.sessions.find(id) == nil:
		return "ERR The client ID you want redirect to does not exist"
	}
	t.redirect = id
	return ""
}

func (r *request) startTracking(t *tracker) (refusal string) {
	const turnOffFirst = " before disabling tracking for this client, and then re-enabling it with a different mode."
	old := r.session.tracker
	if old == nil {
		old = &tracker{broadcast: t.broadcast}
	}
	switch {
	case !t.broadcast && len(t.prefixes) > 0:
		return "ERR PREFIX option requires BCAST mode to be enabled"
	case t.broadcast != old.broadcast:
		return "ERR You can't switch BCAST mode on/off" + turnOffFirst
	case t.broadcast && (t.optIn || t.optOut):
		return "ERR OPTIN and OPTOUT are not compatible with BCAST"
	case t.optIn && t.optOut:
		return "ERR You can't specify both OPTIN mode and OPTOUT mode"
	case (t.optIn && old.optOut) || (t.optOut && old.optIn):
		return "ERR You can't switch OPTIN/OPTOUT mode" + turnOffFirst
	}
	if overlap := findOverlap(old.prefixes, t.prefixes); overlap != "" {
		return "ERR Prefix " + overlap + ". Prefixes for a single client must not overlap."
	}
	if t.broadcast && len(t.prefixes) == 0 {
		t.prefixes = []string{""}
	}
	t.prefixes = append(t.prefixes, old.prefixes...)
	slices.Sort(t.prefixes)
	t.prefixes, t.caching = slices.Compact(t.prefixes), old.caching
	r.session.tracker, r.node.tracking.clients[r.session.id] = t, r.session
	return ""
}

func findOverlap(existing, added []string) (description string) {
	for i, prefix := range added {
		overlaps := func(other string) bool { return strings.HasPrefix(prefix, other) || strings.HasPrefix(other, prefix) }
		if j := slices.IndexFunc(existing, overlaps); j >= 0 {
			return "'" + prefix + "' overlaps with an existing prefix '" + existing[j] + "'"
		}
		if j := slices.IndexFunc(added[i+1:], overlaps); j >= 0 {
			return "'" + prefix + "' overlaps with another provided prefix '" + added[i+1+j] + "'"
		}
	}
	return ""
}

func (r *request) clientCaching() {
	switch t, word := r.session.tracker, strings.ToLower(r.arg(2)); {
	case t == nil:
		r.fail("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case word == "yes" && !t.optIn:
		r.fail("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case word == "no" && !t.optOut:
		r.fail("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case word != "yes" && word != "no":
		r.fail("ERR syntax error")
	default:
		t.caching = true
		r.ok()
	}
}

func (r *request) clientTrackingInfo() {
	flags, prefixes := []string{"off"}, []string(nil)
	if t := r.session.tracker; t != nil {
		flags, prefixes = t.flags(), t.prefixes
	}
	r.pairs(3)
	r.bulk("flags")
	r.out = r.session.proto.AppendSet(r.out, len(flags))
	r.bulks(flags...)
	r.bulk("redirect")
	r.int(r.session.tracker.redirectID())
	r.bulk("prefixes")
	r.array(len(prefixes))
	r.bulks(prefixes...)
}

func (t *tracker) flags() (names []string) {
	for _, flag := range []struct {
		name string
		on   bool
	}{
		{"on", true}, {"bcast", t.broadcast},
		{"optin", t.optIn}, {"caching-yes", t.optIn && t.caching},
		{"optout", t.optOut}, {"caching-no", t.optOut && t.caching},
		{"noloop", t.noLoop}, {"broken_redirect", t.brokenRedirect},
	} {
		if flag.on {
			names = append(names, flag.name)
		}
	}
	return names
}
