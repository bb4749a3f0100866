package refnode

import (
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/glob"
)

// parameter returns the value of a parameter, which must exist.
func (n *Node) parameter(name string) string { return parameterNamed[name].value(n) }

func (p *parameter) value(n *Node) string {
	if p.load != nil {
		return p.load(n)
	}
	return n.settings.values[p.name]
}

func (p *parameter) set(n *Node, value string) {
	if p.store != nil {
		p.store(n, value)
		return
	}
	n.settings.values[p.name] = value
}

// check checks a new value of a parameter. It returns the normalized value, or the
// reason why the value cannot be set.
func (p *parameter) check(n *Node, value string) (kept, problem string) {
	if kept, problem = p.validate(value); problem != "" {
		return "", problem
	}
	if now := p.value(n); p.fixed && kept != now {
		return "", "clustertest supports only '" + now + "'"
	}
	return kept, ""
}

// configGet runs CONFIG GET pattern... Even if several patterns match a parameter, the reply
// contains the parameter once.
func (r *request) configGet() {
	var names []string
	seen := map[string]bool{}
	for _, pattern := range r.args[2:] {
		for _, name := range matching(string(pattern)) {
			if lower := strings.ToLower(name); !seen[lower] && !parameterNamed[lower].secret {
				seen[lower] = true
				names = append(names, name)
			}
		}
	}
	r.out = r.session.proto.AppendMap(r.out, len(names))
	for _, name := range names {
		r.bulk(name)
		r.bulk(r.node.parameter(strings.ToLower(name)))
	}
}

// matching returns the parameter names that match a pattern, ignoring case. A pattern without wildcards keeps its own
// spelling in the result: "MaxMemory" gives "MaxMemory", not "maxmemory".
func matching(pattern string) []string {
	lower := strings.ToLower(pattern)
	if !strings.ContainsAny(pattern, "[*?") {
		if parameterNamed[lower] == nil {
			return nil
		}
		return []string{pattern}
	}
	var found []string
	for _, name := range parameterNames {
		if !parameterNamed[name].hidden && glob.Match([]byte(lower), []byte(name)) {
			found = append(found, name)
		}
	}
	return found
}

// A setting is one parameter with its new value in CONFIG SET.
type setting struct {
	*parameter
	name  string // the name or alias that the client has used, in lower case
	value string
}

// configSet runs CONFIG SET parameter value... If one value is invalid, no parameter changes.
func (r *request) configSet() {
	if len(r.args)%2 != 0 {
		r.fail("ERR syntax error")
		return
	}
	wanted, ok := r.settings()
	if !ok {
		return
	}
	for i := range wanted {
		s := &wanted[i]
		var problem string
		if s.value, problem = s.check(r.node, s.value); problem != "" {
			r.refuseSetting(s.name, problem)
			return
		}
	}
	for _, s := range wanted {
		s.set(r.node, s.value)
	}
	r.node.applySettings()
	r.node.evict()
	r.node.viewChanged()
	r.ok()
}

// settings parses the arguments of CONFIG SET. It replies with an error if any of the parameters cannot
// be changed.
func (r *request) settings() (wanted []setting, ok bool) {
	seen := map[string]bool{}
	for i := 2; i < len(r.args); i += 2 {
		name := r.arg(i)
		lower := strings.ToLower(name)
		p := parameterNamed[lower]
		switch {
		case p == nil:
			r.fail("ERR Unknown option or number of arguments for CONFIG SET - '" + name + "'")
			return nil, false
		case p.protected:
			r.refuseSetting(name, "can't set protected config")
			return nil, false
		case p.validate == nil:
			r.refuseSetting(name, "can't set immutable config")
			return nil, false
		case seen[lower]:
			r.refuseSetting(name, "duplicate parameter")
			return nil, false
		}
		seen[lower] = true
		wanted = append(wanted, setting{p, lower, r.arg(i + 1)})
	}
	return wanted, true
}

func (r *request) refuseSetting(name, problem string) {
	r.fail("ERR CONFIG SET failed (possibly related to argument '" + name + "') - " + problem)
}
