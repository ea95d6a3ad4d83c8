//go:build cluster

package cluster

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

const erasedMark = "a record that must not stay"

// filesWithMark returns the files below some directories that contain erasedMark.
func filesWithMark(dirs ...string) (found []string) {
	for _, dir := range dirs {
		_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { // files may vanish meanwhile
			if data, _ := os.ReadFile(path); bytes.Contains(data, []byte(erasedMark)) {
				found = append(found, path)
			}
			return nil
		})
	}
	return found
}

// journalMark writes erasedMark to a topic until a file of the write journal has it.
func journalMark(t *testing.T, c *harness.Cluster, topic string, dirs []string) {
	client, err := kgo.NewClient(append(harness.ClientOptions(c.Bootstrap()), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	c.Eventually(time.Minute, "a record in the write journal", func() error {
		err := client.ProduceSync(t.Context(), kgo.StringRecord(erasedMark)).FirstErr()
		found := filesWithMark(dirs...)
		if err != nil || !slices.ContainsFunc(found, func(name string) bool { return strings.HasSuffix(name, ".writes") }) {
			return fmt.Errorf("only %q have it: %v", found, err)
		}
		return nil
	})
}

// TestErase_WithinTheStatedTime in package storage checks how long that takes.
func TestWriteJournal_KeepsNoRecordsOfADeletedTopic(t *testing.T) {
	for _, then := range []string{"idle", "busy", "stop", "crash"} {
		t.Run(then, func(t *testing.T) {
			t.Parallel()
			var flags, dirs []string
			if then == "busy" || then == "stop" {
				dirs = []string{t.TempDir()}
				flags = []string{"--journal-dir", dirs[0]}
			}
			c := harness.Start(t, harness.Options{Nodes: 1, Flags: flags})
			n := c.Nodes[0]
			dirs = append(dirs, n.Dir)
			createTopic(t, c, "secret", 1, 1)
			createTopic(t, c, "other", 1, 1)
			createTopic(t, c, "ledger", 1, 1)
			ledger := harness.StartLedger(t, c.Bootstrap(), "ledger",
				harness.LedgerOptions{Ranges: 1, InFlight: 8, PerSecond: 200})
			ledger.WaitMore(500, time.Minute)
			journalMark(t, c, "secret", dirs)
			written := ledger.Stop(time.Minute)
			c.MustCtl("topic", "delete", "secret", "--yes")
			switch then {
			case "stop":
				if code := n.Stop(time.Minute); code != 0 || len(filesWithMark(dirs[0])) > 0 {
					t.Errorf("the node ended with %d, and %q have the record", code, filesWithMark(dirs[0]))
				}
				n.Start()
			case "crash":
				n.Kill()
				n.Start()
			}
			c.WaitReady()
			c.Eventually(5*time.Minute, "no file has the record", func() error {
				if time.Sleep(2 * time.Second); then == "busy" {
					produceMarked(t, c, "other", "later", 1)
				}
				if found := filesWithMark(dirs...); len(found) > 0 {
					return fmt.Errorf("%q have it", found)
				}
				return nil
			})
			c.VerifyLedger("ledger", written)
		})
	}
}
