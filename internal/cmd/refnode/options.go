package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// ownDefaults lists the options that this program handles itself, with their default values. All other options are
// passed to the embedded node.
var ownDefaults = map[string]string{
	"port": "6379", "bind": "127.0.0.1", "dir": ".", "logfile": "", "requirepass": "",
	"cluster-config-file": "nodes.conf", "cluster-port": "0",
	"tls-port": "0", "tls-cert-file": "", "tls-key-file": "", "tls-ca-cert-file": "",
	"tls-auth-clients": "yes", "tls-cluster": "no", "tls-replication": "no",
}

// options holds the directives from the configuration file and from the command line.
type options struct{ own, forNode map[string]string }

func parseOptions(args []string, stdin io.Reader) (options, error) {
	o := options{maps.Clone(ownDefaults), map[string]string{}}
	if len(args) > 0 && !strings.HasPrefix(args[0], "--") {
		if err := o.readFile(args[0], stdin); err != nil {
			return o, err
		}
		args = args[1:]
	}
	for len(args) > 0 {
		name, ok := strings.CutPrefix(args[0], "--")
		if !ok || len(args) == 1 {
			return o, errors.New("after the configuration file, all arguments must have the form --option value")
		}
		end := 2
		for end < len(args) && !strings.HasPrefix(args[end], "--") {
			end++
		}
		o.set(name, args[1:end])
		args = args[end:]
	}
	return o, nil
}

func (o options) set(name string, values []string) {
	name, to := strings.ToLower(name), o.forNode
	if _, ok := o.own[name]; ok {
		to = o.own
	}
	to[name] = strings.Join(values, " ")
}

func (o options) readFile(path string, stdin io.Reader) (err error) {
	var text []byte
	if path == "-" {
		text, err = io.ReadAll(stdin)
	} else {
		text, err = os.ReadFile(path)
	}
	for i, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		words := splitLine(line)
		if len(words) < 2 { // the line may contain a password, so the error does not show it
			return fmt.Errorf("%s, line %d: want an option and its value, with balanced quotes", path, i+1)
		}
		o.set(words[0], words[1:])
	}
	return err
}

// splitLine splits a configuration line into words, or returns nil if the line is invalid. As in Redis, the
// quoting rules are those of inline commands.
func splitLine(line string) (words []string) {
	in := resp.NewReader(strings.NewReader(line + "\n"))
	for words == nil && in.Fill() == nil {
		args, _, _ := in.Next()
		for _, arg := range args {
			words = append(words, string(arg))
		}
	}
	return words
}

// path returns the path of the file that the given option names. A relative path is resolved against the node's
// directory.
func (o options) path(name string) string {
	if filepath.IsAbs(o.own[name]) {
		return o.own[name]
	}
	return filepath.Join(o.own["dir"], o.own[name])
}

func (o options) nodeConfig() (cfg refnode.Config, err error) {
	if strings.EqualFold(o.forNode["appendonly"], "yes") {
		return cfg, errors.New("option appendonly must be no: the node never writes keys to disk")
	}
	ports := map[string]int{}
	for _, name := range []string{"port", "tls-port", "cluster-port"} {
		port, err := strconv.ParseUint(o.own[name], 10, 16)
		if err != nil {
			return cfg, fmt.Errorf("option %s: %q is not a number from 0 to 65535", name, o.own[name])
		}
		ports[name] = int(port)
	}
	if (ports["port"] == 0) == (ports["tls-port"] == 0) {
		return cfg, errors.New("the node has exactly one client port: set port, or set tls-port and port 0")
	}
	host, err := o.host()
	if err != nil {
		return cfg, err
	}
	cfg.Addr = net.JoinHostPort(host, strconv.Itoa(cmp.Or(ports["port"], ports["tls-port"])))
	cfg.Password, cfg.Parameters, cfg.Bus = o.own["requirepass"], o.forNode, &refnode.BusConfig{Port: ports["cluster-port"]}
	err = o.addTLS(&cfg, ports["tls-port"] != 0)
	return cfg, err
}

// host returns the first address in the option "bind". The node listens only there. Further addresses are allowed only
// if a leading "-" marks them as optional.
func (o options) host() (string, error) {
	hosts := strings.Fields(o.own["bind"])
	if len(hosts) == 0 || slices.ContainsFunc(hosts[1:], func(host string) bool { return host[0] != '-' }) {
		return "", errors.New("option bind: the node listens on exactly one address")
	}
	return strings.TrimSuffix(strings.TrimPrefix(hosts[0], "-"), "*"), nil
}
