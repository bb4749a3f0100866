package survey

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// decide runs a tally on a master whose number of keys jumps at random by up to `noise` between two readings.
func decide(random *rand.Rand, noise, lacking int) verdict {
	offset := 1
	reading := func(lacking int) Info {
		offset += 20 * noise
		return Info{"master_repl_offset": fmt.Sprint(offset), "db0": fmt.Sprint("keys=", 10000+random.IntN(noise+1)-lacking)}
	}
	for t := (tally{}); ; {
		if v := t.add(reading(0), reading(lacking), reading(0)); v != undecided {
			return v
		}
	}
}

func TestTallyTellsAGapFromKeysThatComeAndGo(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for _, noise := range []int{0, 1, 10, 1000} {
		for range 2000 {
			require.Equal(t, complete, decide(random, noise, 0))
		}
		require.Equal(t, incomplete, decide(random, noise, noise+1))
		require.Equal(t, complete, decide(random, noise, -noise-1), "more keys")
	}
}

func TestDroppedLeavesOutErrorsThatLoseNothing(t *testing.T) {
	const valkey = "valkey_version:9.1.0\n"
	const madd = "cmdstat_ts.madd:calls=1,failed_calls=1"
	for _, c := range []struct {
		replica, master string
		want            int64
		sure            bool
	}{
		{"cmdstat_restore:calls=3,failed_calls=3", "cmdstat_restore:calls=4,failed_calls=1", 3, true},
		{"valkey_version:9.1.0\ncmdstat_cluster|setslot:calls=9,failed_calls=2", "", 1, true},
		{"cmdstat_cluster|setslot:calls=9,failed_calls=2", "", 3, true},
		{valkey + "aof_enabled:1\ncmdstat_select:calls=1,failed_calls=1", valkey, 0, true},
		{valkey + "aof_enabled:1\ncmdstat_lset:calls=1,failed_calls=1", valkey, 1, true},
		{valkey + "aof_enabled:1\ncmdstat_lset:calls=1,failed_calls=1", valkey + "cmdstat_lset:calls=1,failed_calls=1", 0, true},
		{valkey + "aof_enabled:1", "valkey_version:9.2.0", 3, true},
		{"aof_enabled:1", "", 3, true},
		{madd, madd, 3, false},
		{madd, "cmdstat_ts.madd:calls=1,failed_calls=0", 3, true},
	} {
		dropped, sure := ParseInfo("unexpected_error_replies:3\n" + c.replica).Dropped(ParseInfo(c.master))
		assert.Equal(t, c.want, dropped, c)
		assert.Equal(t, c.sure, sure, c)
	}
}

func TestEarlierErrorsOfAModuleHideNoDrop(t *testing.T) {
	const module = "cmdstat_json.get:calls=9,failed_calls=1\n"
	earlier, now := ParseInfo(module+"unexpected_error_replies:2"), ParseInfo(module+"unexpected_error_replies:7")
	dropped, sure := now.ErrorsSince(earlier).Dropped(ParseInfo(module))
	require.EqualValues(t, 5, dropped)
	require.True(t, sure)
}

func TestLargeGapNeedsFewRounds(t *testing.T) {
	var rounds tally
	at := func(offset, keys string) Info { return Info{"master_repl_offset": offset, "db0": "keys=" + keys} }
	for _, want := range []verdict{undecided, undecided, incomplete} {
		require.Equal(t, want, rounds.add(at("1000", "900"), at("1300", "100"), at("1600", "905")))
	}
}

func TestDroppedByMasterTellsRefusedTransactionsFromOpenSlots(t *testing.T) {
	const loaded = "valkey_version:9.1.0\naof_enabled:1\nunexpected_error_replies:3\n"
	assert.EqualValues(t, 3, ParseInfo(loaded+"errorstat_NOPERM:count=5").DroppedByMaster())
	const monitored = loaded + "cmdstat_cluster|getslotmigrations:calls=0,rejected_calls=5\n"
	assert.Zero(t, ParseInfo(monitored+"errorstat_NOPERM:count=5").DroppedByMaster())
	assert.EqualValues(t, 2, ParseInfo(monitored+"errorstat_NOPERM:count=7").DroppedByMaster())
	assert.Zero(t, ParseInfo(loaded+"errorstat_ERR:count=3\ncmdstat_lset:calls=1,failed_calls=1").DroppedByMaster())
	assert.EqualValues(t, 3, ParseInfo("unexpected_error_replies:3").DroppedByMaster())
}

func TestRestartOfAReplicaIsNoSignThatItsMasterLostKeys(t *testing.T) {
	for name, c := range map[string]struct {
		replica, master Info
		want            bool
	}{
		"master with an append-only file": {want: true},
		"the same replication stream":     {master: Info{"aof_enabled": "0", "master_replid": "old"}, want: true},
		"master without its file":         {master: Info{"aof_enabled": "0"}},
		"empty master":                    {master: Info{"db0": "keys=0"}},
		"master has started later":        {master: Info{"uptime_in_seconds": "1"}},
		"replica has lost its link":       {replica: Info{"master_link_down_since_seconds": "2"}},
	} {
		replica := Info{"master_link_down_since_seconds": "-1", "uptime_in_seconds": "5", "master_replid": "old", "db0": "keys=20"}
		master := Info{"aof_enabled": "1", "uptime_in_seconds": "500", "master_replid": "new", "db0": "keys=10"}
		maps.Copy(replica, c.replica)
		maps.Copy(master, c.master)
		require.Equal(t, c.want, MerelyRestarted(replica, master), name)
	}
}
