//go:build integration

package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh"
	"github.com/slotmesh/slotmesh/clustertest"
)

// typed runs a command line, and returns its exit code and all its output.
func typed(t *testing.T, line string) (int, string) {
	var out strings.Builder
	return run(t.Context(), strings.Fields(line), &out, &out), out.String()
}

func TestWhatOperatorsType(t *testing.T) {
	const password = "s3cret"
	c := clustertest.Start(t, clustertest.Config{Masters: 2, Spares: 1, Elect: true, Password: password})
	_, port, _ := net.SplitHostPort(c.Addrs()[0])
	words := strings.NewReplacer("FIRST", c.Addrs()[0], "SECOND", c.Addrs()[1], "SPARE", c.Spares()[0], "PORT", port, "DIR", t.TempDir(), "SECRET", password)
	t.Setenv("REDISCLI_AUTH", password)
	for _, want := range []struct {
		line string
		code int
		text string
	}{
		{"--help", exitOK, "usage: ops COMMAND"},
		{"-h", exitOK, "usage: ops COMMAND"},
		{"health -h", exitOK, "-addrs"},
		{"help backup", exitOK, "-compress"},
		{"version", exitOK, "ops "},
		{"helth", exitUsage, `did you mean "health"`},
		{"health -adrs FIRST", exitUsage, "did you mean -addrs"},
		{"health -p PORT -h", exitUsage, "needs an argument"},
		{"health -h -p PORT", exitUsage, "the host is missing"},
		{"health -h 127.0.0.1 -p PORT", exitWarning, "run ops add"},
		{"-h localhost -p PORT -c --user default -a SECRET health", exitWarning, "status:"},
		{"--cluster check FIRST", exitWarning, "status:"},
		{"health -u redis://default:SECRET@FIRST", exitWarning, "status:"},
		{"health -addrs redis://FIRST,redis://SECOND", exitWarning, "status:"},
		{"health -addrs FIRST@1,name,SECOND@2", exitWarning, "status:"},
		{"health -a wrongSECRET FIRST", exitFailed, "check -user and OPS_PASSWORD"},
		{"rebalance FIRST -weight redis://ada:SECRET@FIRST", exitUsage, "the = is missing"},
		{"health -u redis://:SECRET@FIRST/x", exitUsage, "database"},
		{"health -addrs :SECRET@FIRST", exitFailed, "host:port"},
		{"health ::1:7000", exitFailed, "want brackets"},
		{"create ::1:7000 ::1:7001", exitFailed, "want brackets"},
		{"remove -addrs FIRST ::1:7000", exitFailed, "want brackets"},
		{"redis://:SECRET@FIRST", exitUsage, "usage: ops COMMAND"},
		{"health FIRST -zone 127.0.0.1:1=a", exitWarning, "-zone 127.0.0.1:1 has no effect"},
		{"add SPARE FIRST -replica-of localhost:PORT -host localhost:PORT=a -host SPARE=a", exitOK, "share the host a"},
		{"add SPARE SECOND -addrs FIRST", exitUsage, "ops add ADDR"},
		{"remove FIRST SECOND", exitUsage, "-addrs"},
		{"del-node FIRST SECOND@2", exitOK, "from SECOND"},
		{"failover FIRST", exitOK, "already a master"},
		{"reshard [0-9],[20] 30 SECOND", exitOK, "move 12 slots"},
		{"reshard FIRST -count 3 -from localhost:PORT SECOND", exitOK, "run ops reshard 0-2 SECOND"},
		{"reshard -count 9000 SECOND", exitFailed, "8192"},
		{"reshard SECOND", exitUsage, "-count"},
		{"backup FIRST DIR/new -rate 10mb -compress --cluster-yes", exitOK, "finished"},
		{"verify DIR/new/shard-000.rdb.gz DIR/new/shard-001.rdb.gz", exitOK, "intact: 0 keys in 2 files"},
		{"prune -within 7d DIR", exitOK, "nothing to do"},
		{"prune -within 7 DIR", exitUsage, "7d"},
		{"import -addrs FIRST SECOND", exitFailed, "OPS_SOURCE_PASSWORD"},
		{"import -delete-extra FIRST SECOND", exitUsage, "-addrs"},
		{"restore -addrs FIRST redis://:SECRET@FIRST DIR/new", exitUsage, "not a URL"},
		{"backup -addrs FIRST redis://:SECRET@SECOND", exitUsage, "not a URL"},
		{"verify redis://:SECRET@FIRST DIR/new", exitUsage, "not a URL"},
		{"call FIRST ping", exitOK, "SECOND: PONG"},
		{"call FIRST flushall", exitUsage, "add -yes"},
		{"call FIRST lrange b 0 -1 -yes", exitFailed, "FIRST: (empty)"},
		{"call FIRST -masters -json dbsize", exitOK, `"addr":"FIRST","reply":0}`},
	} {
		code, out := typed(t, words.Replace(want.line))
		assert.Equal(t, want.code, code, "%s\n%s", want.line, out)
		assert.Contains(t, out, words.Replace(want.text), want.line)
		assert.NotContains(t, out, password, want.line)
	}
}

