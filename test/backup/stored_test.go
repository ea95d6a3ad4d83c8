//go:build cluster

package backup

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

var record = flag.String("record", "", "write a new store to testdata/store-N, for a new version N of the format")

// storedKey encrypts the users of the stores in testdata.
const storedKey = "dGhlIGJhY2t1cCBrZXkgb2YgdGhlIHRlc3RzIDAwMDE=\n"

// describe returns all that the stores in testdata have, as clients see it.
func describe(c *harness.Cluster) string {
	var out strings.Builder
	for _, r := range readAll(c, "orders", 1) {
		fmt.Fprintln(&out, r.Offset, r.Timestamp.UnixMilli(), string(r.Key), string(r.Value))
	}
	ctx, adm := c.T.Context(), kadm.NewClient(client(c))
	fmt.Fprintln(&out, "offset", must(adm.FetchOffsets(ctx, "billing"))["orders"][0].At)
	for _, setting := range must(adm.DescribeTopicConfigs(ctx, "orders"))[0].Configs {
		if setting.Key == "retention.ms" {
			fmt.Fprintln(&out, setting.Key, setting.MaybeValue())
		}
	}
	fmt.Fprintln(&out, "alice", must(adm.DescribeUserSCRAMs(ctx, "alice"))["alice"].CredInfos)
	return out.String()
}

// recordStore writes a store with a tiered and a sealed segment, slices, and a committed, an aborted and an open
// transaction. The expected text comes from the cluster that took the backup.
func recordStore(t *testing.T, dir string) {
	if err := os.Mkdir(dir, 0o755); err != nil { // never replace what a release has written
		t.Fatal(err)
	}
	c := harness.Start(t, harness.Options{Nodes: 1,
		Flags: []string{"--store", dir, "--backup-key-file", privateFile(t, storedKey)}})
	createTopic(c, "orders", 1, tiered("retention.ms=-1")...)
	ctx, cl := t.Context(), client(c, kgo.TransactionalID("shop"))
	adm := kadm.NewClient(client(c))
	must(adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096,
		Password: "a long password"}}))
	must(adm.CommitOffsets(ctx, "billing", kadm.Offsets{"orders": {0: {Topic: "orders", At: 2, LeaderEpoch: -1}}}))
	for i, outcome := range []string{"committed", "aborted", "committed", "open"} {
		must(0, cl.BeginTransaction())
		must(cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Key: fmt.Append(nil, i), Value: []byte(outcome)}).First())
		if i == 1 || i == 2 {
			ctl(c, "seal", "orders/0")
		}
		if i > 1 {
			ctl(c, "backup", "now")
		}
		c.Eventually(limit, "the first segment is tiered", func() error {
			if inStore, _ := segments(c, "orders"); i == 2 && len(inStore) == 0 {
				return errors.New("it is on the disk")
			}
			return nil
		})
		must(0, cl.EndTransaction(ctx, outcome == "committed"))
	}
	must(0, os.WriteFile(dir+".txt", []byte(describe(c)), 0o644))
}

// What a release has written to a store must restore in every later one.
func TestStored_EveryFormatRestores(t *testing.T) {
	t.Parallel()
	if *record != "" {
		recordStore(t, must(filepath.Abs("testdata/store-"+*record)))
	}
	stores := must(filepath.Glob("testdata/store-*.txt"))
	if len(stores) == 0 {
		t.Fatal("testdata has no store")
	}
	for _, expected := range stores {
		dir := t.TempDir()
		must(0, os.CopyFS(dir, os.DirFS(strings.TrimSuffix(expected, ".txt"))))
		c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--backup-key-file", privateFile(t, storedKey)}})
		contains(t, ctl(c, "backup", "verify", "--deep", "--from", dir), ": 0 broken")
		ctl(c, "restore", "--from", dir)
		if got, want := describe(c), string(must(os.ReadFile(expected))); got != want {
			t.Errorf("%s restores as\n%swant\n%s", expected, got, want)
		}
	}
}
