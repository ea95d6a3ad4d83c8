//go:build cluster

package backup

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// faulty is an S3 server in this process. It answers 503 to the requests that the argument of refuse accepts.
type faulty struct {
	store
	server *faultys3.Server
}

func newFaulty(t testing.TB) *faulty {
	server := faultys3.New(t)
	return &faulty{storeAt(t, server.Listen(t)), server}
}

func (f *faulty) refuse(which func(*http.Request) bool) {
	f.server.Inject(func(r *http.Request) faultys3.Fault { return faultys3.Fault{Refused: which(r)} })
}

func (f *faulty) heal() { f.server.Inject(nil) }

// produce writes n records of 10 kB to range 0, and returns them as lines.
func produce(t *testing.T, cl *kgo.Client, topic string, n int) []string {
	t.Helper()
	ctx, cancel := contextOf(t)
	defer cancel()
	var records []*kgo.Record
	for range n {
		records = append(records, &kgo.Record{Topic: topic, Key: []byte(vtop.NewUUID().String()),
			Value: make([]byte, 10_000)})
	}
	if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return lines(records)
}

func lines(records []*kgo.Record) (out []string) {
	for _, r := range records {
		out = append(out, fmt.Sprint(r.Offset, " ", r.Timestamp.UnixMilli(), " ", string(r.Key), " ", len(r.Value)))
	}
	return out
}

func checkRecords(c *harness.Cluster, topic string, want []string) {
	c.T.Helper()
	if got := lines(readAll(c, topic, 1)); !slices.Equal(got, want) {
		c.T.Fatalf("%s has %d records, want %d others:\n%q\n%q", topic, len(got), len(want), got[max(len(got)-3, 0):],
			want[max(len(want)-3, 0):])
	}
}

var plainBatches = kgo.ProducerBatchCompression(kgo.NoCompression())

// A topic is deleted through Kafka's API while a producer writes. Every acknowledged record comes back.
func TestUndelete_HasEveryAcknowledgedRecord(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeAt(t, t.TempDir()).flags()})
	createTopic(c, "orders", 1, "segment.bytes=1048576", "retention.ms=123456789")
	cl := client(c, plainBatches, kgo.RecordRetries(1), kgo.UnknownTopicRetries(0))
	acked, adm := produce(t, cl, "orders", 300), kadm.NewClient(client(c))
	must(adm.CommitOffsets(t.Context(), "billing", kadm.Offsets{"orders": {0: {Topic: "orders", At: 7, LeaderEpoch: -1}}}))
	var wg sync.WaitGroup
	var deleted atomic.Bool
	wg.Go(func() {
		for !deleted.Load() {
			r, err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Key: []byte("late")}).First()
			if err != nil {
				return
			}
			acked = append(acked, lines([]*kgo.Record{r})...)
		}
	})
	time.Sleep(200 * time.Millisecond)
	must(adm.DeleteTopic(t.Context(), "orders"))
	deleted.Store(true)
	cl.Close()
	wg.Wait()
	createTopic(c, "orders", 1)
	contains(t, ctlExit(c, 3, "topic", "undelete", "orders"), "--as")
	ctl(c, "topic", "delete", "orders", "--no-backup")
	ctl(c, "topic", "undelete", "orders")
	got := lines(readAll(c, "orders", 1))
	if len(got) < len(acked) || len(got) > len(acked)+1 || !slices.Equal(got[:len(acked)], acked) {
		t.Fatalf("got %d records, want the %d that were acknowledged, and at most one more", len(got), len(acked))
	}
	if at := must(adm.FetchOffsets(t.Context(), "billing"))["orders"][0].At; at != 7 {
		t.Errorf("the group is at offset %d, want 7", at)
	}
	contains(t, ctl(c, "topic", "describe", "orders", "-o", "json"), "123456789")
	contains(t, ctlExit(c, 3, "topic", "undelete", "never"), "no backup has")
}

// A copy of a topic must not take the first batches of the original's producer for duplicates. It also survives a
// restart and a repair, and can be backed up itself.
func TestRestore_OneTopicUnderAnotherName(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeAt(t, t.TempDir()).flags()})
	createTopic(c, "orders", 1)
	cl := client(c, plainBatches)
	want := produce(t, cl, "orders", 1)
	ctl(c, "backup", "now")
	produce(t, cl, "orders", 5)
	contains(t, ctlExit(c, 3, "restore"), "not empty")
	contains(t, ctl(c, "restore", "--topic", "orders", "--as", "copy", "--dry-run"), "nothing was changed")
	ctl(c, "restore", "--topic", "orders", "--as", "copy")
	want = append(want, produce(t, cl, "copy", 1)...)
	c.Nodes[2].Kill()
	if err := os.RemoveAll(filepath.Join(c.Nodes[2].Dir, "store", "ranges")); err != nil {
		t.Fatal(err)
	}
	c.Nodes[2].Start()
	c.Eventually(limit, "the repaired replica leads", func() error {
		if _, stderr, code := c.Nodes[0].Ctl("lease", "transfer", "copy/0", "--to", "n3"); code != 0 {
			return errors.New(stderr)
		}
		return nil
	})
	ctl(c, "backup", "now")
	ctl(c, "restore", "--topic", "copy", "--as", "second")
	checkRecords(c, "copy", want)
	checkRecords(c, "second", want)
	ctl(c, "scrub")
}

