package refnode

import (
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/refnode/command"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
)

// checkCall checks a command that the script calls. It returns "" if the command may run.
// Otherwise it returns the text of the error that the script receives.
func (s *scriptRun) checkCall(inner *request) (refusal string) {
	spec, err := inner.node.commands.Find(inner.args)
	inner.spec = spec
	switch {
	case err != nil && spec != nil:
		return "ERR Wrong number of args calling Redis command from script"
	case err != nil:
		return "ERR Unknown Redis command called from script"
	case spec.Name == "debug" && inner.node.settings.debugInScripts && equalsAny(inner.arg(1), "protocol", "sleep"):
	case spec.Flags.Has(command.NoScript):
		return "ERR This Redis command is not allowed from script"
	}
	inner.keys = spec.Keys(inner.args, nil)
	if refusal := inner.refuseInScript(); refusal != "" {
		return refusal
	}
	return s.checkWrite(inner)
}

func (s *scriptRun) checkWrite(inner *request) (refusal string) {
	write := inner.spec.Flags.Has(command.Write)
	switch {
	case s.readOnly && heldWithWrites(inner.spec):
		return "ERR Write commands are not allowed from read-only scripts."
	case write && inner.node.mustNotWrite(inner):
		return inner.node.dialect.Script.ReplicaWrite
	case write && inner.node.lacksReplicas():
		return tooFewReplicas
	// The memory limit applies only until the script's first write. A script that has already changed data must be
	// allowed to finish.
	case s.nodeFull && !s.wrote && inner.spec.Flags.Has(command.DenyOOM):
		return outOfMemory
	}
	if refusal := s.checkKeys(inner, write); refusal != "" {
		return refusal
	}
	s.wrote = s.wrote || write
	return ""
}

// checkKeys checks whether this node serves the keys of a command that the script calls. The
// rules are the same as for a command of a client.
func (s *scriptRun) checkKeys(inner *request, write bool) (refusal string) {
	if len(inner.keys) == 0 || inner.node.cfg.Standalone {
		return ""
	}
	inner.queryKeys = appendKeys(nil, inner.args, inner.keys)
	texts := inner.node.dialect.Script
	switch d := inner.decide(write, false); d.Kind {
	case view.Serve:
	case view.Down:
		return texts.For(texts.Down, inner.spec.Name)
	case view.DownReadOnly:
		return texts.For(texts.DownReadOnly, inner.spec.Name)
	case view.Unserved:
		return texts.NotServed
	default:
		return texts.NotLocal
	}
	return s.checkSlot(inner)
}

// checkSlot returns an error text if the script uses keys in different slots, but its flags do
// not allow that.
func (s *scriptRun) checkSlot(inner *request) (refusal string) {
	if !s.oneSlot {
		return ""
	}
	for _, key := range inner.queryKeys {
		slot := int(hashtag.SlotBytes(key))
		if s.request.slot >= 0 && s.request.slot != slot {
			return "ERR Script attempted to access keys that do not hash to the same slot"
		}
		s.request.slot = slot
	}
	return ""
}
