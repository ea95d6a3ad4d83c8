//go:build cluster

package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// wantRecords compares offsets and values. The end of a gap depends on the time, so the offsets after it count from
// there, as in "0:a gap 0:b".
func wantRecords(c *harness.Cluster, topic, want string) {
	c.T.Helper()
	var got []string
	var base, last int64
	for _, r := range readAll(c, topic) {
		if r.Offset-last > 1000 {
			got, base = append(got, "gap"), r.Offset
		}
		got, last = append(got, fmt.Sprintf("%d:%s", r.Offset-base, r.Value)), r.Offset
	}
	if strings.Join(got, " ") != want {
		c.T.Errorf("%s has %q, want %q", topic, got, want)
	}
}

// Every later release must restore the stores that TestStored_ThisBuild has recorded.
func TestStored_EveryVersionIsRestored(t *testing.T) {
	for _, name := range storedStores {
		c := harness.Start(t, harness.Options{Nodes: 1,
			Flags: []string{"--backup-key-file", privateFile(t, storedKey), "--kafka-allow-anonymous",
				"--kafka-sasl-mechanisms", "SCRAM-SHA-256"}})
		dir := filepath.Join(storedDir, name)
		contains(t, ctl(c, 0, "restore", "--from", dir), "1 user, 1 ACL (mode off), 1 quota, 1 cluster default")
		wantRecords(c, "orders", "0:committed-0 4:committed-2")
		if name >= "store-4" {
			wantRecords(c, "imported", "1:copied")
			contains(t, ctl(c, 0, "import", "status"), "not being copied: imported")
		}
		for args, want := range map[string]string{"topic describe orders": "config retention.ms=-1 cluster defaults " +
			"retention.bytes=5000000", "group describe billing -o json": `"offset": 2,`, "quota list": "alice",
			"acl list": "User:alice"} {
			contains(t, ctl(c, 0, strings.Fields(args)...), want)
		}
		must(0, client(c, kgo.SASL(scram.Auth{User: "alice", Pass: "a long password"}.AsSha256Mechanism())).Ping(t.Context()))
		contains(t, ctl(c, 3, "restore", "--from", dir, "--topic", "purged"), "purged")
		if name != "store-1" {
			ctl(c, 0, "restore", "--from", dir, "--topic", "deleted")
			wantRecords(c, "deleted", "0:last")
		}
		if name >= "store-2" {
			wantRecords(c, "tiered", "0:old 1:new")
		}
		if name >= "store-3" {
			wantRecords(c, "outlived", "0:again")
		}
		if name >= "store-6" {
			wantWork(c, "jobs", "b d")
		}
		if name >= "store-7" {
			wantDueLetter(c, "refused")
		}
		if name >= "store-8" {
			produce(c, "opened", "new")
			wantRecords(c, "opened", "0:copied gap 0:new")
		}
		if name >= "store-9" {
			produce(c, "restored", "new")
			wantRecords(c, "restored", "0:before gap 0:after gap 0:new")
			wantCount(c, "restored", 3)
		}
		destroy(c)
	}
}

// sourceOnFaultyS3 leaves a backup of "orders" with three replicas of six objects, and no cluster.
func sourceOnFaultyS3(t *testing.T) *faultys3.Server {
	s3 := faultys3.Start(t)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, s3.URL)})
	createTopic(c, "orders", 1)
	for _, value := range strings.Fields("a b c d e f") {
		produce(c, "orders", value)
		ctl(c, 0, "seal", "orders/0")
	}
	ctl(c, 0, "backup", "now")
	destroy(c)
	return s3
}

const sixRecords = "0:a 1:b 2:c 3:d 4:e 5:f"

func awaitRestore(c *harness.Cluster, what string, done func(adminapi.Restore) bool) {
	c.T.Helper()
	c.Eventually(limit, what, func() error {
		var r adminapi.Restore
		if err := c.Running()[0].Get("/v1/restore", &r); err != nil {
			return err
		}
		return unless(done(r), fmt.Sprintf("%+v", r))
	})
}

