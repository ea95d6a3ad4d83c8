//go:build cluster

package backup

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// SeaweedFS checks the signatures, which the server in the test's process does not.
func TestCommands_WrongKeysAreNamedAndNeverShown(t *testing.T) {
	url, _ := seaweed(t)
	keys := privateFile(t, credentialsText(keySecret+"-wrong"))
	c := harness.Start(t, harness.Options{Nodes: 3,
		Flags: []string{"--store", url, "--store-credentials", keys, "--log-level", "debug"}})
	createTopic(c, "orders", 1)
	produce(c, "orders", "a")
	shown := ""
	for args, code := range map[string]int{"backup now": 1, "store check": 1, "store status": 0, "status": 0} {
		awaitBackups(c, "a failure", func(b adminapi.Backups) bool { return b.Failure != "" })
		text := ctl(c, code, strings.Fields(args)...)
		contains(t, text, "HTTP 403", "s3://backups/vtop/tests")
		shown += text
	}
	must(0, os.WriteFile(keys, []byte(credentialsText(keySecret)), 0o600))
	ctl(c, 0, "store", "check")
	var p adminapi.Point
	c.Nodes[0].CtlJSON(&p, "backup", "now")
	contains(t, ctl(c, 0, "status"), "Last complete backup")
	if at := must(c.Nodes[0].Metric("vtop_backup_last_point_timestamp_seconds")); int64(at) != p.Time.Unix() {
		t.Errorf("the metric is %f, but the point is from %s", at, p.Time)
	}
	for _, n := range c.Nodes {
		shown += n.Log() + string(must(os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", n.PID())))) +
			string(must(os.ReadFile(filepath.Join(n.Dir, "raft", "raft.db"))))
	}
	if strings.Contains(shown, keySecret) {
		t.Error("an output, a log, the process list or Raft's log has the secret")
	}
	contains(t, ctl(c, 1, "backup", "list", "--from", strings.Replace(url, "backups", "typo", 1), "--store-credentials",
		keys),
		"s3://typo/vtop/tests")
}

func TestCommands_NodesWithDifferentStores(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir(), ""}
	c := harness.Start(t, harness.Options{Nodes: 3, NodeFlags: func(i int) []string {
		return []string{"--store",
			dirs[i]}
	}})
	contains(t, ctl(c, 1, "store", "check"), "n1: ok", "all nodes need the same store", "n3: it has no store")
	c.Nodes[2].Stop(limit)
	dirs[2] = t.TempDir()
	c.Nodes[2].Start()
	c.WaitReady()
	createTopic(c, "orders", 1)
	holder, _ := c.PlaceHolder("orders", false)
	produce(c, "orders", "a")
	contains(t, ctl(c, 1, "backup", "now"), "all nodes need the same store")
	if keys := openStore(t, dirs[holder.Index], 0).keys("/segments/"); len(keys) > 0 {
		t.Errorf("%s has uploaded to a store that no point uses: %q", holder.Name, keys)
	}
}

func TestCommands_NodesWithDifferentSettings(t *testing.T) {
	same := []string{"--backup-key-file", privateFile(t, storedKey)}
	flags := [][]string{same, same, {"--backup-keep", "1h", "--backup-key-file", privateFile(t, "A"+storedKey[1:])}}
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: []string{"--store", t.TempDir()},
		NodeFlags: func(i int) []string { return flags[i] }})
	contains(t, ctl(c, 1, "store", "check"), "n2: ok",
		"n3: it differs from node n1 in --backup-keep and --backup-key-file")
}

func TestCommands_EveryNodeNamesAStoreThatHangs(t *testing.T) {
	s3 := faultys3.Start(t)
	s3.Inject(faultys3.Hang)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, s3.URL)})
	contains(t, ctl(c, 1, "store", "check"), "n1: no answer of the store", "n2: no answer of the store",
		"n3: no answer of the store")
}

