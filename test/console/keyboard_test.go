//go:build cluster

package console

import (
	"strings"

	"github.com/chromedp/chromedp"

	"github.com/vtop-log/vtop/test/harness"
)

// press types keys whose last one loads another page.
func (b *browser) press(keys string) {
	b.t.Helper()
	b.value(`window.left = true`)
	b.do(chromedp.KeyEvent(keys))
	b.until(`!window.left && document.readyState == "complete"`)
}

// tabTo presses Tab until the link or button with a label has the focus.
func (b *browser) tabTo(label string) {
	b.t.Helper()
	for range 40 {
		if b.do(chromedp.KeyEvent("\t")); b.value(`document.activeElement.textContent`) == label {
			return
		}
	}
	b.t.Fatalf("Tab does not reach %q", label)
}

func keyboardAlone(b *browser, c *harness.Cluster) {
	b.open("/")
	for _, label := range []string{"topics", "Create a topic"} {
		b.tabTo(label)
		b.press("\r")
	}
	b.press("typed\r")
	b.tabTo("Create a topic")
	b.press("\r")
	b.tabTo("Delete the topic")
	b.press("\r")
	b.press("typed\r")
	if got := ctl(b.t, c, "", "topic", "list"); strings.Contains(got, "typed") {
		b.t.Errorf("the topic was not deleted:\n%s", got)
	}
}
