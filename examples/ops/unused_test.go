//go:build integration

package main

import (
	"context"
	"flag"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/clustertest"
	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

// workingLines has a command line that works for each command. None of them changes the cluster.
var workingLines = map[string]string{
	"health": "", "info": "", "metrics": "", "skew": "", "serve": "-listen 127.0.0.1:0", "call": "dbsize", "create": "SPARE", "add": "SPARE",
	"remove": "SECOND", "failover": "SECOND", "reshard": "-count 1 SECOND", "rebalance": "", "fix": "", "scale": "DIR -shards 3",
	"backup": "DIR/new", "verify": "BACKUP", "prune": "DIR", "restore": "BACKUP", "import": "redis://SOURCE",
}

// An output collects what a command prints. It ends the command at a warning, and "ops serve" at its address.
type output struct {
	strings.Builder
	stop func()
}

func (o *output) Write(p []byte) (int, error) {
	if strings.HasPrefix(string(p), "http://") || strings.HasPrefix(string(p), "warning: ") && strings.Contains(string(p), "no effect") {
		o.stop()
	}
	return o.Builder.Write(p)
}

// eachCommand calls test for each command, with a function that runs its working line with more words.
func eachCommand(t *testing.T, test func(t *testing.T, c command, with func(words string) (code int, out string))) {
	cluster := clustertest.Start(t, clustertest.Config{Masters: 2, Spares: 1, Elect: true, Password: "s3cret"})
	source := clustertest.Start(t, clustertest.Config{Masters: 2})
	require.NoError(t, source.Set(t.Context(), "key", "value"))
	names := strings.NewReplacer("FIRST", cluster.Addrs()[0], "SECOND", cluster.Addrs()[1], "SPARE", cluster.Spares()[0],
		"SOURCE", source.Addrs()[0], "DIR", t.TempDir(), "BACKUP", "../../admin/testdata/backup-format-1")
	for _, c := range commands {
		require.Contains(t, workingLines, c.name)
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			test(t, c, func(words string) (int, string) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if c.name == "create" { // its URL names a node that is to join
					words = strings.ReplaceAll(words, "@FIRST", "@SPARE")
				}
				out := &output{stop: cancel}
				code := run(ctx, strings.Fields(names.Replace(c.name+" "+workingLines[c.name]+" "+words)), out, out)
				assert.NotContains(t, out.String(), "s3cret")
				return code, out.String()
			})
		})
	}
}

func TestNoPartOfAURLIsDroppedInSilence(t *testing.T) {
	t.Parallel()
	eachCommand(t, func(t *testing.T, c command, with func(string) (int, string)) {
		database := map[string]string{
			"call": "not sent: select database 3", "import": "has no database 3",
			"restore": "usage: the URL names database 3",
		}[c.name]
		if database == "" {
			database = "database 3 of the URL has no effect"
		}
		for url, want := range map[string]string{
			"redis://:wrong@FIRST":                       "WRONGPASS",
			"redis://nobody:s3cret@FIRST":                "WRONGPASS",
			"rediss://:s3cret@FIRST -timeout 100ms":      "connect to",
			"redis://:s3cret@FIRST/3":                    database,
			"redis://:s3cret@FIRST?read_timeout=1":       "read_timeout of the URL has no effect",
			"redis://:s3cret@FIRST?client_name=a":        "client_name of the URL has no effect",
			"redis://:s3cret@FIRST?master_name=a":        "usage: a URL with master_name",
			"redis://:s3cret@FIRST?db=3":                 database,
			"redis://:s3cret@FIRST?dbs=3":                "unknown parameter",
			"unix:///run/redis.sock":                     "usage: a Unix socket",
			"redis://:s3cret@FIRST#3":                    "malformed",
			"redis://:s3cret@FIRST/3,redis://SECOND/0":   "usage: the URLs name both",
			"redis://:s3cret@FIRST,redis://:b@SECOND":    "usage: the URLs have different credentials",
			"redis://:other@FIRST -a s3cret":             "password in the URL has no effect",
			"redis://other:s3cret@FIRST -user default":   "user in the URL has no effect",
			"redis://:s3cret@FIRST -u redis://SECOND/00": "usage: -u has several values",
		} {
			if _, out := with("-u " + url); !c.connects() {
				assert.Regexp(t, "usage:|-u has no effect", out, url)
			} else {
				assert.Contains(t, out, want, url)
			}
		}
	})
}

