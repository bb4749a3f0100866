package clustertest

// A CustomCommand adds a command to the nodes, or replaces one of theirs: see [Config.Commands]. It can stand in for
// the command of a module. It also works in transactions and scripts, and COMMAND lists it. This one imitates BF.ADD:
//
//	clustertest.CustomCommand{Keys: 1, Run: func(args []string, call func(...any) (any, error)) (any, error) {
//		if len(args) != 2 {
//			return nil, errors.New("want a key and an item")
//		}
//		return call("sadd", args[0], args[1])
//	}}
type CustomCommand struct {
	// Keys is the number of arguments, from the first one on, that are keys. In a cluster, they decide which node runs
	// the command. A replaced command ignores Keys and ReadOnly, and keeps its own.
	Keys int

	// ReadOnly lets replicas run the command. Run may then not call a command that writes.
	ReadOnly bool

	// Run gets the arguments after the name, and returns the reply: nil, a string, []byte, int, int64, float64, bool,
	// []string, []any or map[string]any. An error gets the code ERR, unless its text begins with a code.
	//
	// The function call runs a built-in command on the same node, even the replaced one, and returns nil, a string, an
	// int64 or a []any. Keep your data there, so that it expires, replicates and migrates. In a cluster, call may only
	// use the slot of the command's keys.
	//
	// Run is atomic: its node does nothing else meanwhile, but other nodes may call Run too. It must not use a client
	// or the Cluster, and must not keep call.
	Run func(args []string, call func(args ...any) (any, error)) (any, error)
}
