package backup

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/internal/faultys3"
)

func (s store) wantValues(topic, want string) {
	s.t.Helper()
	if got := s.values(topic); got != want {
		s.t.Errorf("the last point has %q in %s, want %q", got, topic, want)
	}
}

func TestPoints_UploadOnlyWhatIsNew(t *testing.T) {
	t.Parallel()
	for name, url := range map[string]string{"directory": t.TempDir(), "bucket": faultys3.Start(t).URL} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := openStore(t, url, 0)
			n := startNode(t, s, rarely)
			r, want := n.create("orders"), []string{}
			for i := range 70 {
				want = append(want, strconv.Itoa(i))
				n.write(r, want[i])
				n.backUp()
				n.backUp()
			}
			s.wantValues("orders", strings.Join(want, " "))
			if stored, used := len(s.keys("-slice")), len(s.lastPoint().Contents[0].Ranges[0].Objects); stored > 72 || used > 39 {
				t.Errorf("%d slices were uploaded and %d are in use, want 70 with one or two merges", stored, used)
			}
			must(n.Engine().DeleteRecords(t.Context(), r, 68))
			n.backUp()
			s.wantValues("orders", "68 69")
			s.awaitClean()
		})
	}
}

func TestPoints_SplitALargeOpenSegment(t *testing.T) {
	t.Parallel()
	s := openStore(t, t.TempDir(), 0)
	n := startNode(t, s, rarely)
	r := n.create("orders", "max.message.bytes=40MiB")
	n.backUp()
	for i, size := range []int{1, 600 << 10, 33 << 20, 1, 3 << 20, 1} {
		n.write(r, strconv.Itoa(i)+strings.Repeat(" ", size))
	}
	n.backUp()
	if s.wantValues("orders", "0 1 2 3 4 5"); len(s.keys("-slice")) != 2 {
		t.Errorf("the slices are %q, want two", s.keys("-slice"))
	}
}

func TestPoints_UploadALostObjectAgain(t *testing.T) {
	n, _, s := startOnFaultyS3(t, rarely)
	sealed, open := n.create("sealed", "segment.ms=1"), n.create("open")
	n.write(sealed, "a")
	n.awaitRange(sealed, "a seal", func(rg *fsm.Range) bool { return rg.CatalogueEnd == 1 })
	n.write(open, "b")
	n.backUp()
	for _, folder := range []string{"/segments/", "/points/"} {
		for _, key := range s.keys(folder) {
			must(0, objstore.PutBytes(t.Context(), s, key, []byte("cut")))
			contains(t, fmt.Sprint(s.verify().Problems), key)
		}
		n.backUp()
		s.wantValues("sealed", "a")
		s.wantValues("open", "b")
	}
}

func TestPoints_UseNoTruncatedUploadOfAFailedAttempt(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, rarely)
	s3.Inject(faultys3.On("PUT .*/points/", denied))
	r := n.create("orders", "segment.ms=1")
	n.write(r, "a")
	n.awaitRange(r, "a seal", func(rg *fsm.Range) bool { return rg.CatalogueEnd == 1 })
	contains(t, n.request()(), "AccessDenied")
	for _, key := range s.keys("/segments/") {
		must(0, objstore.PutBytes(t.Context(), s, key, make([]byte, 100)))
	}
	s3.Inject(faultys3.None)
	n.backUp()
	s.wantValues("orders", "a")
}

func TestPoints_KeepATopicThatIsDeletedMeanwhile(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, rarely)
	table, other := n.create("table", "cleanup.policy=compact"), n.create("other") // the table is uploaded first
	n.backUp()
	n.write(table, "a")
	n.write(other, "b")
	arrived, release := hold(t, s3, "PUT .*"+other.Topic.String())
	result := n.request()
	arrived()
	must(0, n.DeleteTopic(t.Context(), table.Topic))
	if release(); result() != "" {
		t.Fatal(result())
	}
	s.wantValues("table", "a")
}

// A pass would replace the point's value by one that was written later. It waits only for the compacted ranges.
func TestPoints_HoldCompactionBack(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, rarely)
	table, other := n.create("table", "cleanup.policy=compact", "min.cleanable.dirty.ratio=0"), n.create("other")
	n.backUp()
	n.write(table, "old")
	n.write(other, "x")
	arrived, releaseTable := hold(t, s3, "PUT .*"+table.Topic.String())
	result := n.request()
	arrived()
	n.write(table, "new")
	must(0, n.AlterTopicConfig(t.Context(), table.Topic, map[string]string{"segment.ms": "1"}, nil))
	for end := range vtop.Offset(3) { // each seal takes a turn of the duties, which also start the passes
		n.awaitRange(table, "a seal", func(rg *fsm.Range) bool { return rg.CatalogueEnd == 2+end })
		n.write(table, "new")
	}
	if rg, _ := n.State().Range(table); rg.Compacted() {
		t.Error("the range was compacted while its upload ran")
	}
	_, releaseOther := hold(t, s3, "PUT ")
	releaseTable()
	n.awaitRange(table, "a pass while the point is open", (*fsm.Range).Compacted)
	if releaseOther(); result() != "" {
		t.Fatal(result())
	}
	s.wantValues("table", "old")
}

// Each fault lasts from before the node's start (O7, O8).
func TestStore_FaultsStopOnlyTheBackups(t *testing.T) {
	t.Parallel()
	for want, fault := range map[string]faultys3.Fault{
		`HTTP 503: "SlowDown"`:           faultys3.Refuse(http.StatusServiceUnavailable, "SlowDown"),
		`HTTP 403: "InvalidAccessKeyId"`: faultys3.Refuse(http.StatusForbidden, "InvalidAccessKeyId"),
		`HTTP 507: "StorageFull"`:        faultys3.On("PUT ", faultys3.Refuse(http.StatusInsufficientStorage, "StorageFull")),
		"no progress for":                faultys3.On("PUT ", faultys3.Hang),
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			s3 := faultys3.Start(t)
			s3.Inject(fault)
			n, s := startNode(t, openStore(t, s3.URL, time.Second), often), openStore(t, s3.HealthyURL, 0)
			r := n.create("orders")
			n.write(r, "a")
			n.await("the failure", func(b fsm.Backups) bool { return strings.Contains(b.Failure, want) })
			n.write(r, "b")
			written := n.State().Index()
			s3.Inject(faultys3.On("DELETE ", faultys3.Refuse(http.StatusForbidden, "AccessDenied"))) // so that a point stays
			n.await("a point", func(b fsm.Backups) bool { return b.Complete.Index > written+1 })
			s.wantValues("orders", "a b")
		})
	}
}

// A mount point without its volume is an empty directory.
func TestStore_AnEmptyOneNeedsAClaim(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openStore(t, dir, 0)
	n := startNode(t, s, rarely)
	n.write(n.create("orders"), "a")
	n.backUp()
	must(0, os.RemoveAll(filepath.Join(dir, n.State().Cluster().ID.String())))
	if contains(t, n.request()(), "none of this cluster's points"); len(s.keys("")) > 0 {
		t.Errorf("the store has %q", s.keys(""))
	}
	_, err := n.Backups.Purge(t.Context(), "orders")
	contains(t, fmt.Sprint(err), "none of this cluster's points")
	contains(t, n.Backups.Check(t.Context(), nil).Disagreement, "none of this cluster's points")
	if forgotten := must(n.Backups.Claim(t.Context())).Forgotten; forgotten == 0 {
		t.Fatal("the claim forgot no point")
	}
	n.backUp()
	s.wantValues("orders", "a")
}