// Each flag gets a value that must change the outcome, or draw a warning.
func TestNoFlagIsDroppedInSilence(t *testing.T) {
	t.Parallel()
	probes := map[string]string{
		"addrs": "FIRST/", "u": "FIRST", "h": "FIRST/", "p": "0", "user": "nobody", "a": "wrong", "tls": "true -timeout 100ms",
		"insecure": "true -timeout 100ms", "server-name": "a -timeout 100ms", "ca": "DIR", "cert": "DIR", "key": "DIR",
		"timeout": "-1s", "patience": "-1s", "translate": "FIRST0=FIRST", "host": "127.0.0.1:1=a", "zone": "127.0.0.1:1=a", "json": "true",
		"samples": "-1", "rate": "-1", "top": "-1", "skip-traffic": "true", "listen": "127.0.0.1", "replicas": "-1", "replica-of": "nobody",
		"max-stall": "-1s", "parallel": "-1", "max-key-bytes": "-1", "force": "true", "takeover": "true", "count": "2", "from": "nobody",
		"by": "color", "tolerance": "2", "weight": "FIRST=2", "give-up": "5", "slots": "5", "shards": "4", "watch": "1s", "min": "1", "max": "9",
		"memory": "1:2", "ops": "1:2", "connections": "1:2", "last": "0", "within": "-1s", "match": "other", "replace": "true",
		"delete-extra": "true", "compare-only": "true", "source-tls": "true", "source-insecure": "true", "source-server-name": "a",
		"source-ca": "DIR", "source-cert": "DIR", "source-key": "DIR", "source-user": "nobody", "source-translate": "FIRST0=FIRST",
	}
	// These flags show only while a plan runs, or in a state that this cluster does not have. The help of -c and
	// -no-auth-warning says that they do nothing.
	unseen := []string{
		"yes", "accept", "verbose", "compress", "key-by-key", "atomic", "allow-eviction", "set-aside-conflicts", "set-aside-strays", "skip-unsupported",
		"server", "config", "allow-changes", "masters", "c", "no-auth-warning", "serve json", "create translate",
	}
	// Figures and times differ between any two runs.
	varying := regexp.MustCompile(`(?m)^(node|all masters|127\.0\.0\.1:\d+ |http://).*|[\w.]+ ago`)
	eachCommand(t, func(t *testing.T, c command, with func(string) (int, string)) {
		cluster := "-u redis://:s3cret@FIRST "
		if !c.connects() {
			cluster = ""
		}
		code, usual := with(cluster)
		require.Contains(t, []int{exitOK, exitWarning}, code, usual)
		var s session
		s.declare("")
		c.prepare(&s)
		s.flags.VisitAll(func(f *flag.Flag) {
			if f.Name != mainName(f) || slices.Contains(unseen, f.Name) || slices.Contains(unseen, c.name+" "+f.Name) {
				return
			}
			require.Contains(t, probes, f.Name)
			_, out := with(cluster + "-" + f.Name + "=" + probes[f.Name])
			assert.NotEqual(t, varying.ReplaceAllString(usual, ""), varying.ReplaceAllString(out, ""), "-"+f.Name)
		})
	})
}

