package bus

import "github.com/slotmesh/slotmesh/internal/refnode/view"

// A Type is the type of a message. The values are those of the wire format.
type Type uint16

// These are the message types of Redis 7.0.
const (
	Ping          Type = iota
	Pong               // answers Ping and Meet; a node also sends it to announce a change
	Meet               // a Ping that makes the receiver add the sender to its cluster
	Fail               // a majority of the masters cannot reach the node in Message.Subject
	Publish            // carries a message sent with PUBLISH
	VoteRequest        // a replica wants to replace its master
	Vote               // a master agrees to a VoteRequest
	Update             // answers an outdated claim to slots; says that the node in Message.Subject owns them, with a higher epoch
	FailoverStart      // a replica asks its master to pause writes
	Module             // belongs to a Redis module, and is ignored
	PublishShard       // carries a message sent with SPUBLISH
)

func (t Type) hasGossip() bool { return t <= Meet }

// Flags describe a node. The values are those of the wire format.
type Flags uint16

const (
	flagMaster     Flags = 1
	flagReplica    Flags = 2
	flagPFail      Flags = 4
	flagFail       Flags = 8
	flagMyself     Flags = 16
	flagNoAddr     Flags = 64
	flagNoFailover Flags = 512
)

func (f Flags) hasAny(of Flags) bool { return f&of != 0 }

func flagsOf(n *view.Node) Flags {
	return bitIf(n.IsMaster(), flagMaster) | bitIf(n.IsReplica(), flagReplica) | bitIf(n.PFail, flagPFail) |
		bitIf(n.Fail, flagFail) | bitIf(n.NoAddr, flagNoAddr) | bitIf(n.NoFailover, flagNoFailover)
}

func bitIf[T Flags | byte](set bool, bit T) T {
	if set {
		return bit
	}
	return 0
}

// An Address says where a node listens.
type Address struct {
	IP            string
	Port, BusPort uint16
}

func addressOf(n *view.Node) Address { return Address{n.IP, uint16(n.Port), uint16(n.BusPort)} }

// A Message is one packet on the bus. Several links may share it, so it must not be changed.
type Message struct {
	Type Type

	// Sender describes the node that sent the message. If that node is a replica, the config epoch and the slots are
	// those of its master.
	Sender       Claim
	Address      Address // if the IP is empty, the receiver uses the remote IP of the connection
	Flags        Flags
	MasterID     string
	CurrentEpoch uint64
	Offset       int64
	Down         bool // the sender's cluster state is "fail"
	Paused       bool // the sender has paused writes for a manual failover, so its Offset is final
	Forced       bool // in a VoteRequest: vote even though the master has not failed

	Gossip   []Gossip // in Ping, Pong and Meet
	Hostname string   // in Ping, Pong and Meet

	Subject Claim // the node that an Update or Fail message is about; Fail sets only the ID

	Channel, Payload []byte // in Publish and PublishShard
}

// A Claim is the statement that a node owns a set of slots. If two claims conflict, the higher config epoch wins.
type Claim struct {
	ID    string
	Epoch uint64
	Slots *view.SlotSet
}

// A Gossip is what the sender of a message knows about a third node.
type Gossip struct {
	ID                     string
	Address                Address
	PingSent, PongReceived uint32 // Unix time in seconds
	Flags                  Flags
}