func TestCommands_VerifyNamesWhatIsDamagedOrMissing(t *testing.T) {
	dir := t.TempDir()
	s, c := openStore(t, dir, 0), harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", dir}})
	createTopic(c, "orders", 1)
	ctl(c, 0, "backup", "now")
	produce(c, "orders", "a")
	ctl(c, 0, "backup", "now")
	key := s.keys(must(c.TopicID("orders")))[0]
	object := must(os.ReadFile(filepath.Join(dir, key)))
	object[len(object)-1]++
	must(0, objstore.PutBytes(t.Context(), s, key, object))
	ctl(c, 0, "backup", "verify")
	contains(t, ctl(c, 3, "backup", "verify", "--deep"), "orders/0, offsets 0 to 0", key, ": 1 broken")
	must(0, s.Delete(t.Context(), key))
	first := s.points()[0]
	must(0, s.Delete(t.Context(), first.String()))
	ctl(c, 0, "backup", "now")
	contains(t, ctl(c, 3, "backup", "verify"), "lacks the point "+first.Name(), "A newer one is intact")
	ctl(c, 0, "backup", "verify", "--deep", "--last")
	awaitBackups(c, "a report of the point", func(b adminapi.Backups) bool {
		return strings.Contains(b.Stuck,
			first.Name())
	})

	ctl(c, 0, "backup", "now")
	must(0, s.Delete(t.Context(), s.lastPoint().Key().String()))
	if text := ctl(c, 3, "backup", "verify", "--last"); !strings.Contains(text, "store claim") ||
		strings.Contains(text, "damaged object") {
		t.Errorf("want only the advice for a missing point in:\n%s", text)
	}
}

var record = flag.String("record", "", "save the store of TestStored_ThisBuild under this name, such as store-2")

// The store has sealed segments, a slice, a purged topic, and a committed, an aborted and an open transaction.
func TestStored_ThisBuild(t *testing.T) {
	dir := t.TempDir()
	c := harness.Start(t, harness.Options{Nodes: 1,
		Flags: []string{"--store", dir, "--backup-key-file", privateFile(t, storedKey)}})
	createTopic(c, "orders", 1, "retention.ms=-1")
	createTopic(c, "purged", 1)
	produce(c, "purged", "a")
	ctl(c, 0, "backup", "now")
	ctl(c, 0, "topic", "delete", "purged")
	contains(t, ctl(c, 0, "backup", "purge", "purged"), "purged 1 object")
	ctl(c, 0, "defaults", "alter", "--config", "retention.bytes=5000000")
	ctl(c, 0, "acl", "dry-run")
	ctl(c, 0, "acl", "add", "--allow-principal", "User:alice", "--operation", "read", "--topic", "orders")
	ctl(c, 0, "acl", "disable")
	ctx, cl, admin := t.Context(), client(c, kgo.TransactionalID("shop")), kadm.NewClient(client(c))
	must(admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096,
		Password: "a long password"}}))
	must(admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}}}}))
	must(admin.CommitOffsets(ctx, "billing",
		kadm.Offsets{"orders": {0: {Topic: "orders", At: 2, LeaderEpoch: -1, Metadata: "note"}}}))
	for i, outcome := range []string{"committed", "aborted", "committed", "open"} {
		must(0, cl.BeginTransaction())
		must(cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: fmt.Append(nil, outcome, "-", i)}).First())
		if outcome != "open" {
			ctl(c, 0, "seal", "orders/0")
			must(0, cl.EndTransaction(ctx, outcome == "committed"))
		}
	}
	createTopic(c, "tiered", 1, tiered("retention.ms=-1")...)
	produce(c, "tiered", "old")
	awaitTier(c, "tiered")
	produce(c, "tiered", "new")
	createTopic(c, "outlived", 1)
	s := openStore(t, dir, 0)
	lostPurge := archive.Purge{Cluster: s.points()[0].Cluster, Topic: must(vtop.ParseUUID(must(c.TopicID("outlived")))),
		Index: 1 << 40}
	must(0, lostPurge.Write(ctx, s))
	produce(c, "outlived", "again")
	from := harness.Start(t, harness.Options{Nodes: 1})
	createTopic(from, "imported", 1)
	produce(from, "imported", "trimmed")
	produce(from, "imported", "copied")
	ctl(from, 0, "topic", "trim", "imported/0", "--before", "1", "--yes")
	createTopic(from, "opened", 1)
	produce(from, "opened", "copied")
	ctl(c, 0, "import", "start", "old", "--from", from.Nodes[0].Kafka, "--topics", "imported,opened", "--wait")
	ctl(c, 0, "import", "finish", "old", "--topics", "opened", "--force", "--yes")
	startQueue(c, "jobs")
	leaveLetterDue(c, "refused")
	createTopic(c, "restored", 1)
	produce(c, "restored", "before")
	ctl(c, 0, "backup", "now")
	ctl(c, 0, "topic", "delete", "restored")
	ctl(c, 0, "restore", "--topic", "restored")
	produce(c, "restored", "after")
	createTopic(c, "deleted", 1)
	produce(c, "deleted", "last")
	ctl(c, 0, "topic", "delete", "deleted")
	awaitBackups(c, "its last point", func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 0 })
	if checkStored(t, s); *record != "" && !t.Failed() {
		must(0, os.Mkdir(filepath.Join(storedDir, *record), 0o755)) // never replace a recorded store
		must(0, os.CopyFS(filepath.Join(storedDir, *record), os.DirFS(dir)))
	}
}
