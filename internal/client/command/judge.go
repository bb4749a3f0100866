package command

import (
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/slotmesh/slotmesh/internal/shared/sha"
)

// A Judge says what the commands of one client are. To the table, it adds what the client has learned about unknown commands and
// about scripts. The zero value is ready, and a nil Judge has learned nothing. It is safe for concurrent use.
type Judge struct {
	Learned Learned

	scripts sync.Map // *script, by the hash of its source, its SHA-1 or its function's name

	adding sync.Mutex
	count  int // of the entries in scripts; guarded by adding
}

// A script is what the client knows of a script or a function.
//
// redis.Script.Run sends only the SHA-1. So the client sees the source only if it loads the script, or after NOSCRIPT, and most
// processes of a fleet never do. A function is never judged by its source, because other programs can replace that.
type script struct {
	verdict atomic.Uint32 // of its source, or unseen
	replies atomic.Uint32 // the highest content of its replies so far
	named   atomic.Bool   // it was loaded, or called by its name, so its source may never come again
}

// maxScripts limits the entries of a Judge, because some programs build a new source for each call.
const maxScripts = 10_000

// unknown stands for a command about which the client has not asked yet.
var unknown = (&Info{Name: "unknown", Flags: Opaque, hidesKeys: true}).asUnknown()

// Call looks cmd up, and judges it. It asks no server.
func (j *Judge) Call(cmd redis.Cmder) Call { return j.CallWith(cmd, cmd.Args()) }

// CallOf is Judge.Call for those who need nothing that a client has learned.
func CallOf(cmd redis.Cmder) Call { return (*Judge)(nil).Call(cmd) }

// MayWrite reports whether cmd may have any effect, so that running it twice may do harm.
func MayWrite(cmd redis.Cmder) bool { return CallOf(cmd).Flags&ReadOnly == 0 }

// CallWith is Call for other arguments than those which cmd has now.
func (j *Judge) CallWith(cmd redis.Cmder, args []any) Call {
	info, _ := LookupArgs(args)
	if info == nil && j != nil {
		info, _ = j.Learned.Stored(args)
	}
	if info == nil {
		info = unknown
	}
	return Call{info, args, j.Traits(info, cmd, args)}
}

// Traits judges a command that has been looked up. If args have the source of a script, the Judge remembers its verdict.
func (j *Judge) Traits(info *Info, cmd redis.Cmder, args []any) Traits {
	t := info.traitsOf(args)
	if t&(Script|loadsScript) != 0 && j != nil {
		t = j.ofScript(info, args, t)
	}
	if t&Pop == 0 && !t.hasAll(hasGetOption|Reads) && hasShortReply(cmd) { // go-redis returns the old value of SET as a status
		t = t.WithShortReply()
	}
	if t&(Script|ReturnsData) == Script {
		t &^= Reads
	}
	return t
}

// ofScript corrects the traits t of a command that runs or loads a script.
func (j *Judge) ofScript(info *Info, args []any, t Traits) Traits {
	if t&loadsScript != 0 {
		if len(args) > 2 {
			j.withSource(Text(args[2])).named.Store(true)
		}
		return t
	}
	s := j.scriptOf(info, args)
	if s == nil {
		return t
	}
	replies := content(s.replies.Load())
	isShort := replies == numbers
	if isShort {
		t &^= ReturnsData | SuspectedPop
	} else if replies == data {
		t |= hasShownData
	}
	switch v := verdict(s.verdict.Load()); {
	case (v == pops || (v == mayTake && !isShort)) && t&OpaqueWrite != 0:
		return t.WithoutSuspicion() | Pop | ReturnsData
	case v == keepsData:
		return t.WithoutSuspicion()
	}
	return t
}

// NoteReply records the reply to a call of a script, or to its transaction. The length of a reply proves little, because a small
// job can precede large ones. So only numbers and statuses count as short, and a script that has once returned data never does.
func (j *Judge) NoteReply(c Call, reply []byte) {
	if c.Traits&(Script|hasShownData) != Script {
		return
	}
	s := j.scriptOf(c.Info, c.Args)
	if s == nil {
		return
	}
	was := content(s.replies.Load())
	if was == data {
		return
	}
	switch found := contentOf(reply, verdict(s.verdict.Load()) == mayTake); {
	case found == data:
		s.replies.Store(uint32(data))
	case found == numbers && was == nothing:
		s.replies.CompareAndSwap(uint32(nothing), uint32(numbers))
	}
}

var seed = maphash.MakeSeed()

// scriptOf returns the script or the function that a command runs, or nil if the command names none.
func (j *Judge) scriptOf(info *Info, args []any) *script {
	switch {
	case len(args) < 2:
		return nil
	case info.Name == "eval", info.Name == "eval_ro":
		return j.withSource(Text(args[1]))
	}
	name := Text(args[1])
	s := j.find(name)
	if s == nil {
		known := name
		if info.Name == "evalsha" || info.Name == "evalsha_ro" {
			known = strings.ToLower(name)
		}
		s = j.add(name, j.add(known, new(script)))
	}
	if !s.named.Load() {
		s.named.Store(true)
	}
	return s
}

// withSource returns the script with this source, and judges it if it is new.
func (j *Judge) withSource(source string) *script {
	s := j.find(source)
	if s == nil {
		s = j.add(sha.Hex([]byte(source)), new(script))
		s.verdict.Store(uint32(judgeSource(source)))
		s = j.add(source, s)
	}
	return s
}

func (j *Judge) find(text string) *script {
	found, _ := j.scripts.Load(maphash.String(seed, text))
	s, _ := found.(*script)
	return s
}

// add stores s under `text`, unless another script is there, and returns the one that is stored.
func (j *Judge) add(text string, s *script) *script {
	j.adding.Lock()
	defer j.adding.Unlock()
	if j.count >= maxScripts {
		j.makeRoom()
	}
	stored, existed := j.scripts.LoadOrStore(maphash.String(seed, text), s)
	if !existed {
		j.count++
	}
	return stored.(*script)
}

// makeRoom forgets the scripts whose source comes with each call, or all if the others fill half of the room. j.adding must be locked.
func (j *Judge) makeRoom() {
	for hash, s := range j.scripts.Range {
		if !s.(*script).named.Load() {
			j.scripts.Delete(hash)
			j.count--
		}
	}
	if j.count > maxScripts/2 {
		j.scripts.Clear()
		j.count = 0
	}
}
