package backup

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// One object that is left proves that this is the cluster's store.
func TestClaim_WithoutPointsKeepsTheTier(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, often)
	r := n.create("old", tiered()...)
	n.sealEach(r, "a", "b")
	n.awaitTiered(r, 2)
	first := n.tierKey(r, 0)
	object := s.bytes(first)
	s3.Inject(faultys3.On("PUT .*/points/", denied))
	contains(t, n.request()(), "AccessDenied")
	for _, key := range append(s.keys("/points/"), first) {
		must(0, s.Delete(t.Context(), key))
	}
	s3.Inject(faultys3.None)
	contains(t, n.request()(), "none of this cluster's points")
	must(n.Backups.Claim(t.Context()))
	s.put(first, object)
	n.sealEach(r, "c")
	n.awaitTiered(r, 3)
	s.awaitClean()
	n.wantFetched("old", "a b c")
}

// The purge has found no restore, and its write is slow. The restore borrows, and cannot copy.
func TestPurge_SparesARestoreThatBeginsMeanwhile(t *testing.T) {
	t.Parallel()
	s3 := faultys3.Start(t)
	s := openStore(t, s3.HealthyURL, 0)
	n := startNodeWith(t, archive.Settings{Store: openStore(t, s3.URL, limit), URL: s3.URL, Interval: often,
		Keep: time.Hour})
	r := n.create("old", tiered()...)
	n.sealEach(r, "a", "b")
	n.awaitTiered(r, 2)
	n.remove(r)
	service := n.Backups
	must(service.Claim(t.Context())) // a young process refuses any purge

	arrived, release := hold(t, s3, "PUT .*/purges/")
	var purge sync.WaitGroup
	var err error
	purge.Go(func() { _, err = service.Purge(t.Context(), "old") })
	arrived()
	s3.Inject(faultys3.On("PUT .*/segments/", denied))
	must(n.undelete(adminapi.UndeleteRequest{Topic: "old"}))
	release()
	purge.Wait()
	contains(t, fmt.Sprint(err), "a restore has begun meanwhile")
	s3.Inject(faultys3.None)
	n.awaitTiered(n.rangeOf("old"), 2)
	n.wantFetched("old", "a b")
	if must(service.Purge(t.Context(), "old")); len(s.keys(r.Topic.String()+"/")) > 0 {
		t.Errorf("a second purge has left %q", s.keys(r.Topic.String()+"/"))
	}
}

// The restore has read its point before the purge, and downloads the local part while sweeps run.
func TestSweep_SparesTheTierOfARunningRestore(t *testing.T) {
	t.Parallel()
	s3 := faultys3.Start(t)
	s := openStore(t, s3.HealthyURL, 0)
	n := startNodeWith(t, archive.Settings{Store: openStore(t, s3.URL, limit), URL: s3.URL, Interval: often,
		Keep: 20 * time.Second})
	r := n.create("old", tiered()...)
	n.sealEach(r, "a", "b")
	n.awaitTiered(r, 2)
	n.write(r, "c")
	n.remove(r)
	b := n.State().Backups()
	final := b.Points[slices.IndexFunc(b.Points, func(p fsm.Point) bool { return p.ID == b.Final[0] })]
	p := must(archive.ReadPoint(t.Context(), s, archive.KeyOf(n.State().Cluster().ID, final)))
	slice := p.TopicsByID()[r.Topic].Ranges[0].Objects[0].Key(p.Cluster, r)
	object := s.bytes(slice)
	arrived, release := hold(t, s3, "GET .*-slice")
	must(n.Restores.Undelete(t.Context(), adminapi.UndeleteRequest{Topic: "old"}))
	arrived()
	s3.Inject(faultys3.None)
	must(0, archive.Purge{Cluster: n.State().Cluster().ID, Topic: r.Topic, Index: n.State().Index()}.Write(t.Context(), s))
	s.awaitKeys(slice, 0)
	n.backUp() // the sweep has ended before it
	if left := s.keys(r.Topic.String() + "/"); len(left) != 2 {
		t.Fatalf("the store has %q, want the two tiered segments", left)
	}
	s3.Inject(faultys3.On("DELETE ", denied))
	n.backUp()
	s.put(slice, object) // as if its download had begun
	release()
	must(0, n.awaitRestore())
	n.wantFetched("old", "a b c")
}

// A history that is lost has purged the topic, at an index that this cluster has yet to reach.
func TestPurge_OfAnotherHistoryLeavesNewPointsAlone(t *testing.T) {
	n, _, s := startOnFaultyS3(t, rarely)
	r := n.create("orders")
	n.write(r, "a")
	n.backUp()
	earlier, cluster := s.lastPoint().Key(), n.State().Cluster().ID
	claimed := &archive.Point{Cluster: cluster, Point: fsm.Point{ID: 2, Index: 1 << 40, At: 1},
		Contents: []archive.Topic{{ID: r.Topic, Name: "orders"}}}
	s.put(claimed.Key().String(), must(claimed.Encode()))
	must(0, archive.Purge{Cluster: cluster, Topic: r.Topic, Index: claimed.Index}.Write(t.Context(), s))
	must(0, s.Delete(t.Context(), s.keys("-slice")[0]))
	must(n.Backups.Claim(t.Context()))
	n.backUp()
	must(0, n.restore(adminapi.RestoreRequest{Topics: []string{"orders"}, As: "copy"}))
	n.wantValues("copy", "a")
	s.wantNoTopic(earlier, r.Topic)

	n.remove(r)
	final := n.State().Backups().Last
	must(n.Backups.Purge(t.Context(), "orders"))
	s.wantNoTopic(archive.KeyOf(cluster, final), r.Topic)
}

func (s store) wantNoTopic(key archive.PointKey, id vtop.TopicID) {
	s.t.Helper()
	for _, topic := range must(archive.ReadPoint(s.t.Context(), s, key)).Contents {
		if topic.ID == id {
			s.t.Errorf("the point %s has the purged topic %s", key.Name(), topic.Name)
		}
	}
}