// The last object is held back while first the Raft leader dies, and then all nodes do.
func TestRestore_ResumesAfterCrashes(t *testing.T) {
	s3 := sourceOnFaultyS3(t)
	var downloads atomic.Int32
	released, release := context.WithCancel(t.Context())
	s3.Inject(func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		if strings.Contains(r.URL.Path, "/00000000000000000005-") {
			<-released.Done()
		} else if strings.Contains(r.URL.Path, "/00000000000000000002-") {
			downloads.Add(1)
		}
		s3.ServeHTTP(w, r)
	})
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, "")})
	ctl(c, 0, "restore", "--from", s3.URL, "--no-wait")
	awaitRestore(c, "five of six", func(r adminapi.Restore) bool { return r.CopiedBytes == r.Bytes*5/6 })
	contains(t, ctl(c, 0, "status"), "A restore is running")
	contains(t, fmt.Sprint(kcat(c, "", "-L", "-t", "orders", "-X", "allow.auto.create.topics=true")), "with 0 partitions")
	leader := c.RaftLeader()
	leader.Kill()
	c.RaftLeader()
	for _, n := range c.Nodes {
		n.Kill()
	}
	release()
	var shown strings.Builder
	status := c.Nodes[0].CtlCommand("restore", "status", "--wait") // it begins while no node runs
	status.Stdout, status.Stderr = &shown, &shown
	must(0, status.Start())
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	if err := status.Wait(); err != nil || !strings.Contains(shown.String(), "restored 1 topic") {
		t.Fatalf("%v: %s", err, &shown)
	}
	wantRecords(c, "orders", sixRecords)
	if contains(t, ctl(c, 0, "scrub"), "18 ok, 0 bad, 0 unknown"); downloads.Load() != 3 {
		t.Errorf("an object was downloaded %d times, want once by each node", downloads.Load())
	}
}

func TestRestore_FinishesWithoutANodeThatIsDown(t *testing.T) {
	s3 := sourceOnFaultyS3(t)
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, "")})
	arrived, release := hold(t, s3, "GET .*/00000000000000000005-")
	ctl(c, 0, "restore", "--from", s3.URL, "--no-wait")
	arrived()
	absent := c.Nodes[2]
	absent.Kill()
	release()
	ctl(c, 0, "restore", "status", "--wait")
	produce(c, "orders", "g")
	absent.Start()
	absent.WaitReady()
	c.WaitInSync("orders", limit)
	c.LeadAt("orders", 0, absent)
	wantRecords(c, "orders", sixRecords+" gap 0:g")
	c.Eventually(limit, "three equal replicas", func() error {
		out, _, _ := absent.Ctl("scrub")
		return unless(strings.Contains(out, "18 ok, 0 bad, 0 unknown"), out)
	})
}

// One topic has never had a record, and one has lost all of them to a trim. Both continue at their offsets, also after
// a restart.
func TestRestore_EmptyRanges(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, t.TempDir())})
	createTopic(c, "unused", 1)
	createTopic(c, "trimmed", 1)
	produce(c, "trimmed", "a")
	produce(c, "trimmed", "b")
	ctl(c, 0, "seal", "trimmed/0")
	must(0, must(kadm.NewClient(client(c)).DeleteRecords(t.Context(),
		kadm.Offsets{"trimmed": {0: {Topic: "trimmed", At: 2}}})).Error())
	ctl(c, 0, "backup", "now")
	for topic, want := range map[string]string{"unused": "0:x", "trimmed": "2:x"} {
		ctl(c, 0, "restore", "--topic", topic, "--as", topic+"2")
		for _, n := range c.Nodes {
			n.Kill()
			n.Start()
		}
		c.WaitReady()
		produce(c, topic+"2", "x")
		c.WaitInSync(topic+"2", limit)
		wantRecords(c, topic+"2", want)
	}
}

// The transaction is open in the point. It goes on to write to the copy, and commits.
func TestRestore_ALaterCommitDoesNotDecideAnOpenTransaction(t *testing.T) {
	dir := t.TempDir()
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: storeFlags(t, dir)})
	createTopic(c, "orders", 1)
	cl := client(c, kgo.TransactionalID("shop"))
	must(0, cl.BeginTransaction())
	must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("open")}).First())
	ctl(c, 0, "backup", "now")
	ctl(c, 0, "restore", "--topic", "orders", "--as", "copy")
	must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "copy", Value: []byte("new")}).First())
	must(0, cl.EndTransaction(t.Context(), kgo.TryCommit))
	wantRecords(c, "orders", "0:open")
	wantRecords(c, "copy", "2:new")

	other := harness.Start(t, harness.Options{Nodes: 1}) // its first transactional id has the same producer id
	_, _, err := client(other, kgo.TransactionalID("stranger")).ProducerID(t.Context())
	must(0, err)
	contains(t, ctl(other, 3, "restore", "--from", dir, "--topic", "orders"), `the transactional id "stranger"`)
}

