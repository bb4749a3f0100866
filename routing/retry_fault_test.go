package routing

import (
	"cmp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/client/errtext"
)

// The texts come from Redis 7 and Valkey 8.
func TestErrorRepliesInTheServersWordsAreExact(t *testing.T) {
	for text, want := range map[string]Fault{
		tryAgain:                          FaultTryAgain,
		clusterDown:                       FaultClusterDown,
		"CLUSTERDOWN The cluster is down": FaultClusterDown,
		"CLUSTERDOWN The cluster is down and only accepts read commands": FaultClusterDown,
		loading: FaultLoading,
		"LOADING Valkey is loading the dataset in memory": FaultLoading,
		masterDown: FaultMasterDown,
		readOnly:   FaultReadOnly,
		busy:       FaultBusy,
		"BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE.": FaultBusy,
		maxClients: FaultMaxClients,
		"NOPERM this user has no permissions to run the 'eval' command":                   FaultRefused,
		"NOPERM this user has no permissions to access one of the keys used as arguments": FaultRefused,
		"NOPERM User app has no permissions to access the 'k' key":                        FaultRefused,
		"ERR max number of clients + cluster connections reached":                         FaultMaxClients,
	} {
		require.Equal(t, reply{fault: want, exact: true}, parseReply(text), text)
	}
}

// These replies have a known error code, but not the server's usual wording. The error code still determines the
// Fault. But the field `exact` must be false, because such a reply may come from a script.
func TestErrorRepliesInOtherWordsAreNotExact(t *testing.T) {
	for text, want := range map[string]Fault{
		tryAgain + " ":   FaultTryAgain,
		"TRYAGAIN later": FaultTryAgain,
		readOnly + " script: 0a1b, on @user_script:1.":                  FaultReadOnly,
		"BUSY my own words":                                             FaultBusy,
		"CLUSTERDOWN ":                                                  FaultClusterDown,
		"NOAUTH Authentication required.":                               FaultNoAuth,
		"WRONGPASS invalid username-password pair or user is disabled.": FaultRefused,
		"NOPERM User app has no permissions to run the 'get' command script: 0a1b, on @user_script:1.": FaultRefused,
		"NOPERM ACL failure in script: User app has no permissions to run the 'get' command":           FaultRefused,
		"NOPERM of mine": FaultRefused,
		"EXECABORT Transaction discarded because of previous errors.": FaultRefused,
		"CROSSSLOT Keys in request don't hash to the same slot":       FaultRefused,
		"OOM command not allowed when used memory > 'maxmemory'.":     FaultRefused,
		"MISCONF Redis is configured to save RDB snapshots":           FaultRefused,
		"NOREPLICAS Not enough good replicas to write. script: 1f":    FaultNoReplicas,
		"UNBLOCKED force unblock from blocking operation":             FaultUnblocked,
		"UNBLOCKED client unblocked via CLIENT UNBLOCK":               FaultRefused,
	} {
		require.Equal(t, reply{fault: want}, parseReply(text), text)
	}
}

func TestOtherErrorsAreTheReplyToTheCommand(t *testing.T) {
	for _, text := range []string{
		"", " ", "ERR syntax error", "WRONGTYPE Operation against a key holding the wrong kind of value",
		"BUSYGROUP Consumer Group name already exists", "BUSYKEY Target key name already exists.",
		"NOSCRIPT No matching script. Please use EVAL.", "MOVED", "ASK", "TRYAGAIN", "LOADING",
		"moved 1 h:1", "ERR MOVED 1 h:1", " MOVED 1 h:1", "ASKING 1 h:1", "MOVEDX 1 h:1",
		"MOVED 1", "MOVED 1 ", "MOVED  1 h:1", "MOVED 1  h:1", "MOVED h:1", "MOVED 1h:1",
		"MOVED 16384 h:1", "MOVED 99999999999999999999 h:1", "MOVED -1 h:1", "MOVED +1 h:1", "MOVED 1.0 h:1", "MOVED x h:1", "MOVED 0x1 h:1", "MOVED 1_0 h:1",
		"MOVED 1 h", "MOVED 1 h:", "MOVED 1 h:65536", "MOVED 1 h:-1", "MOVED 1 h:+1", "MOVED 1 h:x", "MOVED 1 h: 1",
		"MOVED 1 h:1 ", "MOVED 1 h:1 junk", "MOVED 1 h:1\r\n", "MOVED 1 h:1@17000", "MOVED 1 h:1,name", "ASK 1 h:1 junk",
	} {
		require.Equal(t, reply{fault: FaultReply}, parseReply(text), "%q", text)
	}
}

