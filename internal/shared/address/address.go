// Package address checks and cleans up the addresses in options and URLs. Its errors never quote one that may hold a password.
package address

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/secrets"
)

// Seeds validates Options.Addrs and returns the addresses to dial. For a URL, the error advises the given parser.
func Seeds(addrs []string, parser string) ([]string, error) {
	addrs = slices.Clone(addrs)
	for i, addr := range addrs {
		var err error
		if addrs[i], err = Dialable(addr); err != nil {
			return addrs, fmt.Errorf("seed address %d, %s: %w", i+1, shown(addr, parser), err)
		}
	}
	return addrs, nil
}

// Replicas validates Options.ReplicaAddrs and returns the addresses to dial. It leaves out that of the master, which a
// service with a single node may also have as its reader endpoint.
func Replicas(given, master []string, parser string) (addrs []string, err error) {
	for i, text := range given {
		addr, _ := Dialable(text)
		if err := CheckTCP(addr); err != nil {
			return nil, fmt.Errorf("Options.ReplicaAddrs: address %d, %s: %w", i+1, shown(text, parser), err)
		}
		if !slices.Contains(master, addr) && !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}

// UsableSeeds cleans up the Addrs of go-redis's options. go-redis works as long as one seed answers, so a list from a
// running service may contain empty elements and mistakes. They are left out, unless no other seed remains. An element
// with commas is read as a list.
func UsableSeeds(addrs []string) []string {
	listed := slices.DeleteFunc(SplitAtCommas(addrs), func(addr string) bool { return addr == "" })
	usable := slices.DeleteFunc(slices.Clone(listed), func(addr string) bool { return Check(addr) != nil })
	switch {
	case len(usable) == 0 && slices.ContainsFunc(listed, secrets.MayBeIn):
		return slices.Clone(addrs) // a comma may be a part of the password
	case len(usable) == 0:
		return listed
	}
	return usable
}

// SplitAtCommas returns the addresses in all lists, without surrounding blanks. A list with a URL stays in one piece,
// because an error could show a part of its password.
func SplitAtCommas(lists []string) (addrs []string) {
	for _, list := range lists {
		if isLikeURL(list) {
			addrs = append(addrs, list)
			continue
		}
		for addr := range strings.SplitSeq(list, ",") {
			addrs = append(addrs, strings.TrimSpace(addr))
		}
	}
	return addrs
}

// Dialable returns addr without surrounding blanks, and with a host.
func Dialable(addr string) (string, error) {
	addr = strings.TrimSpace(addr)
	if err := Check(addr); err != nil {
		return addr, err
	}
	if strings.HasPrefix(addr, ":") {
		addr = localhost + addr
	}
	return addr, nil
}

// isLikeURL reports whether addr looks like a URL or a part of one.
func isLikeURL(addr string) bool { return strings.ContainsAny(addr, "@/") && !IsSocket(addr) }

// IsSocket reports whether addr is the path of a Unix socket. Two slashes begin the rest of a URL.
func IsSocket(addr string) bool {
	return strings.HasPrefix(addr, "/") && !strings.HasPrefix(addr, "//")
}

// IsLoopback reports whether the host in addr (host:port) always refers to the local machine.
func IsLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip, err := netip.ParseAddr(host)
	return (err == nil && ip.IsLoopback()) || strings.EqualFold(host, "localhost") || IsSocket(addr)
}

// IsNumber reports whether text has only digits. As an address, it is a port without a host.
func IsNumber(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

// localhost is the host for an address that has only a port, such as ":7000". Package net uses the same default.
const localhost = "127.0.0.1"

// Check returns an error unless addr has the form host:port or :port, or is a Unix socket. If addr may contain
// credentials, the error does not quote it.
func Check(addr string) error {
	if IsSocket(addr) {
		return nil
	}
	if strings.ContainsAny(addr, " \t\r\n,") && !isLikeURL(addr) && !secrets.NamedIn(addr) {
		return errors.New("a blank or a comma in it: want one host:port in each element")
	}
	if secrets.MayBeIn(addr) {
		return errors.New("not host:port, with a port from 1 to 65535")
	}
	_, port, err := net.SplitHostPort(addr)
	if e, ok := errors.AsType[*net.AddrError](err); ok {
		if IsNumber(addr) {
			return fmt.Errorf("missing host: want host:port, such as %q", localhost+":"+addr)
		}
		return fmt.Errorf("%s: %s", e.Err, rightForm(addr))
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return fmt.Errorf("port %q: want 1 to 65535", port)
	}
	return nil
}

// CheckTCP is like Check, but refuses a Unix socket.
func CheckTCP(addr string) error {
	if IsSocket(addr) {
		return errors.New("a Unix socket: want host:port")
	}
	return Check(addr)
}

// rightForm returns a hint for the error about an invalid address: the expected form and an example.
func rightForm(addr string) string {
	switch {
	case strings.Count(addr, ":") > 1 && !strings.HasPrefix(addr, "["):
		return `want brackets around an IPv6 address, such as "[::1]:6379"`
	case addr == "" || strings.HasPrefix(addr, "["):
		return `want host:port, such as "10.0.0.1:6379" or "[::1]:6379"`
	default:
		return fmt.Sprintf("want host:port, such as %q", addr+":6379")
	}
}

// Shown quotes addr for use in a message. If addr may contain credentials, Shown returns a placeholder
// instead.
func Shown(addr string) string { return shown(addr, "ParseURL") }

func shown(addr, parser string) string {
	if secrets.NamedIn(addr) || (!IsSocket(addr) && slices.ContainsFunc(strings.Split(addr, ","), secrets.MayBeIn)) {
		if host, _, found := strings.Cut(addr, ":"); found && !strings.ContainsAny(addr, "@/=%, \t") { // or the user of user:password
			return strconv.Quote(host) + " with a hidden port"
		}
		return "hidden (for a URL, use " + parser + ")"
	}
	return strconv.Quote(addr)
}
