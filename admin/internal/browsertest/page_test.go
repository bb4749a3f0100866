package browsertest

import (
	"context"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/admin"
	"github.com/slotmesh/slotmesh/admin/internal/retry"
	"github.com/slotmesh/slotmesh/admin/internal/testbed"
	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/testing/integration"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A browser controls a web browser that has one open page.
type browser struct {
	*testing.T
	ctx context.Context
}

func startBrowser(t *testing.T) browser {
	program, err := exec.LookPath("chromium")
	if err != nil {
		integration.Lacks(t, "this test needs chromium on PATH: apt-get install chromium")
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(program), chromedp.DisableGPU,
		chromedp.WSURLReadTimeout(2*time.Minute), chromedp.Flag("disable-component-update", true), chromedp.Flag("disable-quic", true),
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))
	ctx, stop := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(stop)
	ctx, stop = chromedp.NewContext(ctx)
	t.Cleanup(stop)
	return browser{t, ctx}
}

func (b browser) run(actions ...chromedp.Action[chromedp.Void]) {
	require.NoError(b, chromedp.Do(b.ctx, actions...))
}

func (b browser) eval(expression string) string {
	result, err := chromedp.Run(b.ctx, chromedp.Evaluate[string]("String("+expression+")"))
	require.NoError(b, err)
	return result
}

func (b browser) click(id string) { b.eval(fmt.Sprintf("document.getElementById(%q).click()", id)) }

// await waits until the element shows the text.
func (b browser) await(id, text string) {
	b.Helper()
	require.NoError(b, retry.Do(b.Context(), time.Minute, func() error {
		if shown := b.eval(fmt.Sprintf("document.getElementById(%q).innerText", id)); !strings.Contains(shown, text) {
			return fmt.Errorf("%s lacks %q: %s", id, text, b.eval("document.body.innerText"))
		}
		return nil
	}))
}

// screenshot saves the page down to the end of the table of nodes.
func (b browser) screenshot() {
	if name := os.Getenv("SLOTMESH_SCREENSHOT"); name != "" {
		bottom, err := chromedp.Run(b.ctx, chromedp.Evaluate[int64](`Math.ceil(nodes.closest("section").getBoundingClientRect().bottom)`))
		require.NoError(b, err)
		b.run(chromedp.EmulateViewport(1200, bottom+10))
		picture, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		require.NoError(b, err)
		require.NoError(b, os.WriteFile(name, picture, 0o644))
	}
}

func TestPageShowsAFailoverAndAReshard(t *testing.T) {
	tab, start, interval := startBrowser(t), testbed.Shape{Masters: 3, Replicas: 1}.InMemory, 300*time.Millisecond
	if integration.Soak() {
		start, interval = testbed.Shape{Masters: 30, Replicas: 1}.Real, 0
	}
	b := start(t)
	b.Options.Timeout = time.Minute // the test pauses a request of the Admin until the browser shows the move, and that request must not time out
	b.Admin = b.NewAdmin(b.Options)
	const markup = "<img src=x><b>key</b>"
	client, from, to := b.Client(), b.Masters[0], b.Masters[len(b.Masters)/2]
	b.Fill(testbed.Keys(1000))
	require.NoError(t, client.Set(t.Context(), markup+"\n\u202e", strings.Repeat("x", 5000), 0).Err())
	server := httptest.NewServer(admin.Handler(b.Admin, admin.HandlerOptions{Client: client, Interval: interval, AllowChanges: true}))
	defer server.Close()

	tab.run(chromedp.EmulateViewport(1200, 900), chromedp.Navigate(server.URL+"/debug/cluster/"))
	tab.await("updated", fmt.Sprint(2*len(b.Masters), " nodes"))
	tab.await("nodes", "breaker closed")
	b.Apply(b.Admin.Failover(t.Context(), b.Replicas[2]))
	tab.await("events", "failover: "+b.Replicas[2])
	b.Kill(b.Masters[2])
	require.NoError(t, client.MGet(t.Context(), testbed.Keys(1000)...).Err()) // an idle client would not notice the failover
	tab.await("findings", "does not answer")
	tab.await("copies", b.Masters[2])
	tab.await("remedies", "start the node")
	stopLoad := b.Load(hashtag.Slots)

	watched := b.Before(1, "NODE", func() { tab.await("moves", from+" → "+to); tab.screenshot() })
	b.Apply(watched.Reshard(t.Context(), to, []slotmap.Range{{First: 0, Last: 99}}, admin.MoveOptions{KeyByKey: true}))
	tab.await("events", "moved from "+from+" to "+to)

	tab.await("hot", "Sample keys")
	tab.click("sample")
	tab.await("big", markup+`\n\u{202e}`)
	require.Equal(t, "0", tab.eval("document.images.length"))

	b.Open(200, from, to)
	tab.click("fix")
	tab.await("plan", "finish the move of slot 200")
	tab.click("run")
	tab.await("plan", "done")
	b.RequireSettled()

	stopLoad()

	// A dead shard has the color of a critical finding, and no finding needs scrolling.
	b.Kill(b.Replicas[1], b.Masters[1])
	tab.await("findings", "critical")
	require.Equal(t, tab.eval(`getComputedStyle(document.querySelector("#findings .critical")).color`),
		tab.eval(`getComputedStyle(document.querySelector("#ring .down")).stroke`))
	require.Equal(t, tab.eval("findings.scrollHeight"), tab.eval("findings.clientHeight"))

	tab.run(chromedp.EmulateViewport(360, 700))
	b.Await(func() error { // poll, because the browser may acknowledge the resize before applying it
		if tab.eval("document.documentElement.scrollWidth <= 360") != "true" {
			return fmt.Errorf("the page is %s pixels wide", tab.eval("document.documentElement.scrollWidth"))
		}
		return nil
	})
	server.Close()
	tab.await("status", "no current data")

	o := b.Options
	o.Addrs = b.Masters[1:2]
	blind := httptest.NewServer(admin.Handler(b.NewAdmin(o), admin.HandlerOptions{}))
	defer blind.Close()
	tab.run(chromedp.Navigate(blind.URL))
	tab.await("findings", "found no cluster")
	require.NotContains(t, tab.eval(`getComputedStyle(findings, "::after").content`), "no problem")
}
