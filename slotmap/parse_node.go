package slotmap

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// node parses the list [host, port, id, metadata]. The last two elements are optional.
// If the list has no usable address, the returned Node has an empty Addr.
func (p *parser) node(v any) (Node, error) {
	fields, ok := v.([]any)
	if !ok {
		return Node{}, fmt.Errorf("want a list, got %s", describe(v))
	}
	if len(fields) < 2 {
		return Node{}, fmt.Errorf("want host and port, got %s", describe(v))
	}
	var host, id string
	var meta metadata
	if fields[0] != nil {
		if host, ok = fields[0].(string); !ok {
			return Node{}, fmt.Errorf("host: want a string or NULL, got %s", describe(fields[0]))
		}
	}
	port, err := parseInt(fields[1], 0, 65535)
	if err != nil {
		return Node{}, fmt.Errorf("port: %w", err)
	}
	if len(fields) > 2 {
		if id, ok = fields[2].(string); !ok {
			return Node{}, fmt.Errorf("id: want a string, got %s", describe(fields[2]))
		}
	}
	if len(fields) > 3 {
		if meta, err = parseMetadata(fields[3]); err != nil {
			return Node{}, fmt.Errorf("metadata: %w", err)
		}
	}
	addr, err := p.addr(host, port, meta)
	if err != nil || addr == "" {
		return Node{}, err
	}
	return p.known(Node{ID: id, Addr: addr, Hostname: hostname(host, meta)})
}

// addr returns the address that a client can dial, or "" if the reply does not contain one.
//
//   - Port 0 means that the address is unknown (flag "noaddr"), or that the node has no port for this kind of
//     connection (TLS or plain).
//   - The host "?" means that the cluster prefers host names, but the node has none.
//   - A NULL or empty host stands for the host of the node that answered.
func (p *parser) addr(host string, port int, meta metadata) (string, error) {
	if port == 0 && host == "" && strings.HasPrefix(p.origin, "/") {
		return p.origin, nil // the node that answered on a Unix socket
	}
	if port == 0 {
		return "", nil
	}
	if host == "?" {
		if host = cmp.Or(meta.ip, meta.hostname); host == "" {
			return "", nil
		}
	}
	if host == "" {
		return p.addrAtOrigin(port)
	}
	if err := checkHost(host); err != nil {
		return "", err
	}
	return net.JoinHostPort(host, strconv.Itoa(port)), nil
}

func (p *parser) addrAtOrigin(port int) (string, error) {
	host, _, err := net.SplitHostPort(p.origin)
	if err != nil {
		return "", fmt.Errorf("no host given, and none in the address %.100q of the node that answered", p.origin)
	}
	return net.JoinHostPort(host, strconv.Itoa(port)), nil
}

// known records n, and returns it. If the reply has already listed a node at the same address, it returns
// that earlier node instead. It returns an error if n's ID was already listed with another address, or if there are
// too many nodes.
func (p *parser) known(n Node) (Node, error) {
	if n.ID != "" {
		if addr, ok := p.addrs[n.ID]; ok && addr != n.Addr {
			return Node{}, fmt.Errorf("id %.100q is at %s and at %s", n.ID, addr, n.Addr)
		}
		p.addrs[n.ID] = n.Addr
	}
	if first, ok := p.nodes[n.Addr]; ok {
		return first, nil
	}
	if len(p.nodes) == maxNodes {
		return Node{}, errTooManyNodes
	}
	p.nodes[n.Addr] = n
	return n, nil
}

// metadata contains the fields of a node's metadata that Parse uses. A field that is missing or unknown is "".
type metadata struct {
	ip, hostname string
}

// parseMetadata parses a node's metadata, which may be a map (RESP3), a list of keys and values (RESP2), or NULL.
// Unknown fields may have any type.
func parseMetadata(v any) (metadata, error) {
	var m metadata
	switch v := v.(type) {
	case nil:
	case map[any]any:
		for key, value := range v {
			if err := m.set(key, value); err != nil {
				return m, err
			}
		}
	case []any:
		if len(v)%2 != 0 {
			return m, fmt.Errorf("want pairs, got %s", describe(v))
		}
		for i := 0; i < len(v); i += 2 {
			if err := m.set(v[i], v[i+1]); err != nil {
				return m, err
			}
		}
	default:
		return m, fmt.Errorf("want a map or a list, got %s", describe(v))
	}
	return m, nil
}

func (m *metadata) set(key, value any) error {
	var field *string
	switch key {
	case "ip":
		field = &m.ip
	case "hostname":
		field = &m.hostname
	default:
		return nil
	}
	s, ok := value.(string)
	if !ok && value != nil {
		return fmt.Errorf("%s: want a string, got %s", key, describe(value))
	}
	if s == "?" {
		s = ""
	}
	*field = s
	return nil
}

// hostname returns the host name that a node announces. It is normally in the metadata. A cluster that prefers host
// names sends it in the host field instead.
func hostname(host string, meta metadata) string {
	if meta.hostname != "" || host == "" || host == "?" {
		return meta.hostname
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return ""
	}
	return host
}

// checkHost returns an error if the host is not a valid name or IP address. An invalid host cannot be dialled, and
// could corrupt a log if it contains a line break.
func checkHost(host string) error {
	if strings.Contains(host, ":") {
		if _, err := netip.ParseAddr(host); err != nil {
			return fmt.Errorf("host %.100q is neither a name nor an IP address", host)
		}
	}
	if strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r == 0x7f || r == '[' || r == ']' }) {
		return fmt.Errorf("host %.100q is neither a name nor an IP address", host)
	}
	return nil
}
