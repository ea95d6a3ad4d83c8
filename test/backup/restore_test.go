package backup

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// startTarget starts an empty node without a store of its own. Every URL means s to it.
func startTarget(t testing.TB, s objstore.Store, key string) node {
	settings := archive.Settings{Open: func(string) (objstore.Store, error) { return s, nil }}
	if key != "" {
		settings.Key = must(archive.ReadKey(privateFile(t, key)))
	}
	return startNodeWith(t, settings)
}

// restore returns the refusal of a restore, or the failure with which it ends.
func (n node) restore(req adminapi.RestoreRequest) error {
	if n.Backups.Store == nil {
		req.From = "/source"
	}
	_, err := n.Restores.Begin(n.t.Context(), req)
	return cmp.Or(err, n.awaitRestore())
}

func (n node) awaitRestore() error {
	n.await("the end of the restore", func(fsm.Backups) bool { return !n.State().Restore().Running() })
	if job := n.State().Restore(); job != nil && job.Failure != "" {
		return errors.New(job.Failure)
	}
	return nil
}

func (n node) rangeOf(topic string) vtop.Range {
	t, ok := n.State().TopicByName(topic)
	if !ok {
		n.t.Fatalf("topic %s does not exist", topic)
	}
	return vtop.Range{Topic: t.ID}
}

