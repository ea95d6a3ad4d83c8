//go:build cluster

package cluster

import (
	"bufio"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/internal/base/registrytest"
	"github.com/vtop-log/vtop/test/harness"
)

func devFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// devBrowser opens the link of a console, and returns a function that reads the records of a topic there.
func devBrowser(t *testing.T, link string) (records func(topic string) string) {
	jar, _ := cookiejar.New(nil) // it never fails
	get := func(url string) string {
		t.Helper()
		resp, err := (&http.Client{Jar: jar, Timeout: devPatience}).Get(url)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return string(page)
	}
	get(link)
	base, _, _ := strings.Cut(link, "/login")
	return func(topic string) string { return get(base + "/record?range=0&offset=0&topic=" + topic) }
}

var devLogin = kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism())

// Without any setting, a user that was created can log in, and clients without a login are served too. The console
// does not take a login that the shell has for another cluster.
func TestDev_LoginsWorkByDefault(t *testing.T) {
	t.Setenv("VTOPCTL_KAFKA_USER", "production")
	t.Setenv("VTOPCTL_KAFKA_PASSWORD", "other")
	d := startEphemeral(t, "--nodes", "1")
	d.ctl("topic", "create", "orders")
	d.ctl("user", "create", "alice", "--password-file", devFile(t, "secret"))
	d.produce("with a login", devLogin)
	d.produce("without one")
	regexpFind(t, `(with a login)`, devBrowser(t, d.Console)("orders"))
}

// The console logs in too, and decodes the record with the registry's schema.
func TestDev_LoginAndRegistryByFlags(t *testing.T) {
	registry, password := registrytest.Start(t), devFile(t, "secret\n")
	registry.Register(registrytest.Schema{
		Text: `{"type":"record","name":"Order","fields":[{"name":"quantity","type":"long"}]}`})
	d := startEphemeral(t, "--kafka-sasl-mechanisms", "SCRAM-SHA-256", "--kafka-user", "alice", "--kafka-password-file",
		password, "--schema-registry", registry.URL)
	d.ctl("topic", "create", "orders")
	records := devBrowser(t, d.Console)
	regexpFind(t, `(user create alice --password-file)`, records("orders"))
	d.ctl("user", "create", "alice", "--password-file", password)
	d.produce("\x00\x00\x00\x00\x01\x22", devLogin)
	regexpFind(t, `(quantity\S+ 17)`, records("orders"))
	d.stop() // the second link is not on standard output
}

// The file of a production node gives its logins to the local cluster, which touches nothing of that node.
func TestDev_ConfigOfAProductionNode(t *testing.T) {
	production, disk := startEphemeral(t, "--nodes", "1"), t.TempDir()
	peer := regexpFind(t, `"peer_addr": "(.*?)"`, production.ctl("node", "list", "-o", "json"))
	config := devFile(t, strings.NewReplacer("DISK", disk, "PEER", peer, "KAFKA", production.Bootstrap, "ADMIN",
		production.Admin).Replace(`
		node-id = "east-2"
		data-dir = "DISK/data"
		journal-dir = "DISK/journal"
		store = "DISK/backups"
		join = ["PEER"]
		bootstrap-expect = 0
		kafka-advertise = "KAFKA"
		peer-advertise = "PEER"
		admin-advertise = "ADMIN"
		tls-cert = "DISK/east-2.crt"
		kafka-listener-settings = ["2:kafka-allow-anonymous=true"]
		kafka-sasl-mechanisms = ["SCRAM-SHA-256"]`))
	d := startEphemeral(t, "--config", config)
	d.ctl("user", "create", "alice", "--password-file", devFile(t, "secret"))
	d.ctl("topic", "create", "orders")
	d.produce("first", devLogin)
	d.ctl("backup", "now")
	regexpFind(t, `(?s)(ignoring .*store.*join.*start vtopd dev with --kafka-user)`, d.messages())
	regexpFind(t, `(start vtopd dev with --kafka-user)`, devBrowser(t, d.Console)("orders"))
	if files, err := os.ReadDir(disk); err != nil || len(files) > 0 {
		t.Errorf("the production node's disk has %v, %v", files, err)
	}
	if out := production.ctl("node", "list") + production.ctl("topic", "list"); strings.Contains(out, "n2") ||
		strings.Contains(out, "orders") {
		t.Errorf("the production cluster has changed:\n%s", out)
	}
}

// With TLS and logins, the suggested commands work as printed, and the console trusts the nodes.
func TestDev_SuggestedCommandsWithTLSAndLogins(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", filepath.Dir(harness.Binary(t, "vtopctl"))+":"+os.Getenv("PATH"))
	shell := func(script string) string {
		t.Helper()
		cmd := exec.Command("bash", "-eo", "pipefail", "-c", script)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	shell("vtopctl cert init; vtopctl cert issue dev --server --host 127.0.0.1; echo secret > password")
	cmd := exec.Command(harness.Binary(t, "vtopd"), strings.Fields(`dev --nodes 1 --port-base 0 --ephemeral
		--exit-with-parent --kafka-tls-cert certs/dev.crt --kafka-tls-key certs/dev.key --kafka-sasl-mechanisms PLAIN
		--kafka-user bob --kafka-password-file password`)...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer stopDev(t, cmd)
	script, link := "", ""
	for lines := bufio.NewScanner(out); link == "" && lines.Scan(); {
		if line := lines.Text(); strings.HasPrefix(line, "  ") && !strings.Contains(line, " drill ") {
			script += line + "\n"
		} else if url, ok := strings.CutPrefix(line, "Open the console: "); ok {
			link = url
		}
	}
	regexpFind(t, `(?m)^numbers/0 +999 .* (1000)$`, shell(script))
	shell(regexpFind(t, `\| (.*)`, strings.Replace(script, "numbers", "words", 1)) + " --value pineapple")
	regexpFind(t, `(pineapple)`, devBrowser(t, link)("words"))
}
