package backup

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var retained = faultys3.Refuse(http.StatusForbidden, "RetentionPolicyNotMet")

// awaitSweep waits until a sweep has let the points expire that exist now, and has ended.
func (n node) awaitSweep() {
	n.t.Helper()
	now := n.State().Index()
	expired := n.await("the points expire",
		func(b fsm.Backups) bool { return len(b.Points) > 0 && b.Points[0].Index > now })
	n.await("the next point", func(b fsm.Backups) bool { return b.Last.Index > expired.Last.Index })
}

// The lock ends for all objects of the topic old. Of the topic young, it ends for the slice, but not for all points.
func TestLock_ALockedPointKeepsOnlyItsOwnObjects(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		refusal faultys3.Fault
		stuck   bool
	}{"GCS": {retained, false}, "R2": {faultys3.Refuse(http.StatusConflict, "ObjectLockedByBucketPolicy"), false},
		"a store that gives no reason": {denied, true}} {
		t.Run(name, func(t *testing.T) {
			n, s3, s := startOnFaultyS3(t, often)
			lock := &faultys3.Lock{Refusal: c.refusal}
			s3.Inject(lock.Serve)
			old, young := n.create("old"), n.create("young")
			n.write(old, "a")
			n.write(young, "b")
			n.backUp()
			must(0, n.DeleteTopic(t.Context(), old.Topic))
			n.await("the topic is gone", func(fsm.Backups) bool { _, ok := n.State().Topic(old.Topic); return !ok })
			n.awaitSweep()
			s.awaitKeys("-slice", 2)
			released := time.Now()
			n.backUp()
			locked := archive.KeyOf(n.State().Cluster().ID, n.State().Backups().Last)
			must(0, n.DeleteTopic(t.Context(), young.Topic))
			n.await("the topic is gone", func(fsm.Backups) bool { _, ok := n.State().Topic(young.Topic); return !ok })
			lock.Release(released)
			s.awaitKeys(old.Topic.String(), 0)
			n.awaitSweep()

			if stuck := n.State().Backups().Stuck; (stuck != "") != c.stuck {
				t.Errorf("the status says %q", stuck)
			}
			if v := s.verify(); len(v.Broken) > 0 {
				t.Errorf("the store has %+v", v)
			}
			if locked.At > released.UnixMilli() { // otherwise the point has been deleted
				must(0, n.restore(adminapi.RestoreRequest{Point: locked.Name(), Topics: []string{"young"}, As: "back"}))
				n.wantValues("back", "b")
			}
			s3.Inject(faultys3.None)
			s.awaitKeys(young.Topic.String(), 0)
			n.await("the locked points are gone", func(b fsm.Backups) bool { return b.Stuck == "" && len(b.Expired) == 0 })
		})
	}
}

func TestLock_ASweepReadsNoLockedPointAgain(t *testing.T) {
	n, s3, _ := startOnFaultyS3(t, often)
	lock := &faultys3.Lock{Refusal: retained}
	s3.Inject(lock.Serve)
	n.write(n.create("orders"), "a")
	n.backUp()
	name := archive.KeyOf(n.State().Cluster().ID, n.State().Backups().Last).Name()
	n.awaitSweep()
	var reads atomic.Int32
	s3.Inject(func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, name) {
			reads.Add(1)
		}
		lock.Serve(w, r, s3)
	})
	if n.awaitSweep(); reads.Load() > 0 {
		t.Errorf("the locked point was read %d more times", reads.Load())
	}
}

func TestLock_APurgeSaysWhatStays(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, often)
	s3.Inject(faultys3.On("DELETE ", retained))
	r := n.create("orders")
	n.write(r, "private")
	n.backUp()
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	n.awaitSweep()
	_, err := n.Backups.Purge(t.Context(), "orders")
	contains(t, fmt.Sprint(err), "the store keeps 1 object", "once the lock has ended", "RetentionPolicyNotMet")
	s3.Inject(faultys3.On("DELETE .*/points/", retained))
	s.awaitKeys("-slice", 0)
}

func TestLock_TieredRecordsOfAnExpiredPointAreRefusedEarly(t *testing.T) {
	n, s3, _ := startOnFaultyS3(t, often)
	s3.Inject(faultys3.On("DELETE ", retained))
	r := n.create("old", tiered()...)
	n.sealEach(r, "a")
	n.awaitTiered(r, 1)
	n.backUp()
	name := archive.KeyOf(n.State().Cluster().ID, n.State().Backups().Last).Name()
	n.awaitSweep()
	refused(t, n.restore(adminapi.RestoreRequest{Point: name, Topics: []string{"old"}, As: "copy", DryRun: true}),
		"has expired")
}

func TestLock_AnUnreadableLockedPointKeepsAllObjects(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, often)
	r := n.create("orders")
	n.write(r, "a")
	s3.Inject(faultys3.On("GET .*/purges/$", denied)) // no point and no sweep gets far
	contains(t, n.request()(), "AccessDenied")
	p := &archive.Point{Cluster: n.State().Cluster().ID, Point: fsm.Point{ID: 1, Index: 1, At: 1}}
	must(n.Propose(t.Context(), &fsm.UpdatePoints{Expire: []uint64{p.ID}}))
	s.put(p.Key().String(), withLastByteChanged(must(p.Encode())))
	s3.Inject(faultys3.On("DELETE .*/points/1970", retained))
	n.backUp()
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	n.awaitSweep()
	if n.awaitStuck("can neither be deleted nor be read"); len(s.keys("-slice")) == 0 {
		t.Error("the slice was deleted")
	}
}
