package refnode

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/refnode/replication"
	"github.com/slotmesh/slotmesh/internal/shared/decimal"
	"github.com/slotmesh/slotmesh/internal/shared/rdb"
	"github.com/slotmesh/slotmesh/internal/shared/resp"
)

// A replicaSession holds the state of a connected replica, as set by REPLCONF and PSYNC.
type replicaSession struct {
	ip            string
	port          int64
	fileOnly      bool // the replica wants only the RDB file, not the replication stream
	withoutKeys   bool
	withoutCode   bool // omit function libraries from the RDB file
	understandsID bool // the replica accepts a new replication ID in the +CONTINUE reply

	online    bool
	sendsAcks bool  // the replica sends REPLCONF ACK; false if it used SYNC instead of PSYNC
	startSize int64 // size of the reply to PSYNC; these bytes do not count towards maxReplicaBuffer
	acked     int64
	ackedAt   time.Time
}

// syncCounts counts the synchronization requests of replicas by outcome, for INFO.
type syncCounts struct{ full, partial, refused int64 }

// replconf runs the command REPLCONF, whose arguments are pairs of an option and a value.
func (r *request) replconf() {
	if len(r.args)%2 == 0 {
		r.fail("ERR syntax error")
		return
	}
	for i := 1; i < len(r.args); i += 2 {
		if equalsAny(r.arg(i), "ack") {
			r.acknowledge(r.args[i+1])
		}
		if equalsAny(r.arg(i), "ack", "getack") {
			return // send no reply: the replica would read it as part of the replication stream
		}
		if refusal := r.session.replica.configure(r.arg(i), r.arg(i+1)); refusal != "" {
			r.fail(refusal)
			return
		}
	}
	r.ok()
}

func (s *replicaSession) configure(option, value string) (refusal string) {
	number, isNumber := decimal.Parse(value)
	if !isNumber && equalsAny(option, "listening-port", "rdb-only") {
		return "ERR value is not an integer or out of range"
	}
	switch strings.ToLower(option) {
	case "listening-port":
		s.port = number
	case "ip-address":
		s.ip = value
	case "capa":
		s.understandsID = s.understandsID || equalsAny(value, "psync2")
	case "rdb-only":
		if number != 0 && number != 1 {
			return "ERR value is out of range, value must between 0 and 1"
		}
		s.fileOnly = number != 0
	case "rdb-filter-only":
		if !equalsAny(value, "", "functions") {
			return "ERR Unsupported rdb-filter-only option: " + value
		}
		s.withoutKeys, s.withoutCode = true, value == ""
	default:
		return "ERR Unrecognized REPLCONF option: " + option
	}
	return ""
}

func (r *request) acknowledge(arg []byte) {
	s := &r.session.replica
	if offset, ok := decimal.Parse(arg); ok && s.online {
		s.acked, s.ackedAt = max(s.acked, offset), r.node.now()
	}
}

// psync runs the commands "PSYNC <id> <offset>" and SYNC.
func (r *request) psync() {
	switch n, s := r.node, r.session; {
	case s.replica.online:
	case s.expectsOneReply():
		r.fail("ERR " + title(r.spec) + " needs a connection")
	case n.isReplica() && !n.isLinked():
		r.fail("NOMASTERLINK Can't SYNC while not connected with my master")
	case s.replica.withoutKeys && !s.replica.fileOnly:
		r.fail("ERR Filtered SYNC requires rdb-only")
	case r.spec.Name == "sync":
		r.sendAllData("")
	default:
		r.continueStream()
	}
}

func (r *request) continueStream() {
	next, ok := decimal.Parse(r.args[2])
	if !ok {
		r.fail("ERR value is not an integer or out of range")
		return
	}
	history, counts := &r.node.stream.history, &r.node.stats.syncs
	r.session.replica.sendsAcks = true
	missing, ok := history.Since(replication.Position{ID: r.arg(1), Offset: next - 1})
	if !ok {
		if r.arg(1) != "?" {
			counts.refused++
		}
		r.sendAllData(fmt.Sprintf("+FULLRESYNC %s %d\r\n", history.ID, history.Offset))
		return
	}
	counts.partial++
	if r.session.replica.understandsID {
		r.simple("CONTINUE " + history.ID)
	} else {
		r.simple("CONTINUE")
	}
	r.out = append(r.out, missing...)
	r.addReplica()
}

func (r *request) sendAllData(firstLine string) {
	file, err := r.node.fileFor(&r.session.replica)
	if err != nil {
		r.fail("ERR " + err.Error())
		return
	}
	r.node.stats.syncs.full++
	r.out = append(resp.AppendBulkHeader(append(r.out, firstLine...), len(file)), file...)
	r.session.quit = r.session.replica.fileOnly
	if !r.session.quit {
		r.addReplica()
	}
}

func (r *request) addReplica() {
	n, s := r.node, r.session
	s.out.holdPushes() // hold back the replication stream until the reply to PSYNC is queued
	s.replica.online, s.replica.ackedAt, s.replica.startSize = true, r.node.now(), int64(len(r.out))
	n.traffic.add(replicationOutput, len(r.out))
	n.stream.history.Active = true
	n.stream.replicas = append(n.stream.replicas, s)
	if n.offset == 0 {
		n.feedControl("PING") // advance the offset, because CLUSTER SLOTS does not list a replica with offset 0
		n.stream.lastWrite = n.offset
	}
}

// fileFor returns the RDB file for a replica.
func (n *Node) fileFor(s *replicaSession) (file []byte, err error) {
	var libraries []string
	var keys []rdb.FileKey
	if !s.withoutCode {
		libraries = n.librarySources()
	}
	if !s.withoutKeys {
		keys, err = n.fileKeys()
	}
	return rdb.AppendFile(nil, libraries, slices.Values(keys)), err
}

func (n *Node) fileKeys() (all []rdb.FileKey, err error) {
	for _, names := range &n.keys.slots {
		for name := range names {
			key, err := n.exportKey(name)
			if err != nil {
				return nil, fmt.Errorf("copy key %q: %w", name, err)
			}
			all = append(all, fileKey(key))
		}
	}
	for _, key := range n.stream.hidden {
		all = append(all, fileKey(key))
	}
	return all, nil
}

func (n *Node) exportKey(name string) (replication.Key, error) {
	value, err := n.keys.data.Snapshot(name)
	at, _ := n.keys.data.Deadline(name)
	return replication.Key{Name: name, Value: value, ExpiresAt: at}, err
}

func fileKey(key replication.Key) rdb.FileKey {
	return rdb.FileKey{Name: key.Name, ExpiresAt: max(key.ExpiresAt.UnixMilli(), 0), Payload: rdb.AppendPayload(nil, key.Value)}
}
