package backup

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var denied = faultys3.Refuse(http.StatusForbidden, "AccessDenied")

func (s store) awaitKeys(part string, want int) {
	s.t.Helper()
	harness.Eventually(s.t, limit, fmt.Sprintf("%d objects with %s", want, part), func() error {
		keys := s.keys(part)
		return unless(len(keys) == want, fmt.Sprint(keys))
	})
}

func (s store) awaitClean() {
	s.t.Helper()
	harness.Eventually(s.t, limit, "a clean store", s.leftovers)
}

func (n node) awaitStuck(reason string) {
	n.t.Helper()
	n.await("a sweep that reports "+reason, func(b fsm.Backups) bool { return strings.Contains(b.Stuck, reason) })
}

// The topic is deleted while the store is down (O6). Keys that vtop has not written stay.
func TestSweep_DeletesADeletedTopic(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, often)
	r := n.create("orders")
	n.write(r, "a")
	n.backUp()
	must(0, objstore.PutBytes(t.Context(), s, s.keys("-slice")[0]+".bak", nil))
	must(0, objstore.PutBytes(t.Context(), s, n.State().Cluster().ID.String()+"/checks/1-0000000000000002", nil))
	s3.Inject(denied)
	contains(t, n.request()(), "AccessDenied")
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	s3.Inject(faultys3.None)
	s.awaitKeys("/segments/", 1)
	s.awaitKeys("/checks/", 0)
	s.awaitKeys(".bak", 1)
}

// Some deletions fail: first those of points, then that of one object (O3).
func TestSweep_FailedDeletionsLeaveEveryPointIntact(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, often)
	s3.Inject(faultys3.On("DELETE .*/points/", denied))
	r := n.create("orders")
	for _, value := range []string{"a", "b", "c"} {
		n.write(r, value)
		n.backUp()
	}
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	deleted := n.State().Index()
	n.await("all points of the topic expire", func(b fsm.Backups) bool { return b.Points[0].Index > deleted })
	n.backUp()
	n.awaitStuck("/points/")
	if v := s.verify(); len(v.Broken) > 0 || v.Objects != 3 {
		t.Errorf("the store has %+v", v)
	}
	target, values := startTarget(t, s, ""), map[string]bool{}
	for i, key := range s.points() { // redpanda#15171
		p, as := must(archive.ReadPoint(t.Context(), s, key)), fmt.Sprint("copy", i)
		if len(p.Contents) == 0 {
			continue
		}
		want := strings.Join([]string{"a", "b", "c"}[:p.Contents[0].Ranges[0].End()], " ")
		must(0, target.restore(adminapi.RestoreRequest{Point: key.Name(), Topics: []string{"orders"}, As: as}))
		target.wantValues(as, want)
		values[want] = true
	}
	if !values["a"] || !values["a b c"] {
		t.Errorf("the points have only %v", values)
	}
	s3.Inject(faultys3.On("DELETE .*"+s.keys("-slice")[0], denied))
	n.awaitStuck("-slice")
	s.awaitKeys("-slice", 1)
	s3.Inject(faultys3.None)
	s.awaitClean()
	n.await("the problem ends", func(b fsm.Backups) bool { return b.Stuck == "" && len(b.Expired) == 0 })
}

// Otherwise a full store would stay full. Sealed segments stay, because the next attempt can use them.
func TestSweep_RunsWhileNoPointCanBeWritten(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, often)
	s3.Inject(faultys3.On("PUT .*/points/", denied))
	r := n.create("orders")
	n.write(r, "a")
	contains(t, n.request()(), "AccessDenied")
	must(0, n.AlterTopicConfig(t.Context(), r.Topic, map[string]string{"segment.ms": "1"}, nil))
	n.awaitRange(r, "a seal", func(rg *fsm.Range) bool { return rg.CatalogueEnd == 1 })
	n.request()()
	s.awaitKeys("-slice", 0)
	uploaded := s.keys("/segments/")
	s3.Inject(faultys3.None)
	if n.backUp(); len(uploaded) != 1 || !slices.Equal(uploaded, s.keys("/segments/")) {
		t.Errorf("the segments were %q, and are %q", uploaded, s.keys("/segments/"))
	}
}

func TestSweep_DeletesNothingWhileAKeptPointIsMissing(t *testing.T) {
	t.Parallel()
	s3 := faultys3.Start(t)
	s := openStore(t, s3.HealthyURL, 0)
	s3.Inject(faultys3.On("GET .*/checks/$", denied)) // a sweep that fails is repeated after every point
	n := startNodeWith(t, archive.Settings{Store: openStore(t, s3.URL, 0), Interval: often, Keep: time.Hour})
	r := n.create("orders")
	n.write(r, "a")
	n.backUp()
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	n.backUp()
	points := s.points()
	n.backUp()
	for _, key := range points {
		must(0, s.Delete(t.Context(), key.String()))
	}
	n.awaitStuck("store claim")
	s.awaitKeys("-slice", 1)
	if forgotten := must(n.Backups.Claim(t.Context())).Forgotten; forgotten != len(points) {
		t.Fatalf("forgot %d of %d points", forgotten, len(points))
	}
	s.awaitKeys("-slice", 0)
}

// A copy of the cluster has run for weeks.
func TestClaim_MorePointsThanTheMetadataLists(t *testing.T) {
	n, _, s := startOnFaultyS3(t, often)
	for id := range uint64(limits.Points + 1) {
		p := &archive.Point{Cluster: n.State().Cluster().ID, Point: fsm.Point{ID: id + 1, Index: 1, At: 1}}
		must(0, objstore.PutBytes(t.Context(), s, p.Key().String(), must(p.Encode())))
	}
	n.awaitStuck("Stop any copy")
	if c := must(n.Backups.Claim(t.Context())); c.Claimed != limits.Points+1 || c.Ends == nil {
		t.Fatalf("the claim is %+v", c)
	}
	s.awaitKeys("/points/1970", 0)
}

func TestPurge_RemovesOnlyDeletedTopicsOfTheName(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, rarely)
	old := n.create("orders")
	n.write(old, "private")
	n.backUp()
	_, err := n.Backups.Purge(t.Context(), "orders")
	contains(t, fmt.Sprint(err), "exists; delete it first")
	must(0, n.DeleteTopic(t.Context(), old.Topic))
	n.write(n.create("orders"), "new")
	n.backUp()

	s3.Inject(faultys3.On("DELETE ", denied))
	_, err = n.Backups.Purge(t.Context(), "orders")
	contains(t, fmt.Sprint(err), "purge again")
	s3.Inject(faultys3.None)
	deleted := must(n.Backups.Purge(t.Context(), "orders"))
	if v, left := s.verify(), s.keys("/segments/"); deleted.Objects != 1 || len(left) != 1 || len(v.Broken) > 0 {
		t.Errorf("deleted %+v and left %q: %+v", deleted, left, v)
	}
	s.wantValues("orders", "new")
}

func TestPurge_ATopicThatOnlyAFailedAttemptHas(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, rarely)
	s3.Inject(faultys3.On("PUT .*/points/", denied))
	r := n.create("orders")
	n.write(r, "private")
	contains(t, n.request()(), "AccessDenied")
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	n.request()()
	if deleted := must(n.Backups.Purge(t.Context(), "orders")); deleted.Objects == 0 ||
		len(s.keys("/segments/")) > 0 {
		t.Errorf("deleted %+v, and left %q", deleted, s.keys("/segments/"))
	}
}