// A trim passes the start of an open transaction, and takes the first epochs after the restore out of the epoch table.
func TestRestore_ANewLeaderAbortsNoLaterTransaction(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: storeFlags(t, t.TempDir())})
	createTopic(c, "orders", 1)
	produce(c, "orders", "restored")
	ctl(c, 0, "backup", "now")
	ctl(c, 0, "restore", "--topic", "orders", "--as", "copy")
	cl := client(c, kgo.TransactionalID("shop"), kgo.TransactionTimeout(5*time.Minute))
	write := func(value string) int64 {
		return must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "copy", Value: []byte(value)}).First()).Offset
	}
	newEpoch := func() {
		c.Nodes[0].Stop(limit)
		c.Nodes[0].Start()
		c.Nodes[0].WaitReady()
	}
	must(0, cl.BeginTransaction())
	write("trimmed")
	newEpoch()
	trim := kadm.Offsets{"copy": {0: {Topic: "copy", At: write("kept")}}}
	must(0, must(kadm.NewClient(cl).DeleteRecords(t.Context(), trim)).Error())
	newEpoch()
	write("last")
	must(0, cl.EndTransaction(t.Context(), kgo.TryCommit))
	wantRecords(c, "copy", "2:kept 3:last")
}

// Producers write until Kafka's API has deleted the topic, and the Raft leader dies right then.
func TestUndelete_HasEveryAcknowledgedRecord(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, t.TempDir())})
	createTopic(c, "orders", 4, "segment.ms=300")
	admin := kadm.NewClient(client(c))
	c.Eventually(limit, "a commit", func() error {
		return admin.CommitAllOffsets(t.Context(), "billing",
			kadm.Offsets{"orders": {3: {Topic: "orders", Partition: 3, At: 7}}})
	})
	var acked sync.Map
	var count atomic.Int64
	var producers sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	for partition := range int32(4) {
		cl := client(c, kgo.ProducerLinger(0))
		context.AfterFunc(ctx, cl.Close)
		producers.Go(func() {
			for ctx.Err() == nil {
				r := &kgo.Record{Topic: "orders", Partition: partition, Value: fmt.Append(nil, count.Add(1))}
				if cl.ProduceSync(ctx, r).FirstErr() == nil {
					acked.Store(position(partition, r.Offset), string(r.Value))
				}
			}
		})
	}
	c.Eventually(limit, "records", func() error { return unless(count.Load() > 2000, "too few") })
	leader := c.RaftLeader()
	must(admin.DeleteTopic(t.Context(), "orders"))
	leader.Kill()
	c.Eventually(limit, "the deletion", func() error {
		listed := ctl(c, 0, "topic", "list")
		return unless(!strings.Contains(listed, "orders"), listed)
	})
	awaitBackups(c, "the last point", func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 0 && !b.Running })
	stop()
	producers.Wait()
	contains(t, ctl(c, 0, "topic", "undelete", "orders"), "restored 1 topic", "topic orders is back")
	leader.Start()
	leader.WaitReady()
	for _, r := range readAll(c, "orders") {
		acked.CompareAndDelete(position(r.Partition, r.Offset), string(r.Value))
	}
	for at, value := range acked.Range {
		t.Errorf("the acknowledged record %s at %s is lost", value, at)
	}
	if o, _ := must(kadm.NewClient(client(c)).FetchOffsets(t.Context(), "billing")).Lookup("orders", 3); o.At != 7 {
		t.Errorf("the group is at %+v, want offset 7", o)
	}
	contains(t, ctl(c, 0, "topic", "describe", "orders"), "segment.ms=300")
}

