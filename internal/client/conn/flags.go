package conn

// Flags are what a caller tells the connection about a RequestBatch. The connection never changes them.
type Flags uint32

// These flags say how the batch uses the connection.
const (
	// Shared means that any connection to the node will do, so Submit may retire this one if it has expired. It also
	// returns ErrStalled unless the connection belongs to RequestBatch.Lane.
	Shared Flags = 1 << iota

	// MayOverflow means that the caller could borrow a connection instead, so Submit may refuse the batch with ErrSlow.
	MayOverflow

	// Awaited means that the caller calls WaitOrWithdraw right after Submit. It may then read the replies itself.
	Awaited

	// Timed means that the caller measures with the Timing of the batch, so that must begin exactly at Submit: see nextWrite.
	Timed

	// Lockstep means that nothing is written behind the batch until it has its replies, except in the same TLS record: see lockstep.go.
	Lockstep

	// Reserved means that the caller has room in that record. Submit ends the reservation, even if it fails.
	Reserved

	// The next flags say whether the batch can be sent again.

	// NeedsIdleCheck means that it cannot, so Submit refuses it with ErrIdle if a gateway may have forgotten the connection.
	NeedsIdleCheck

	// Repeatable means that it can. For such a batch, Submit and Wait return ErrStalled if an earlier reply on the connection
	// is late. The caller can then retry on another connection.
	Repeatable

	// OnlyReads means that it can too, but leaves only if its reply will probably never come: see SendAwayReadsIfCutOff.
	// Unlike Repeatable, it also suits a batch that is expensive to repeat.
	OnlyReads

	// AnyNode means that another node can answer the requests too. If the connection is suspended because its node has
	// stopped answering, Wait returns ErrStalled immediately. The caller can then try another node.
	AnyNode

	// WaitsAtSilentNode narrows AnyNode and Repeatable: if the batch is written and its node stops answering, it leaves only if the
	// connection is cut off. A node that is busy with a slow read is as silent as one that hangs. If that read moved on, it would
	// stall the next node too.
	WaitsAtSilentNode

	// The other flags describe the requests and their replies.

	// HasScripts means that some request runs a script, even inside a transaction.
	HasScripts

	// ReturnsData means that the batch cannot be sent again, and that a reply may have stored text. A marker keeps it apart from
	// scripts: see markBetween.
	ReturnsData

	// MayPop means that the batch has a script that writes, but has so far returned no data. Only CloseAfterPops treats it as a pop.
	MayPop

	// Ranges means that a reply may have all elements of a key, so the size of other replies says nothing about it.
	Ranges

	// EndsSoon means that the node ends the wait within a second, whatever RequestBatch.Block allows, unless it pauses the command.
	EndsSoon

	// IsLogin means that the batch is AUTH, followed by HELLO or PING. The reply to the latter ends the batch, because Redis 7.2
	// and later do not answer a refused AUTH while an earlier reply is in their buffer (redis/redis#15640).
	IsLogin
)

// Has reports whether f has any of the given flags.
func (f Flags) Has(flags Flags) bool { return f&flags != 0 }

// If returns f if the condition holds, and otherwise no flag.
func (f Flags) If(condition bool) Flags {
	if condition {
		return f
	}
	return 0
}
