//go:build cluster

package console

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/vtop-log/vtop/test/harness"
)

// start runs a program until the test ends, and returns the link to the console that it prints.
func start(t testing.TB, cmd *exec.Cmd) *url.URL {
	t.Helper()
	out, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	must(t, cmd.Start())
	t.Cleanup(func() {
		must(t, cmd.Process.Signal(syscall.SIGTERM))
		if err := cmd.Wait(); err != nil {
			t.Errorf("%s ended with %v", cmd, err)
		}
	})
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), "Open the console: "); ok {
			go func() { _, _ = io.Copy(io.Discard, out) }()
			link, err := url.Parse(text)
			must(t, err)
			return link
		}
	}
	t.Fatalf("%s printed no link", cmd)
	return nil
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// ctl runs vtopctl with an input, and requires success.
func ctl(t testing.TB, c *harness.Cluster, input string, args ...string) string {
	t.Helper()
	cmd := c.Running()[0].CtlCommand(args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("vtopctl %q: %v: %s", args, err, out)
	}
	return string(out)
}

// browser is a tab that is logged in. The test fails if the tab logs an error, or sends a request to another host.
type browser struct {
	t    *testing.T
	ctx  context.Context
	base string

	mu     sync.Mutex
	faults []string
}

func browserPath(t *testing.T) string {
	for _, name := range []string{"chromium-headless-shell", "chromium"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	t.Skip("did not run: needs chromium-headless-shell or chromium, which make console-test installs")
	return ""
}

func newBrowser(t *testing.T, link *url.URL) *browser {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(browserPath(t)), chromedp.DisableGPU,
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("no-sandbox", os.Geteuid() == 0),
		chromedp.Flag("ignore-certificate-errors", link.Scheme == "https")) // the browser lacks the test's CA
	ctx, stop := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stop)
	ctx, closeTab := chromedp.NewContext(ctx)
	b := &browser{t: t, ctx: ctx, base: link.Scheme + "://" + link.Host}
	b.do(chromedp.EmulateViewport(1200, 700))
	var listeners sync.WaitGroup
	messages, requests := chromedp.Console(ctx), chromedp.Events(ctx, network.RequestWillBeSent)
	listeners.Go(func() {
		for m, err := range messages {
			if err == nil {
				b.fault("the browser logged: " + m.Text + " " + m.URL)
			}
		}
	})
	listeners.Go(func() {
		for r, err := range requests {
			if err == nil && !strings.HasPrefix(r.Request.URL, b.base+"/") {
				b.fault("a request went to " + r.Request.URL)
			}
		}
	})
	t.Cleanup(func() {
		closeTab()
		listeners.Wait()
		for _, fault := range b.faults {
			t.Error(fault)
		}
	})
	b.open(link.RequestURI())
	return b
}

func (b *browser) fault(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults = append(b.faults, text)
}

// takeFault waits for a fault that the test has caused, and removes it.
func (b *browser) takeFault(text string) {
	b.t.Helper()
	must(b.t, harness.Within(time.Minute, func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		i := slices.IndexFunc(b.faults, func(f string) bool { return strings.Contains(f, text) })
		if i < 0 {
			return fmt.Errorf("the browser did not log %q", text)
		}
		b.faults = slices.Delete(b.faults, i, i+1)
		return nil
	}))
}

func (b *browser) do(steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	must(b.t, chromedp.Do(b.ctx, steps...))
}

func (b *browser) open(path string) {
	b.t.Helper()
	b.do(chromedp.Navigate(b.base + path))
}

// eval returns the result of a script as text. Each %s is replaced by a text as a literal.
func (b *browser) eval(script string, texts ...string) (string, error) {
	for _, text := range texts {
		literal, _ := json.Marshal(text)
		script = strings.Replace(script, "%s", string(literal), 1)
	}
	return chromedp.Run(b.ctx, chromedp.Evaluate[string]("(async () => String(await ("+script+")))()",
		chromedp.EvalAwaitPromise))
}

func (b *browser) value(script string, texts ...string) string {
	b.t.Helper()
	got, err := b.eval(script, texts...)
	must(b.t, err)
	return got
}

// until waits until a script returns true, without loading the page again.
func (b *browser) until(script string, texts ...string) {
	b.t.Helper()
	if err := harness.Within(time.Minute, func() error {
		if got, err := b.eval(script, texts...); got != "true" {
			return fmt.Errorf("%s with %q is %q (%v)", script, texts, got, err)
		}
		return nil
	}); err != nil {
		b.t.Fatalf("%v; the page %s shows:\n%.1500s", err, b.value("location"), b.value(visibleText))
	}
}

// visibleText is the text of the page, with one blank for all white space.
const visibleText = `document.body.innerText.replace(/\s+/g, " ")`

// see waits until the page shows the texts.
func (b *browser) see(texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		b.until(visibleText+".includes(%s)", text)
	}
}

// fill sets fields, given as names and values.
func (b *browser) fill(pairs ...string) {
	b.t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		b.value(`document.querySelector("main [name=" + %s + "]").value = %s`, pair...)
	}
}

// click uses the first link or button with a label, and waits for the next page.
func (b *browser) click(label string) {
	b.t.Helper()
	b.until(`(e => !!e && (window.left = true, setTimeout(() => e.click()), true))(
		[...document.querySelectorAll("a, button")].find(e => !e.hidden && e.textContent == %s))`, label)
	b.until(`!window.left && document.readyState == "complete"`)
}

// apply confirms a dry run.
func (b *browser) apply() {
	b.t.Helper()
	b.click(b.value(`document.getElementById("apply")?.textContent ?? document.body.innerText`))
}

// inspect waits for the texts, and checks that the page fits at both widths and has only the console's own markup.
func (b *browser) inspect(name string, texts ...string) {
	b.t.Helper()
	b.see(texts...)
	if got := b.value(`window.injected ?? document.querySelectorAll("body script, img, [onerror]").length`); got != "0" {
		b.t.Errorf("%s: a client's text became markup: %s", name, got)
	}
	for _, width := range []int64{420, 1200} {
		b.do(chromedp.EmulateViewport(width, 700))
		if got := b.value(`document.documentElement.scrollWidth - innerWidth`); got != "0" {
			b.t.Errorf("%s is %s px too wide for %d px", name, got, width)
		}
		if got := b.value(`[...document.querySelectorAll(".table")].some(t => t.scrollWidth > t.clientWidth)`); got != "false" {
			b.t.Errorf("%s has a table that is too wide for %d px", name, width)
		}
		if dir := os.Getenv("VTOP_SCREENSHOTS"); dir != "" {
			b.save(filepath.Join(dir, fmt.Sprintf("%s-%d", name, width)))
		}
	}
}

func (b *browser) save(path string) {
	for _, scheme := range []string{"dark", "light"} {
		_, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
			Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
		must(b.t, err)
		picture, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
		must(b.t, err)
		must(b.t, os.WriteFile(path+"-"+scheme+".png", picture, 0o644))
	}
}
