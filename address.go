package slotmesh

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// seeds validates Options.Addrs and returns the addresses to dial. The list may be empty only if `optional` is
// true.
func seeds(addrs []string, optional bool) ([]string, error) {
	if len(addrs) == 0 && !optional {
		return addrs, errors.New("no seed addresses: Options.Addrs is empty")
	}
	for i, addr := range addrs {
		if err := checkAddr(addr); err != nil {
			return addrs, fmt.Errorf("Options.Addrs: seed address %d, %s: %w", i+1, shownAddr(addr), err)
		}
		if strings.HasPrefix(addr, ":") {
			addrs = slices.Clone(addrs)
			addrs[i] = localhost + addr
		}
	}
	return addrs, nil
}

// localhost is the host for an address that has only a port, such as ":7000". Package net uses the same default.
const localhost = "127.0.0.1"

// checkAddr returns an error unless addr has the form host:port or :port. If addr may contain credentials, the error
// does not quote it.
func checkAddr(addr string) error {
	if strings.ContainsAny(addr, "@/") {
		return errors.New("not host:port")
	}
	if strings.ContainsAny(addr, " \t\r\n,") {
		return errors.New("a blank or a comma in it: want one host:port in each element")
	}
	_, port, err := net.SplitHostPort(addr)
	if e, ok := errors.AsType[*net.AddrError](err); ok {
		return fmt.Errorf("%s: %s", e.Err, rightForm(addr))
	}
	if n, err := strconv.Atoi(port); err != nil || n < 1 || n > 65535 {
		return fmt.Errorf("port %q: want 1 to 65535", port)
	}
	return nil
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

// shownAddr quotes addr for use in a message. If addr may contain credentials, shownAddr returns a placeholder
// instead.
func shownAddr(addr string) string {
	if strings.ContainsAny(addr, "@/") {
		return "hidden (for a URL, use ParseURL)"
	}
	return strconv.Quote(addr)
}
