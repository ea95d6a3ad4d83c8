//go:build cluster

package console

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// The script reads one link and closes the pipe, so the console can't print the next one.
func TestConsole_ServesAScriptWhileTheClusterIsDown(t *testing.T) {
	cmd := exec.Command(harness.Binary(t, "vtopctl"), "console", "-o", "json", "--listen", "127.0.0.1:0",
		"--endpoint", transporttest.FreeAddr(t))
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	defer func() {
		must(t, cmd.Process.Signal(syscall.SIGINT))
		must(t, cmd.Wait())
	}()
	var link struct{ URL string }
	must(t, json.NewDecoder(out).Decode(&link))
	must(t, out.Close())
	jar, err := cookiejar.New(nil)
	must(t, err)
	resp, err := (&http.Client{Jar: jar}).Get(link.URL)
	must(t, err)
	defer resp.Body.Close()
	if page, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(page), "is vtopd running there?") {
		t.Errorf("got %s and %v: %s", resp.Status, err, page)
	}
}