func TestRefusedLoginNamesAnInvisibleCharacter(t *testing.T) {
	addrs := clustertest.Start(t, clustertest.Config{Masters: 1, Password: "s3cret"}).Addrs()
	for password, cause := range map[string]string{"s3cret\n": "line break", "s3cret\r": "line break", " s3cret": "white space", "\ufeffs3cret": "byte order mark"} {
		t.Setenv("OPS_PASSWORD", password)
		_, out := typed(t, "health "+addrs[0])
		client := slotmesh.NewWith(&slotmesh.Options{Addrs: addrs, Password: password}, nil)
		for _, text := range []string{out, fmt.Sprint(client.Ping(t.Context()).Err())} {
			assert.Contains(t, text, cause)
			assert.NotContains(t, text, "s3cret")
		}
		require.NoError(t, client.Close())
	}
}

func TestEmptyFlagDoesNotFallBackOnTheEnvironment(t *testing.T) {
	t.Setenv("OPS_ADDRS", clustertest.Start(t, clustertest.Config{Masters: 1}).Addrs()[0])
	for _, line := range []string{"fix -addrs=", "fix -u=", "fix -h=", "fix -p="} {
		code, out := typed(t, line)
		require.Equal(t, exitUsage, code, out)
	}
}

func TestSizesAndDurations(t *testing.T) {
	for text, want := range map[string]byteCount{"0": 0, "4096": 4096, "1k": 1000, "10mb": 10 << 20, "1.5GiB": 3 << 29, "2MB/s": 2 << 20, "9b": 9} {
		var got byteCount
		require.NoError(t, got.Set(text))
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"", "mb", "0.5", "-1mb", "nan", "1e30", "1xb", "1\nmb"} {
		require.Error(t, new(byteCount).Set(text), text)
	}
	for text, want := range map[string]time.Duration{"0": 0, "90s": 90 * time.Second, "1d12h": 36 * time.Hour, "2w": 336 * time.Hour} {
		var got duration
		require.NoError(t, got.Set(text))
		require.EqualValues(t, want, got, text)
	}
}

func TestImportTakesCertificatesAndShortensItsLists(t *testing.T) {
	t.Parallel()
	start := func(keys int) (addr, ca string) {
		c := clustertest.Start(t, clustertest.Config{Masters: 1, Elect: true, TLS: clustertest.ValidCertificate})
		for i := range keys {
			_, err := c.Do(t.Context(), c.Addrs()[0], "SET", i, "value")
			require.NoError(t, err)
		}
		ca = filepath.Join(t.TempDir(), "ca.pem")
		saved := "\ufeff" + strings.ReplaceAll(string(c.CertificatePEM()), "\n", "\r\n")
		require.NoError(t, os.WriteFile(ca, []byte(saved), 0o600))
		return c.Addrs()[0], ca
	}
	target, targetCA := start(101)
	source, sourceCA := start(1)
	line := fmt.Sprintf("import -yes -timeout 1m -addrs %s --cacert %s rediss://%s", target, targetCA, source)
	code, out := typed(t, line)
	require.Equal(t, exitFailed, code)
	require.Contains(t, out, "-source-ca")

	code, out = typed(t, line+" -source-ca "+sourceCA)
	require.Equal(t, exitOK, code, out)
	require.Equal(t, listLength, strings.Count(out, "is not in the source: kept"))
	require.Contains(t, out, "and 80 more keys, 100 in all; -verbose lists them\nkept 100 keys")
	_, out = typed(t, line+" -verbose -delete-extra -source-ca "+sourceCA)
	require.Equal(t, 100, strings.Count(out, "is not in the source: deleted"))
}