// An empty host means the host of the node that replied. "?" means that this node does not know the host.
func TestTargetOfARedirection(t *testing.T) {
	for text, want := range map[string]string{
		"12182 127.0.0.1:23212":  "127.0.0.1:23212",
		"12182 :23212":           "10.0.0.9:23212",
		"12182 ?:23212":          "",
		"12182 b.example:23212":  "b.example:23212",
		"12182 ::1:23212":        "[::1]:23212",
		"12182 fe80::1%lo:23212": "[fe80::1%lo]:23212",
		"12182 [fe80::1]:23212":  "[fe80::1]:23212",
		"12182 h:65535":          "h:65535",
	} {
		for code, fault := range map[string]Fault{"MOVED ": FaultMoved, "ASK ": FaultAsk} {
			r := parseReply(code + text)
			require.Equal(t, fault, r.fault, text)
			require.True(t, r.exact)
			require.Equal(t, uint16(12182), r.slot)
			require.Equal(t, want, r.target("10.0.0.9:7000"), text)
		}
	}
	empty := parseReply("MOVED 1 :7001")
	require.Equal(t, "[::1]:7001", empty.target("[::1]:7000"))
	require.Equal(t, "", empty.target("no address"), "the node that replied has no valid address")
	require.Equal(t, "", empty.target(""))
	require.Equal(t, uint16(0), parseReply("MOVED 0 h:1").slot)
	require.Equal(t, uint16(16383), parseReply("MOVED 16383 h:1").slot)
}

func FuzzParseReply(f *testing.F) {
	for _, seed := range []string{
		"MOVED 1 h:1", "ASK 16383 ::1:7000", "MOVED 1 ?:1", "MOVED 1 :1", "MOVED 1 [::1]:80", "MOVED 1 h:1 x", "MOVED 16384 h:1", "ASK 1 h:0",
		tryAgain, clusterDown, loading, busy, maxClients, "", "ERR", "MOVED 1 []:1", "MOVED 1 [:1",
	} {
		f.Add(seed, "10.0.0.1:7000")
	}
	f.Fuzz(func(t *testing.T, text, origin string) {
		r := parseReply(text)
		require.Less(t, r.fault, faults)
		if r.fault != FaultMoved && r.fault != FaultAsk {
			require.Empty(t, r.host+r.port)
			return
		}
		require.True(t, r.exact)
		require.Less(t, int(r.slot), 16384)
		port, err := strconv.Atoi(cmp.Or(r.port, "7000"))
		require.NoError(t, err)
		require.Positive(t, port)
		require.Less(t, port, 65536)
		r.target(origin)
	})
}

func TestPortZeroMeansThePortOfTheNodeThatReplied(t *testing.T) {
	for text, want := range map[string]string{
		"MOVED 1 b:0": "b:7000", "ASK 1 ::1:0": "[::1]:7000", "MOVED 1 :0": "", "MOVED 1 a:0": "", "MOVED 1 ?:0": "",
	} {
		r := parseReply(text)
		require.True(t, r.matches(1), text)
		require.Equal(t, want, r.target("a:7000"), text)
	}
}

func TestPermissionErrorsOfNewerServersAreKnown(t *testing.T) {
	require.True(t, errtext.LacksPermission("NOPERM No permissions to access a key"))
	require.True(t, errtext.LacksPermission("NOPERM No permissions to access a channel"))
	require.False(t, errtext.LacksPermission("NOPERM No permissions to access a key script: 1f, on @user_script:1."))
}

// A script is sent again only after a refusal whose words are known.
func TestRefusalsOfOtherProductsAreExact(t *testing.T) {
	for text, fault := range map[string]Fault{
		"LOADING Dragonfly is loading the dataset in memory":                             FaultLoading,
		"LOADING kvrocks is restoring the db from backup":                                FaultLoading,
		"READONLY You can't write against a read only slave.":                            FaultReadOnly,
		"READONLY Can not run script with write flag on readonly replica":                FaultReadOnly,
		"MASTERDOWN Link with MASTER is down and slave-serve-stale-data is set to 'no'.": FaultMasterDown,
		"CLUSTERDOWN The cluster is not initialized":                                     FaultClusterDown,
	} {
		require.Equal(t, reply{fault: fault, exact: true}, parseReply(text), text)
	}
}
