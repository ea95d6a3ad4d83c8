//go:build cluster

package console

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

// The README's first steps: vtopd dev prints the link, and a drill runs from the browser.
func TestConsole_DevRunsADrill(t *testing.T) {
	browserPath(t)
	const base = "31092" // above the ports of the harness, and below those that the kernel gives out
	b := newBrowser(t, start(t, exec.Command(harness.Binary(t, "vtopd"), "dev", "--data-dir", t.TempDir(),
		"--port-base", base)))
	b.open("/change/drill?kind=leader-kill&duration=10m&interval=3s")
	b.click("Show a dry run")
	b.fill("confirm", "leader-kill")
	b.inspect("drill-plan", "vtopctl drill leader-kill --duration 10m0s", "--endpoint=127.0.0.1:")
	b.apply()
	b.until(`document.querySelectorAll("[data-holder]").length > 3`)
	if os.Getenv("VTOP_SCREENSHOTS") != "" {
		time.Sleep(50 * time.Second) // to fill the charts
	}
	b.inspect("drill", "acknowledged")
	b.click("Stop the drill")
	b.apply()
	b.inspect("drill-done", "nothing lost")
	b.click("Open the report")
	b.see("nothing lost", "Leader of each range")
}