// A node starts, and serves, while the store refuses everything. A topic that is deleted meanwhile waits for its
// backup. Afterwards, and despite failing deletions, nothing that has expired stays in the store.
func TestStore_DownAndFlaky(t *testing.T) {
	t.Parallel()
	s := newFaulty(t)
	s.refuse(func(*http.Request) bool { return true })
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags("--backup-interval", "1s", "--backup-keep", "2s")})
	createTopic(c, "orders", 1, "segment.bytes=1048576")
	createTopic(c, "short", 1, "segment.bytes=1048576", "retention.bytes=1048576")
	cl := client(c, plainBatches)
	checkRecords(c, "orders", produce(t, cl, "orders", 300))
	contains(t, ctlExit(c, 1, "backup", "now"), "503")
	contains(t, ctlExit(c, 1, "store", "check"), "503")
	if status := must(c.Status()); !slices.ContainsFunc(status.Problems,
		func(p adminapi.Problem) bool { return p.Kind == "backup_failing" }) {
		t.Errorf("the status does not name the store: %+v", status.Problems)
	}
	adm := kadm.NewClient(cl)
	adm.SetTimeoutMillis(1000)
	if _, err := adm.DeleteTopic(t.Context(), "orders"); err == nil {
		t.Error("a topic was deleted without its last backup")
	}
	var requests atomic.Int64
	s.refuse(func(*http.Request) bool { return requests.Add(1)%5 == 0 })
	for range 4 {
		produce(t, cl, "short", 150)
		ctl(c, "backup", "now")
	}
	s.heal()
	c.Eventually(limit, "only the live topic is in the store", func() error {
		for _, p := range backups(c).Points {
			if p.Topics != 1 {
				return fmt.Errorf("point %s has %d topics", p.Name, p.Topics)
			}
		}
		return s.leftovers(t)
	})
	ctl(c, "backup", "verify", "--deep", "--store-credentials", s.credentials)
}

// All nodes are killed during uploads, and again in the middle of a restore.
func TestRestore_ResumesAfterCrashes(t *testing.T) {
	t.Parallel()
	s := newFaulty(t)
	crashAt := func(c *harness.Cluster, method string, start func()) {
		var seen atomic.Int64
		s.refuse(func(r *http.Request) bool {
			return r.Method == method && strings.Contains(r.URL.Path, "/segments/") && seen.Add(1) > 4
		})
		start()
		c.Eventually(limit, "a request is refused", func() error {
			if seen.Load() <= 4 {
				return errors.New("not yet")
			}
			return nil
		})
		for _, n := range c.Nodes {
			n.Kill()
		}
		s.heal()
		for _, n := range c.Nodes {
			n.Start()
		}
		c.WaitReady()
	}
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags("--backup-interval", "1s")})
	createTopic(c, "orders", 1, "segment.bytes=1048576")
	var want []string
	crashAt(c, http.MethodPut, func() { want = produce(t, client(c, plainBatches), "orders", 1000) })
	ctl(c, "backup", "now")
	destroy(c)
	c = harness.Start(t, harness.Options{Nodes: 3, Flags: s.flags()})
	crashAt(c, http.MethodGet, func() { ctl(c, "restore", "--no-wait") })
	c.Eventually(limit, "the restore ends", func() error {
		var r adminapi.Restore
		if c.Nodes[0].CtlJSON(&r, "restore", "status"); r.State != adminapi.RestoreDone {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	checkRecords(c, "orders", want)
}

// A damaged or missing object is named, restores nothing, and is uploaded again once it is deleted.
func TestRestore_NamesADamagedObject(t *testing.T) {
	t.Parallel()
	s := storeAt(t, t.TempDir())
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags()})
	createTopic(c, "orders", 1, "segment.bytes=1048576")
	want := produce(t, client(c, plainBatches), "orders", 300)
	ctl(c, "backup", "now")
	keys := must(archive.ListPoints(t.Context(), s, vtop.ClusterID{}))
	p := must(archive.ReadPoint(t.Context(), s, keys[len(keys)-1]))
	key := p.Contents[0].Ranges[0].Objects[1].Key(p.Cluster, vtop.Range{Topic: p.Contents[0].ID})
	data := must(os.ReadFile(filepath.Join(s.url, key)))
	data[len(data)-100]++
	if err := os.WriteFile(filepath.Join(s.url, key), data, 0o600); err != nil {
		t.Fatal(err)
	}
	ctl(c, "backup", "verify")
	contains(t, ctlExit(c, 3, "backup", "verify", "--deep", "--from", s.url), key, p.Key().Name())
	contains(t, ctlExit(c, 1, "restore", "--topic", "orders", "--as", "copy"), key)
	if err := s.Delete(t.Context(), key); err != nil {
		t.Fatal(err)
	}
	contains(t, ctlExit(c, 3, "backup", "verify"), key)
	contains(t, ctlExit(c, 1, "restore", "--topic", "orders", "--as", "copy"), key)
	ctl(c, "backup", "now")
	ctl(c, "restore", "--topic", "orders", "--as", "copy")
	checkRecords(c, "copy", want)
}

