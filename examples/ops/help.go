package main

import (
	"flag"
	"fmt"
	"io"
	"strings"
)

// A manual has what the help of a command says besides its flags.
type manual struct {
	examples []string
	dangers  string // the names for -accept
}

const moveDangers = "no-password stale-keys"

var manuals = map[string]manual{
	"health":    {examples: []string{"-addrs 10.0.0.1:6379", "-json", "-zone 10.0.0.1:6379=a -zone 10.0.0.2:6379=b"}},
	"info":      {examples: []string{"10.0.0.1:6379", "-json"}},
	"metrics":   {examples: []string{"-addrs 10.0.0.1:6379", "-json"}},
	"skew":      {examples: []string{"-addrs 10.0.0.1:6379", "-top 20 -skip-traffic"}},
	"serve":     {examples: []string{"-addrs 10.0.0.1:6379", "-listen 127.0.0.1:9000 -allow-changes"}},
	"call":      {examples: []string{"-masters dbsize", "config get maxmemory", "-yes config set maxmemory 4gb"}},
	"create":    {[]string{"-yes 10.0.0.{1..3}:6379", "-replicas 1 -yes 10.0.0.{1..6}:6379"}, "no-password"},
	"add":       {[]string{"-yes 10.0.0.7:6379", "-replica-of 10.0.0.7:6379 -yes 10.0.0.8:6379"}, "no-password"},
	"remove":    {[]string{"10.0.0.8:6379", "-yes 10.0.0.7:6379 10.0.0.8:6379"}, "only-copy min-replicas " + moveDangers},
	"failover":  {[]string{"-yes 10.0.0.4:6379", "-force -yes 10.0.0.4:6379"}, "only-copy foreign-keys stale-keys maxmemory moving-slots"},
	"reshard":   {[]string{"0-99,200 10.0.0.7:6379", "-count 100 -yes 10.0.0.7:6379"}, moveDangers},
	"rebalance": {[]string{"-yes", "-by memory", "-weight 10.0.0.7:6379=2 -yes"}, moveDangers},
	"fix":       {[]string{"-yes", "-set-aside-strays -yes", "-give-up 0-5460"}, "only-copy " + moveDangers},
	"scale":     {[]string{"-shards 4 -config node.conf -yes nodes", "-memory 2gb:6gb nodes"}, "only-copy min-replicas " + moveDangers},
	"backup":    {[]string{"-yes backups/monday", "-compress -rate 50mb -yes backups/tuesday"}, "empty-shard"},
	"verify":    {examples: []string{"backups/monday", "first.rdb second.rdb third.rdb"}},
	"prune":     {examples: []string{"-last 7 backups", "-last 3 -within 30d -yes backups"}},
	"restore":   {[]string{"-yes backups/monday", "-slots 0-5460 -yes backups/monday"}, "incomplete deleted-keys libraries idmp"},
	"import": {
		[]string{"-yes redis://10.0.1.1:6379", "-compare-only -yes redis://10.0.1.1:6379", "-match 'user:*' -replace -yes redis://10.0.1.1:6379"},
		"incomplete empty-source stale-source libraries idmp",
	},
}

// dangers says what each name for -accept stands for.
var dangers = map[string]string{
	"deleted-keys": "keys that clients have deleted would come back",
	"empty-shard":  "a shard has far fewer keys than its slots or its last backup suggest",
	"empty-source": "the source has no keys",
	"foreign-keys": "the replica has copied another server",
	"idmp":         "streams would forget the IDs of XADD IDMP",
	"incomplete":   "the backup or the source lacks keys, or seems to",
	"libraries":    "a library of functions would be replaced, or not be copied",
	"maxmemory":    "the replica exceeds its maxmemory",
	"min-replicas": "a master would have too few replicas to accept writes",
	"moving-slots": "the keys of slots that are moving could be deleted",
	"no-password":  "a node needs no login, while others do",
	"only-copy":    "a node that would be emptied may have the only copy of keys",
	"stale-keys":   "clients would see keys that may be outdated",
	"stale-source": "the source is a replica whose link is down",
}

func printHelp(w io.Writer) {
	fmt.Fprint(w, "usage: ops COMMAND [flags] [arguments]\n\n")
	for _, c := range commands {
		fmt.Fprintf(w, "  %-28s%s\n", c.name+" "+c.args, c.summary)
	}
	fmt.Fprint(w, `
Plans run only with -yes. "ops COMMAND -h" has examples and flags, and "ops version" shows the version.
Name a node with -addrs HOST:PORT or OPS_ADDRS. "ops help connect" has the flags for the login and for TLS.
Exit codes: 0 done, 1 failed, 2 wrong usage, 3 warnings or differences, 4 critical findings, 5 another operation is running.
`)
}

func printConnectHelp(w io.Writer) {
	fmt.Fprint(w, `  ops health -addrs 10.0.0.1:6379,10.0.0.2:6379
  ops health -h 10.0.0.1 -p 6379 -user ops -ca ca.crt
  ops health -u rediss://ops@10.0.0.1:6379

Most commands also take the address of a node as their first argument.
The password comes from OPS_PASSWORD, REDISCLI_AUTH or -a.
OPS_ADDRS, OPS_USER, OPS_CA, OPS_CERT and OPS_KEY are the defaults of their flags.

`)
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	newConnection(flags)
	printFlags(w, flags, func(name string) bool { return !isPlaceFlag(name) })
}

// isPlaceFlag reports whether a flag is listed by the commands that use it, although all commands accept it.
func isPlaceFlag(name string) bool { return name == "host" || name == "zone" }

func printCommandHelp(w io.Writer, c command, flags *flag.FlagSet) {
	name := c.name
	if same, ok := meanings[name]; ok {
		name = same
	}
	m := manuals[name]
	for _, example := range m.examples {
		fmt.Fprintln(w, "  ops", name, example)
	}
	fmt.Fprintf(w, "\nusage: %s\n%s\n\n", flags.Name(), c.summary)
	connecting := flag.NewFlagSet("", flag.ContinueOnError)
	newConnection(connecting)
	printFlags(w, flags, func(name string) bool {
		return (connecting.Lookup(name) == nil && (name != "accept" || m.dangers != "")) || (isPlaceFlag(name) && c.locates())
	})
	if m.dangers != "" {
		fmt.Fprint(w, "\nThe names for -accept:\n")
	}
	for name := range strings.FieldsSeq(m.dangers) {
		fmt.Fprintf(w, "  %-14s%s\n", name, dangers[name])
	}
	if c.connects() {
		fmt.Fprint(w, "\nName the cluster with -addrs or OPS_ADDRS. \"ops help connect\" lists the flags for connecting.\n")
	}
}

// printFlags prints the flags that `wanted` selects. An alias stands at the end of the flag that it means.
func printFlags(w io.Writer, all *flag.FlagSet, wanted func(name string) bool) {
	selected := flag.NewFlagSet("", flag.ContinueOnError)
	all.VisitAll(func(f *flag.Flag) {
		if f.Name == mainName(f) && wanted(f.Name) {
			selected.Var(f.Value, f.Name, f.Usage)
			selected.Lookup(f.Name).DefValue = f.DefValue
		}
	})
	all.VisitAll(func(f *flag.Flag) {
		if same := selected.Lookup(mainName(f)); same != nil && same.Name != f.Name {
			same.Usage += "; also -" + f.Name
		}
	})
	selected.SetOutput(w)
	selected.PrintDefaults()
}
