package clients

import "time"

// PipelineClient is a Client with an API for pipelines of any commands.
type PipelineClient interface {
	Client
	// PreparePipeline returns a call that sends all commands in one pipeline. The call decodes each reply into its Go
	// type and checks the size of the returned values. Commands such as SET store the parameter `value`.
	PreparePipeline(commands []PipelineCommand, value string) WriteCall
}

// TransactionClient is a client with an API for MULTI and EXEC.
type TransactionClient interface {
	// PrepareTransaction is like PreparePipeline, but the commands form a transaction. Their keys must share a slot.
	PrepareTransaction(commands []PipelineCommand, value string) WriteCall
}

// PipelineCommand is one command of a pipeline.
type PipelineCommand struct {
	Kind CommandKind
	Key  string
}

// CommandKind identifies a command and the type of its reply.
type CommandKind int

// The kinds of commands in a pipeline.
const (
	GetString CommandKind = iota // GET: a string
	SetString                    // SET: a status
	Increment                    // INCR: an integer
	SetField                     // HSET: an integer
	GetFields                    // HGETALL: a map
	SetExpiry                    // EXPIRE: a boolean

	kindCount
)

const (
	hashField = "field"
	expiry    = time.Hour
)

// MixedCommands returns n commands. It uses each CommandKind in turn, and each key in turn. GET and SET use the given
// keys, which must hold strings. The other commands need other data types, so they use derived keys in the same slot,
// such as "{key}:counter".
func MixedCommands(keys []string, n int) []PipelineCommand {
	commands := make([]PipelineCommand, n)
	for i := range commands {
		kind, key := CommandKind(i)%kindCount, keys[i%len(keys)]
		switch kind {
		case Increment, SetExpiry:
			key = "{" + key + "}:counter"
		case SetField:
			key = "{" + key + "}:hash"
		case GetFields:
			key = commands[i-1].Key // the hash that the previous command writes
		}
		commands[i] = PipelineCommand{kind, key}
	}
	return commands
}

// SetCommands returns n SET commands. It uses each key in turn.
func SetCommands(keys []string, n int) []PipelineCommand {
	commands := make([]PipelineCommand, n)
	for i := range commands {
		commands[i] = PipelineCommand{SetString, keys[i%len(keys)]}
	}
	return commands
}