// The transaction is open at the deletion. It commits after the topic is back, or while the topic waits for its last
// point.
func TestUndelete_TearsNoTransaction(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: storeFlags(t, t.TempDir())})
	for _, topic := range []string{"early", "late"} {
		createTopic(c, topic, 1)
		cl := client(c, kgo.TransactionalID(topic))
		must(0, cl.BeginTransaction())
		must(cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("a")}).First())
		ctl(c, 0, "topic", "delete", topic)
		ctl(c, 0, "backup", "now")
		must(kadm.NewClient(cl).DescribeTransactions(t.Context(), topic))
		if topic == "early" {
			ctl(c, 0, "topic", "undelete", topic)
		}
		must(0, cl.EndTransaction(t.Context(), kgo.TryCommit))
		if topic == "late" {
			awaitBackups(c, "the last point", func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 0 })
			ctl(c, 0, "topic", "undelete", topic)
		}
		wantRecords(c, topic, "0:a")
	}
}

func TestDelete_WithoutAStoreAndWithProtection(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	createTopic(c, "orders", 1, "vtop.deletion.protection=true")
	contains(t, ctl(c, 3, "topic", "delete", "orders"), "is protected", "vtop.deletion.protection=false")
	if _, err := kadm.NewClient(client(c)).DeleteTopic(t.Context(), "orders"); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("Kafka's API gives %v", err)
	}
	ctl(c, 0, "topic", "alter", "orders", "--config", "vtop.deletion.protection=false")
	contains(t, ctl(c, 0, "topic", "delete", "orders"), "cannot be undone", "no --store")
	contains(t, ctl(c, 3, "topic", "undelete", "orders"), "no --store")
}

// A deleted topic whose only replica is down makes no point partial, and the operator need not wait for it.
func TestDelete_AnUnavailableTopic(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeFlags(t, t.TempDir())})
	ctl(c, 0, "topic", "create", "broken", "--replicas", "1")
	produce(c, "broken", "a")
	holder, _ := c.Holder("broken", 0)
	holder.Kill()
	c.RaftLeader()
	ctl(c, 0, "topic", "delete", "broken")
	ctl(c, 0, "backup", "now")
	hidden := awaitBackups(c, "the topic",
		func(b adminapi.Backups) bool { return len(b.DeletedTopics) == 1 }).DeletedTopics[0]
	contains(t, ctl(c, 0, "topic", "delete", hidden), "cannot be undone")
	contains(t, ctl(c, 3, "topic", "undelete", "broken"), "no backup has all records")
}

func TestDrill_ProvesABackupOrNamesItsDamage(t *testing.T) {
	dir, scratch, page := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "report.html")
	must(0, os.CopyFS(dir, os.DirFS(filepath.Join(storedDir, "store-1"))))
	c := harness.New(t, harness.Options{Nodes: 1}) // the drill needs no cluster
	t.Setenv("VTOP_STORE", dir)                    // as on a node; the scratch cluster must not write to it
	args := []string{"drill", "restore", "--from", dir, "--dir", scratch, "--html", page}
	s := openStore(t, dir, 0)
	before := s.keys("")
	stdout, stderr, code := c.Nodes[0].Ctl(append(args, "--nodes", "2", "-o", "json")...)
	var report struct {
		Passed          bool
		Segments        int
		GroupOffsets    int   `json:"group_offsets"`
		RecoveryPointMS int64 `json:"recovery_point_ms"`
		RecoveryTimeMS  int64 `json:"recovery_time_ms"`
	}
	if err := json.Unmarshal([]byte(stdout), &report); err != nil || code != 0 || !report.Passed || report.Segments != 4 ||
		report.GroupOffsets != 1 || report.RecoveryPointMS <= 0 || report.RecoveryTimeMS <= 0 {
		t.Errorf("exit code %d, %v:\n%s%s", code, err, stdout, stderr)
	}
	contains(t, string(must(os.ReadFile(page))), "matches its point", "<td>orders</td>", "passwords were not tested")
	if after, left := s.keys(""), must(os.ReadDir(scratch)); len(after) != len(before) || len(left) > 0 {
		t.Errorf("the drill has left %v, and the store has %v", left, after)
	}

	key := s.keys("-slice")[0]
	damaged := must(os.ReadFile(filepath.Join(dir, key)))
	damaged[len(damaged)-1]++
	must(0, os.WriteFile(filepath.Join(dir, key), damaged, 0o600))
	contains(t, ctl(c, 1, args...), "The backup did not restore", key)
	contains(t, string(must(os.ReadFile(page))), "did not restore", key)
}
