package backup

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The outage begins at one step of the point, and lasts until the status has it.
func TestOutage_APointKeepsItsSlices(t *testing.T) {
	t.Parallel()
	for name, step := range map[string]string{"the second slice": "PUT .*/0*1-.*-slice", "the list": "GET .*/segments/$",
		"the point": "PUT .*/points/", "reading it back": "GET .*/points/."} {
		t.Run(name, func(t *testing.T) {
			n, s3, s := startOnFaultyS3(t, rarely)
			r := n.create("orders", "max.message.bytes=40MiB")
			n.backUp()
			n.write(r, "a"+strings.Repeat(" ", 33<<20), "b")
			outage := faultys3.From(step, time.Hour, faultys3.NoBackend, faultys3.None)
			s3.Inject(func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
				if n.State().Backups().Open.ID == 0 {
					s3.ServeHTTP(w, r)
				} else {
					outage(w, r, s3)
				}
			})
			result := n.request()
			open := n.await("the outage", func(b fsm.Backups) bool { return strings.Contains(b.Failure, "HTTP 404") }).Open
			s3.Inject(faultys3.None)
			if failure := result(); failure != "" || n.State().Backups().Last.ID != open.ID || len(s.keys("-slice")) != 2 {
				t.Errorf("the point %x ends with %q, and the slices are %q", open.ID, failure, s.keys("-slice"))
			}
			s.wantValues("orders", "a b")
		})
	}
}

// pretends gives the answer of a write or a deletion that has succeeded, and does nothing.
func pretends(w http.ResponseWriter, r *http.Request, _ http.Handler) {
	if w.Header().Set("ETag", strings.Repeat("0", 32)); r.Method == http.MethodDelete {
		w.WriteHeader(http.StatusNoContent)
	}
}

func TestSweep_ReportsDeletionsWithoutEffect(t *testing.T) {
	n, s3, _ := startOnFaultyS3(t, often)
	s3.Inject(faultys3.On("DELETE ", pretends))
	n.awaitStuck("still lists")
	contains(t, n.Backups.Check(t.Context(), []vtop.NodeName{"n1"}).Nodes[0].Error, "still lists")
}

// The new cluster has an empty topic of the same name, so the restore must ask which one is meant.
func TestRestore_ChoosesNothingDuringAnOutage(t *testing.T) {
	t.Parallel()
	s3 := faultys3.Start(t)
	old := startNode(t, openStore(t, s3.HealthyURL, 0), rarely)
	old.write(old.create("orders"), "a")
	old.backUp()
	s := openStore(t, s3.URL, 0)
	n := startNodeWith(t, archive.Settings{Store: s, URL: s3.URL, Interval: rarely, Keep: rarely})
	n.create("orders")
	n.backUp()
	for _, fault := range []faultys3.Fault{faultys3.NoBackend, faultys3.Hang} {
		s3.Inject(faultys3.On("GET .*"+old.State().Cluster().ID.String()+"/points/.", fault))
		refused(t, n.restore(adminapi.RestoreRequest{From: s3.URL, Topics: []string{"orders"}, As: "copy"}),
			"cannot read the store", "--cluster")
	}
}

func TestCheck_AFailedListIsNoLoss(t *testing.T) {
	n, s3, _ := startOnFaultyS3(t, rarely)
	n.create("orders")
	n.backUp()
	s3.Inject(faultys3.On("GET .*/points/$", denied))
	c := n.Backups.Check(t.Context(), nil)
	if contains(t, fmt.Sprint(c.Unchecked), "this cluster's points"); c.Disagreement != "" {
		t.Error(c.Disagreement)
	}
}

func TestPurge_BelievesOnlyAList(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, rarely)
	r := n.create("orders")
	n.write(r, "private")
	n.backUp()
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	for _, fault := range []faultys3.Fault{faultys3.On("PUT .*/purges/", pretends), faultys3.On("DELETE ", pretends),
		faultys3.On("DELETE ", faultys3.NoBackend)} {
		s3.Inject(fault)
		_, err := n.Backups.Purge(t.Context(), "orders")
		contains(t, fmt.Sprint(err), "purge again")
	}
	s3.Inject(faultys3.None)
	if deleted := must(n.Backups.Purge(t.Context(), "orders")); deleted.Objects != 1 ||
		len(s.keys("/segments/")) > 0 {
		t.Errorf("deleted %+v, and left %q", deleted, s.keys("/segments/"))
	}
}

// unmounting is a store that looks empty during some of its reads, as a mount point without its volume does.
type unmounting struct {
	objstore.Store
	reads       *atomic.Int32
	first, last int32
}

func (u unmounting) Get(ctx context.Context, key string, offset, limit int64) (io.ReadCloser, error) {
	if n := u.reads.Add(1); n >= u.first && n <= u.last {
		return nil, objstore.ErrNotFound
	}
	return u.Store.Get(ctx, key, offset, limit)
}

func TestVerify_NeverPassesOverADamagedPoint(t *testing.T) {
	t.Parallel()
	s := openStore(t, t.TempDir(), 0)
	n := startNode(t, s, rarely)
	n.write(n.create("orders"), "a")
	n.backUp()
	key := s.keys("-slice")[0]
	s.put(key, withLastByteChanged(s.bytes(key)))
	points := s.points()
	for first := range int32(2*len(points) + 2) {
		for length := range int32(3) {
			v, err := archive.Verify(t.Context(), unmounting{s, new(atomic.Int32), first, first + length},
				points[len(points)-1:], true, func(_, _ int64) {})
			if err == nil && len(v.Broken) == 0 {
				t.Errorf("without the reads %d to %d, the verdict is %+v", first, first+length, v)
			}
		}
	}
}