// The disk of a cluster is copied, and both run on the same store. Neither deletes anything until an operator decides.
func TestStore_CopiedClusterDeletesNothing(t *testing.T) {
	t.Parallel()
	s := storeAt(t, t.TempDir())
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags()})
	createTopic(c, "orders", 1)
	produce(t, client(c), "orders", 3)
	ctl(c, "backup", "now")
	c.Nodes[0].Stop(limit)
	c.Nodes[0].Move() // a copy that reaches its original refuses to start
	twin := harness.New(t, harness.Options{Nodes: 1, Flags: s.flags()})
	if err := os.CopyFS(twin.Nodes[0].Dir, os.DirFS(c.Nodes[0].Dir)); err != nil {
		t.Fatal(err)
	}
	cluster := must(s.Folders(t.Context()))[0]
	before := must(s.List(t.Context(), cluster))
	for _, each := range []*harness.Cluster{c, twin} {
		each.Nodes[0].Extra = []string{"--backup-interval", "2s", "--backup-keep", "2s"}
		each.Nodes[0].Start()
	}
	for _, each := range []*harness.Cluster{c, twin} {
		each.WaitReady()
		each.Eventually(limit, "several points have expired", func() error {
			if b := backups(each); len(b.Points) < 7 || !strings.Contains(b.Stuck, "store claim") {
				return fmt.Errorf("%d points: %q", len(b.Points), b.Stuck)
			}
			return nil
		})
	}
	after := must(s.List(t.Context(), cluster))
	for _, entry := range before {
		if !slices.Contains(after, entry) {
			t.Errorf("%s was deleted", entry.Key)
		}
	}
	destroy(twin)
	ctl(c, "store", "claim")
	c.Eventually(limit, "the points of both expire", func() error {
		if keys := must(archive.ListPoints(t.Context(), s, vtop.ClusterID{})); len(keys) > 3 {
			return fmt.Errorf("%d points: %q", len(keys), backups(c).Stuck)
		}
		return s.leftovers(t)
	})
}

// One range without a leader does not stop the backups of the others.
func TestBackup_IsPartialWithoutALeader(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: storeAt(t, t.TempDir()).flags()})
	must(kadm.NewClient(client(c)).CreateTopic(t.Context(), 3, 1, nil, "single"))
	createTopic(c, "orders", 1)
	cl := client(c)
	old := produce(t, cl, "orders", 3)
	ctl(c, "backup", "now")
	all := append(slices.Clone(old), produce(t, cl, "orders", 3)...)
	c.Nodes[2].Kill()
	contains(t, ctlExit(c, 1, "backup", "now"), "partial")
	points := backups(c).Points
	ctl(c, "restore", "--topic", "orders", "--as", "complete")
	ctl(c, "restore", "--topic", "orders", "--as", "partial", "--point", points[len(points)-1].Name)
	checkRecords(c, "complete", old)
	checkRecords(c, "partial", all)
}

// Neither API deletes a protected topic, with or without a store, and the topic keeps accepting records.
func TestDelete_ProtectedAndWithoutAStore(t *testing.T) {
	t.Parallel()
	for warning, flags := range map[string][]string{
		"It cannot be undone": nil, "undelete can bring it back": storeAt(t, t.TempDir()).flags(),
	} {
		c := harness.Start(t, harness.Options{Nodes: 1, Flags: flags})
		createTopic(c, "orders", 1, "vtop.deletion.protection=TRUE")
		cl := client(c)
		want := produce(t, cl, "orders", 3)
		must(kadm.NewClient(cl).AlterTopicConfigsState(t.Context(), nil, "orders")) // resets all that Kafka knows
		if _, err := kadm.NewClient(cl).DeleteTopic(t.Context(), "orders"); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("DeleteTopics returned %v, want POLICY_VIOLATION", err)
		}
		contains(t, ctlExit(c, 3, "topic", "delete", "orders"), "vtop.deletion.protection=false")
		contains(t, ctlExit(c, 3, "topic", "delete", "orders", "--no-backup"), "protected")
		checkRecords(c, "orders", want)
		ctl(c, "topic", "alter", "orders", "--config", "vtop.deletion.protection=false")
		contains(t, ctl(c, "topic", "delete", "orders"), warning, "topic orders deleted")
	}
}
