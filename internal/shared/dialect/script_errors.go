package dialect

import (
	"fmt"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/sha"
)

// ScriptErrors are the errors that a script gets when it calls a command that is not allowed. [ScriptErrors.Reply]
// builds the server's full reply from one of them.
type ScriptErrors struct {
	NotLocal     string // another node serves the key
	NotServed    string // no node serves the key
	CrossSlot    string // the key is in another slot than the other keys of the script
	Down         string // the cluster is down
	DownReadOnly string // the command writes, but the cluster is down and allows only reads
	ReplicaWrite string // the command writes, but the node is a replica

	// OmitsSHA means that the reply does not contain the SHA-1 of the script.
	OmitsSHA bool
}

// commandMark is the placeholder for the command name in an error text.
const commandMark = "{command}"

// Reply builds the full error reply for a command that failed at the given line of a script. For the parameter `text`,
// pass one of the fields of e, such as e.NotLocal.
func (e ScriptErrors) Reply(text, command, script string, line int) string {
	text = e.For(text, command)
	if e.OmitsSHA {
		return fmt.Sprintf("%s script: on @user_script:%d.", text, line)
	}
	return fmt.Sprintf("%s script: %s, on @user_script:%d.", text, sha.Hex([]byte(script)), line)
}

// For replaces the placeholder "{command}" in an error text with the command name. The text must be one of the fields
// of e.
func (e ScriptErrors) For(text, command string) string {
	return strings.ReplaceAll(text, commandMark, strings.ToLower(command))
}

func scriptErrors7() ScriptErrors {
	const notLocal = "ERR Script attempted to access a non local key in a cluster node"
	return ScriptErrors{
		NotLocal:     notLocal,
		NotServed:    notLocal,
		CrossSlot:    "ERR Script attempted to access keys that do not hash to the same slot",
		Down:         "ERR Script attempted to execute a command while the cluster is down",
		DownReadOnly: "ERR Script attempted to execute a write command while the cluster is down and readonly",
		ReplicaWrite: "READONLY You can't write against a read only replica.",
	}
}

func scriptErrors8() ScriptErrors {
	e := scriptErrors7()
	e.NotServed = "ERR Script attempted to access a slot not served"
	return e
}

func scriptErrorsValkey91() ScriptErrors {
	const notLocal = "ERR Attempted to access a non local key in a cluster node"
	e := scriptErrors8()
	e.NotLocal, e.NotServed, e.ReplicaWrite = notLocal, notLocal, notLocal
	e.Down = "ERR Can not execute a command '" + commandMark + "' while the cluster is down"
	e.DownReadOnly = "ERR Can not execute a write command '" + commandMark + "' while the cluster is down and readonly"
	e.OmitsSHA = true
	return e
}
