//go:build cluster

package site

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/test/harness"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tab shows the site from the file system. The test fails if a page logs an error, or asks for anything but a file.
type tab struct {
	t   *testing.T
	ctx context.Context
}

func newTab(t *testing.T) tab {
	path, err := exec.LookPath("chromium-headless-shell")
	if err != nil {
		if path, err = exec.LookPath("chromium"); err != nil {
			t.Skip("did not run: needs chromium-headless-shell or chromium, which .ci/install installs")
		}
	}
	ctx, stop := chromedp.NewExecAllocator(context.Background(), append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND"), chromedp.Flag("no-sandbox", os.Geteuid() == 0))...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx)
	must(t, chromedp.Do(ctx, chromedp.EmulateViewport(1400, 900)))
	var listeners sync.WaitGroup
	messages, requests := chromedp.Console(ctx), chromedp.Events(ctx, network.RequestWillBeSent)
	listeners.Go(func() {
		for m, err := range messages {
			if err == nil {
				t.Errorf("the browser logged: %s %s", m.Text, m.URL)
			}
		}
	})
	listeners.Go(func() {
		for r, err := range requests {
			if err == nil && !strings.HasPrefix(r.Request.URL, "file:") && !strings.HasPrefix(r.Request.URL, "data:") {
				t.Errorf("a request went to %s", r.Request.URL)
			}
		}
	})
	t.Cleanup(func() { closeTab(); listeners.Wait() })
	return tab{t, ctx}
}

func (b tab) open(page string) {
	must(b.t, chromedp.Do(b.ctx, chromedp.Navigate("file://"+filepath.Join(doctest.Root(b.t), "bin/site", page))))
}

// until waits until a script returns true.
func (b tab) until(script string) {
	b.t.Helper()
	must(b.t, harness.Within(time.Minute, func() error {
		if got, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool](script)); !got {
			return fmt.Errorf("this did not become true: %s (%v)", script, err)
		}
		return nil
	}))
}

func (b tab) save(name string) {
	if dir := os.Getenv("VTOP_SCREENSHOTS"); dir != "" {
		image, err := chromedp.Run(b.ctx, chromedp.FullScreenshot(100))
		must(b.t, err)
		must(b.t, os.WriteFile(filepath.Join(dir, name+".png"), image, 0o644))
	}
}

// The theme replaces the text of a diagram with a picture only if Mermaid accepts that text, as GitHub's does.
func TestSite_DrawsEveryDiagramOffline(t *testing.T) {
	b, drawn := newTab(t), 0
	for _, page := range doctest.Pages(t) {
		if n := len(doctest.Blocks(t, page, "mermaid")); n > 0 {
			b.open(strings.TrimSuffix(page, ".md") + ".html")
			b.until(fmt.Sprintf(`[...document.querySelectorAll("div.mermaid")].filter(e => e.offsetHeight > 30).length == %d`, n))
			b.save(filepath.Base(page))
			drawn += n
		}
	}
	if drawn == 0 {
		t.Error("found no diagram in the manual")
	}
}

func TestSite_SearchesOffline(t *testing.T) {
	b := newTab(t)
	for words, section := range map[string]string{
		"replace a disk":            "docs/operations.html",
		"when a record can be lost": "docs/guarantees.html",
		"--accept-data-loss":        "docs/",
	} {
		b.open("index.html")
		must(t, chromedp.Do(b.ctx, chromedp.Click(".md-search__input"))) // loads the index
		b.until(`document.querySelector(".md-search-result__meta").textContent.includes("Type to start")`)
		must(t, chromedp.Do(b.ctx, chromedp.SendKeys(".md-search__input", words)))
		b.until(fmt.Sprintf(`[...document.querySelectorAll(".md-search-result__item > a")].slice(0, 1).
			some(a => a.href.includes(%q))`, section))
		b.save("search " + words)
	}
}

// Each case adds one fault to a copy of the repository's pages.
func TestSite_BuildRefusesBrokenPages(t *testing.T) {
	root, dir := doctest.Root(t), t.TempDir()
	cmd := exec.Command("bash", "-c", `git ls-files -co --exclude-standard -z '*.md' docs examples packaging tools/site \
		test/clients | tar --null -T - -c | tar -x -C "$0"`, dir)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	faults := map[string]string{
		"[a page](nowhere.md)":                "'nowhere.md', but the target",
		"[a heading](install.md#nowhere)":     "does not contain an anchor '#nowhere'",
		"[a file](../examples/nowhere.go)":    "nowhere.go', but the target",
		"A list without a gap:\n- one\n- two": "Markdown that was not rendered",
	}
	page := doctest.Read(t, "docs/concepts.md")
	for text := range faults {
		page += "\n" + text + "\n"
	}
	must(t, os.WriteFile(filepath.Join(dir, "docs/concepts.md"), []byte(page), 0o644))
	must(t, os.WriteFile(filepath.Join(dir, "docs", "unlisted.md"), []byte("# Unlisted\n"), 0o644))
	faults["a page that is not in the navigation"] = "unlisted.md"

	cmd = exec.Command(filepath.Join(root, "bin/site-tools/venv/bin/mkdocs"), "build")
	cmd.Dir = filepath.Join(dir, "tools/site")
	out, err := cmd.CombinedOutput()
	for fault, want := range faults {
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("the build does not fail on %q (%v):\n%s", fault, err, out)
		}
	}
}
