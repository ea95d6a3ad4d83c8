//go:build cluster

package backup

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/test/harness"
)

// filesIn returns the contents of all files in and below a directory, by path.
func filesIn(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	if err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[path] = string(must(os.ReadFile(path)))
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

// The backup has a trimmed segment, a tail, an empty range, an open transaction, a compacted topic and a group.
func TestDrillRestore_PassesAndNamesADamagedObject(t *testing.T) {
	dir, scratch, page := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "report.html")
	key := privateFile(t, storedKey)
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", dir, "--backup-key-file", key}})
	addAlice(c, "orders")
	createTopic(c, "orders", 2)
	createTopic(c, "prices", 1, "cleanup.policy=compact")
	write := func(cl *kgo.Client, topic string) {
		must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("precious")}).First())
	}
	writer, open := client(c), client(c, kgo.TransactionalID("open"))
	write(writer, "orders")
	write(writer, "orders")
	ctl(c, "seal", "orders/0")
	ctl(c, "topic", "trim", "orders/0", "--before", "1", "--yes")
	write(writer, "orders")
	write(writer, "prices")
	write(writer, "prices")
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 2, -1)
	if err := errors.Join(kadm.NewClient(writer).CommitAllOffsets(t.Context(), "billing", offsets),
		open.BeginTransaction()); err != nil {
		t.Fatal(err)
	}
	write(open, "orders")
	ctl(c, "backup", "now")

	var report struct {
		Age    int64 `json:"recovery_point_ms"`
		Time   int64 `json:"recovery_time_ms"`
		Checks []drill.Check
	}
	text := ctl(c, "drill", "restore", "--dir", scratch, "--html", page, "--backup-key-file", key, "-o", "json")
	if err := json.NewDecoder(strings.NewReader(text)).Decode(&report); err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	if len(report.Checks) != 4 || report.Age <= 0 || report.Time <= 0 || report.Checks[0].Looked < 3 ||
		report.Checks[1].Looked != 3 || report.Checks[2].Looked != 1 || report.Checks[3].Looked != 4 {
		t.Errorf("want both times, and 3 or more segments, 3 ranges, 1 offset and 4 entries: %s", text)
	}
	contains(t, string(must(os.ReadFile(page))), "2 topics restored, nothing differs", "recovery time")
	contains(t, ctlExit(c, 1, "drill", "restore", "--dir", scratch, "--backup-key-file",
		privateFile(t, base64.StdEncoding.EncodeToString(make([]byte, 32)))), "FAILED", "key")
	contains(t, ctlExit(c, 2, "drill", "restore", "--duration", "1m"), "--duration does not apply")
	contains(t, ctlExit(c, 2, "drill", "restore", "--dir", scratch, "--vtopd", "/bin/false"), "exit status 1")

	// The rest needs no cluster. A node's settings in the environment must not make the scratch node write backups.
	node := c.Nodes[0]
	node.Kill()
	t.Setenv("VTOP_STORE", dir)
	run := func(want int) string {
		before := filesIn(t, dir)
		stdout, stderr, code := node.Ctl("drill", "restore", "--from", dir, "--dir", scratch)
		if t.Log(stdout, stderr); code != want {
			t.Fatalf("got exit code %d, want %d", code, want)
		}
		if left := must(os.ReadDir(scratch)); len(left) > 0 || !maps.Equal(before, filesIn(t, dir)) {
			t.Errorf("the drill changed the store, or left %v", left)
		}
		return stdout
	}
	contains(t, run(0), "R3      passed   1 offsets", "R4      passed   3 entries", "the users were not restored")
	var path string
	for p, content := range filesIn(t, dir) {
		if strings.Contains(p, "/00000000000000000000-") && strings.Contains(content, "precious") {
			path, text = p, content
		}
	}
	if err := os.WriteFile(path, []byte(strings.Replace(text, "precious", "previous", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	contains(t, run(1), "FAILED", "recovery time ?", filepath.Base(path))
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	contains(t, run(1), "FAILED", "not found", filepath.Base(path))
}

// A drill leaves no backup of its own topic, and is not held up by a store that is down.
func TestDrill_DeletesItsTopicWithoutABackup(t *testing.T) {
	t.Parallel()
	s := newFaulty(t)
	s.refuse(func(*http.Request) bool { return true })
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: s.flags()})
	report, _, _ := c.Nodes[0].Ctl("drill", "leader-transfer", "--duration", "1s") // may end before a fault
	contains(t, report, "(created by the drill, deleted)")
	if topics := ctl(c, "topic", "list"); strings.Contains(topics, "vtop-drill") {
		t.Errorf("the drill's topic waits for a backup:\n%s", topics)
	}
}