func TestInputsThatAnotherOverridesAreReported(t *testing.T) {
	t.Parallel()
	c := clustertest.Start(t, clustertest.Config{Masters: 2, Spares: 1, Elect: true, Password: "s3cret"})
	names := strings.NewReplacer("FIRST", c.Addrs()[0], "SECOND", c.Addrs()[1], "SPARE", c.Spares()[0])
	const imports = "import -u redis://:s3cret@FIRST redis://:s3cret@FIRST"
	for line, want := range map[string]string{
		"health -a s3cret FIRST -patience 1s":                         "-patience has no effect",
		"health -a s3cret FIRST -timeout 1s -timeout 1m":              "all but the last have no effect",
		"health -h FIRST -p 1":                                        "usage: -h has a port already",
		"rebalance FIRST -weight FIRST=1 -weight FIRST=2":             "has another value already",
		"rebalance FIRST -weight redis://:s3cret@FIRST=3":             "move 4096 slots",
		"add SPARE FIRST -replica-of redis://:s3cret@FIRST":           "a replica of FIRST",
		"reshard -count 1 -from redis://:s3cret@FIRST SECOND":         "move slot 0",
		imports + " -match a -match b":                                "usage: -match has several values",
		imports + " -match= -delete-extra":                            "usage: -match is empty",
		imports + " -match= -replace":                                 "usage: -match is empty",
		imports + "/1?db=2":                                           "usage: the URL names both",
		"call -u redis://FIRST/3?db=0 dbsize":                         "usage: the URL names both",
		"add SPARE FIRST -replica-of=":                                "usage: -replica-of is empty",
		"reshard -count 1 -from= SECOND":                              "usage: -from is empty",
		"reshard -count 1 -from=, SECOND":                             "usage: -from is empty",
		imports + " -compare-only -delete-extra":                      "-delete-extra has no effect",
		imports + "?read_only=true":                                   "read_only of the source's URL has no effect",
		imports + "/3":                                                "has no database 3 .* use /0 at the end of the cluster's URL",
		"import -u redis://:s3cret@FIRST/0 redis://:s3cret@FIRST/3":   "source: .*the database in the source's URL",
		"reshard FIRST --cluster-slots 10":                            "ops reshard -count",
		"add-node SPARE FIRST --cluster-slave":                        "-replica-of",
		"rebalance FIRST --cluster-weight a=2":                        "-weight NODE=NUMBER",
		"call -n 3 FIRST dbsize":                                      "name the database in the URL",
		"call -a s3cret FIRST -translate SECOND=SECOND -masters ping": "^[^w]*PONG[^w]*$",
	} {
		_, out := typed(t, names.Replace(line))
		assert.Regexp(t, names.Replace(want), out, line)
	}
}

func TestURLSetsTheNameInTheCertificates(t *testing.T) {
	var s session
	s.declare("")
	require.NoError(t, s.connection.Add("rediss://localhost:1?tls_verify_node_host=false&skip_verify=true&addr=localhost:2"))
	o, err := s.connection.options(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{"localhost:1", "localhost:2"}, o.Addrs)
	require.Equal(t, "localhost", o.TLSConfig.ServerName)
	require.True(t, o.TLSConfig.InsecureSkipVerify)
}

func TestImportAndCallKeepToTheDatabaseOfTheURL(t *testing.T) {
	t.Parallel()
	realcluster.RequireAtLeast(t, realcluster.Valkey(9, 0))
	addr := realcluster.Start(t, realcluster.Config{Standalone: true, ConfigLines: []string{"cluster-enabled yes", "cluster-databases 4"}}).Addrs()[0]
	in := func(db string) func(int, ...string) string { return opsAt(t, "redis://"+addr+"/"+db) }
	in("0")(exitOK, "create", addr, "-yes")
	for db, key := range map[string]string{"0": "order", "1": "session", "3": "extra"} {
		in(db)(exitOK, "call", "-yes", "set", key, "value")
	}
	plan := in("3")(exitOK, "import", "-replace", "-delete-extra", "-yes", "redis://"+addr+"/1")
	require.Contains(t, plan, "from its database 1 to database 3")
	in("0")(exitOK, "call", "-yes", "set", "slotmesh:restore", "id")
	in("3")(exitFailed, "import", "-delete-extra", "redis://"+addr+"/1")
	in("0")(exitOK, "call", "-yes", "del", "slotmesh:restore")
	require.Equal(t, addr+": session\n", in("3")(exitOK, "call", "-yes", "keys", "*"))
	dir := filepath.Join(t.TempDir(), "backup")
	require.Contains(t, in("0")(exitOK, "backup", dir), "3 keys of databases 0,1,3")
	in("3")(exitOK, "call", "-yes", "flushdb")
	require.Contains(t, in("3")(exitOK, "call", "dbsize"), ": 0")
	require.Equal(t, addr+": order\n", in("0")(exitOK, "call", "-yes", "keys", "*"))
	in("4")(exitFailed, "call", "-yes", "flushdb")
	require.Equal(t, addr+": order\n", in("0")(exitOK, "call", "-yes", "keys", "*"))
}