// wantValues compares all records of a topic's only range, from its log start.
func (n node) wantValues(topic, want string) {
	n.t.Helper()
	r, got := n.rangeOf(topic), []string{}
	var end vtop.EpochOffset
	harness.Eventually(n.t, limit, "a leader", func() (err error) {
		end, err = n.Engine().EndOffset(r, vtop.AnyEpoch)
		return err
	})
	log := n.Backups.Disk.Get(r)
	for at := log.Start(); at < end.Offset; {
		batches, next, _, err := log.ReadPeer(at, 1<<20, end.Offset, nil)
		must(0, err)
		for b := range batch.All(batches) {
			must(0, b.Records(1<<20, func(rec batch.Record) error {
				if !b.IsControl() && rec.Offset >= at {
					got = append(got, string(rec.Value))
				}
				return nil
			}))
		}
		at = next
	}
	if strings.Join(got, " ") != want {
		n.t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

// wantNoReplicas waits until the disk has nothing of a restore.
func (n node) wantNoReplicas() {
	harness.Eventually(n.t, limit, "an empty disk", func() error {
		var left []string
		for _, dir := range []string{layout.RangesDir, layout.StagingDir, layout.AsideDir} {
			left = append(left, must(filepath.Glob(filepath.Join(n.dir, "*", dir, "*")))...)
		}
		return unless(len(left) == 0 && n.State().TopicCount() == 0, fmt.Sprint("it has ", left))
	})
}

func refused(t testing.TB, err error, parts ...string) {
	t.Helper()
	contains(t, fmt.Sprint(err), parts...)
}

func TestRestore_ToEachPointInTime(t *testing.T) {
	source, _, s := startOnFaultyS3(t, rarely)
	r := source.create("orders", "segment.ms=1")
	source.write(r, "a", "b", "c")
	source.backUp()
	before := time.UnixMilli(source.State().Backups().Last.At)
	source.write(r, "d")
	must(source.Engine().DeleteRecords(t.Context(), r, 1))
	source.backUp()

	target := startTarget(t, s, "")
	refused(t, target.restore(adminapi.RestoreRequest{At: before.Add(-time.Hour)}), "is before the first complete point")
	must(0, target.restore(adminapi.RestoreRequest{DryRun: true}))
	target.wantNoReplicas()
	must(0, target.restore(adminapi.RestoreRequest{}))
	target.wantValues("orders", "b c d")
	refused(t, target.restore(adminapi.RestoreRequest{}), "not empty", `"orders"`)
	one := adminapi.RestoreRequest{At: before, Topics: []string{"orders"}}
	refused(t, target.restore(one), "already exists", "--as")
	one.As = audit.Topic
	refused(t, target.restore(one), "the audit trail")
	one.As = "before"
	must(target.Propose(t.Context(), &fsm.AlterDefaults{Set: map[string]string{"retention.bytes": "5000000"}}))
	dry := one
	dry.From, dry.DryRun = "/source", true
	contains(t, fmt.Sprint(must(target.Restores.Begin(t.Context(), dry)).Notes),
		"retention.bytes=5000000, but were none")
	dry.As = "_schemas"
	contains(t, fmt.Sprint(must(target.Restores.Begin(t.Context(), dry)).Notes), "gives out such ids again")
	must(0, target.restore(one))
	target.write(target.rangeOf("before"), "x")
	target.wantValues("before", "a b c x")
	target.wantValues("orders", "b c d")
}

// A restore that cannot be complete creates nothing, and leaves the cluster ready for another point.
func TestRestore_NamesAMissingOrDamagedObject(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openStore(t, dir, 0)
	source := startNode(t, s, rarely)
	r := source.create("orders")
	source.write(source.create("intact"), "i")
	source.write(r, "a")
	source.backUp()
	good := s.lastPoint().Key().Name()
	source.write(r, "b")
	source.backUp()
	key := s.lastKey("orders")
	stored := must(os.ReadFile(filepath.Join(dir, key)))

	target := startTarget(t, s, "")
	for _, at := range []int{20, len(stored) - 3} { // in the manifest, and in the records
		damaged := []byte(string(stored))
		damaged[at]++
		must(0, os.WriteFile(filepath.Join(dir, key), damaged, 0o600))
		refused(t, target.restore(adminapi.RestoreRequest{}), "orders/0", key, "damaged", "backup verify")
		target.wantNoReplicas()
	}
	must(0, os.Remove(filepath.Join(dir, key)))
	refused(t, target.restore(adminapi.RestoreRequest{DryRun: true}), "offsets 1 to 1 of orders/0", key, "not found")
	must(0, target.restore(adminapi.RestoreRequest{Point: good}))
	target.wantValues("orders", "a")
	target.wantValues("intact", "i")
}

func TestRestore_NeedsTheKeyOfThePasswords(t *testing.T) {
	t.Parallel()
	s := openStore(t, filepath.Join(storedDir, "store-1"), 0)
	refused(t, startTarget(t, s, "").restore(adminapi.RestoreRequest{}), "has no --backup-key-file")
	target := startTarget(t, s, "A"+storedKey[1:])
	refused(t, target.restore(adminapi.RestoreRequest{}), "another key", "--without-passwords")
	plan := must(target.Restores.Begin(t.Context(), adminapi.RestoreRequest{From: "/source",
		WithoutPasswords: true}))
	must(0, target.awaitRestore())
	_, exists := target.State().Access().User("alice")
	if contains(t, fmt.Sprint(plan.Notes), "create them again: alice"); exists ||
		target.State().Access().ACLs().Len() != 1 {
		t.Errorf("alice exists: %t; %d ACLs", exists, target.State().Access().ACLs().Len())
	}
}

func TestRestore_WaitsForTheStoreUntilItIsCancelled(t *testing.T) {
	source, s3, _ := startOnFaultyS3(t, rarely)
	stuck := source.create("stuck")
	source.write(stuck, "s")
	source.write(source.create("quick"), "q")
	source.backUp()
	target := startTarget(t, openStore(t, s3.URL, limit), "")
	begin := func() *adminapi.RestorePlan {
		s3.Inject(faultys3.On("GET .*"+stuck.Topic.String()+"/", faultys3.Refuse(http.StatusForbidden, "AccessDenied")))
		plan := must(target.Restores.Begin(t.Context(), adminapi.RestoreRequest{From: "/source"}))
		target.await("a report", func(fsm.Backups) bool {
			job := target.State().Restore()
			return strings.Contains(job.Waiting, "AccessDenied") && job.Copied > 0
		})
		return plan
	}
	if first, again := begin(), begin(); first.ID != again.ID {
		t.Errorf("the repeated request has begun the restore %s after %s", again.ID, first.ID)
	}
	_, err := target.CreateTopic(t.Context(), "quick", 1, 1, nil)
	refused(t, err, "is being restored")
	must(0, target.Restores.Cancel(t.Context()))
	target.wantNoReplicas()

	begin()
	s3.Inject(faultys3.None)
	must(0, target.awaitRestore())
	target.wantValues("stuck", "s")
	target.wantValues("quick", "q")
}

// A producer numbers the batches for the copy from 0, like those that the copy has from the original.
func TestRestore_TakesNoNewBatchForADuplicate(t *testing.T) {
	n, _, _ := startOnFaultyS3(t, rarely)
	id := must(n.ProducerID(t.Context()))
	first := func(r vtop.Range, value string) {
		n.append(r, batch.Spec{Producer: &batch.Producer{ID: id}, Records: []batch.Record{{Value: []byte(value)}}})
	}
	first(n.create("orders"), "old")
	n.backUp()
	must(0, n.restore(adminapi.RestoreRequest{Topics: []string{"orders"}, As: "copy"}))
	first(n.rangeOf("copy"), "new")
	first(n.rangeOf("copy"), "new") // a retry
	n.wantValues("copy", "old new")
}

// The target has handed out producer ids, and has more of them at hand, before it knows those of the source.
func TestRestore_AllocatesNoProducerIDOfTheSource(t *testing.T) {
	t.Parallel()
	s := openStore(t, filepath.Join(storedDir, "store-1"), 0)
	target := startTarget(t, s, storedKey)
	must(target.ProducerID(t.Context()))
	must(0, target.restore(adminapi.RestoreRequest{}))
	if id, used := must(target.ProducerID(t.Context())), s.lastPoint().NextProducerID; id < used+1_000_000 {
		t.Errorf("got the producer id %d; the source had reached %d at its point", id, used)
	}
}
