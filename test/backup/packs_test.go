package backup

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/internal/backupcheck"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// startLarge starts a node that treats its store as a large one.
func startLarge(t *testing.T, settings archive.Settings) (node, *faultys3.Server, store) {
	t.Parallel()
	s3 := faultys3.Start(t)
	settings.Store, settings.Shrink = openStore(t, s3.URL, limit), max(settings.Shrink, 1)
	return startNodeWith(t, settings), s3, openStore(t, s3.HealthyURL, 0)
}

var onlyOnRequest = archive.Settings{Interval: rarely, Keep: rarely}

// createRanges returns the ranges of a new topic.
func (n node) createRanges(topic string, count int32) (ranges []vtop.Range) {
	id := must(n.CreateTopic(n.t.Context(), topic, count, 1, nil))
	for i := range count {
		ranges = append(ranges, vtop.Range{Topic: id, Index: i})
	}
	return ranges
}

// createForPacks is createRanges for a test that needs the first records in a pack. A node takes a point by itself as
// soon as it has a topic, and that gives each range that has not started yet an object of its own.
func (n node) createForPacks(topic string, count int32) []vtop.Range {
	ranges := n.createRanges(topic, count)
	for _, r := range ranges {
		n.awaitRange(r, "the start of the range", func(rg *fsm.Range) bool { return rg.Started })
	}
	n.backUp()
	return ranges
}

func (n node) writeEach(ranges []vtop.Range, value string) {
	for _, r := range ranges {
		n.write(r, fmt.Sprint(r.Index, value))
	}
}

// routinePoint takes a point as the schedule does.
func (n node) routinePoint() {
	n.t.Helper()
	asked := must(n.Propose(n.t.Context(), &fsm.RequestPoint{Routine: true})).Index
	b := n.await("an attempt", func(b fsm.Backups) bool { return b.Last.Index > asked || b.Failed >= asked })
	if b.Failure != "" {
		n.t.Fatal(b.Failure)
	}
}

// recordRequests returns a function that counts the requests about segments since its last call, by their kind.
func recordRequests(s3 *faultys3.Server) func() map[string]int {
	var mu sync.Mutex
	counts := map[string]int{}
	s3.Inject(func(w http.ResponseWriter, r *http.Request, s3 http.Handler) {
		mu.Lock()
		if strings.Contains(r.URL.Query().Get("prefix"), "/segments") {
			counts["LIST"]++
		} else if strings.Contains(r.URL.Path, "/segments/") {
			counts[r.Method]++
		}
		mu.Unlock()
		s3.ServeHTTP(w, r)
	})
	return func() map[string]int {
		mu.Lock()
		defer mu.Unlock()
		defer clear(counts)
		return maps.Clone(counts)
	}
}

func TestPacks_ARoutinePointCostsOneObjectForEachTopic(t *testing.T) {
	n, s3, s := startLarge(t, onlyOnRequest)
	ranges := slices.Concat(n.createRanges("orders", 3), n.createRanges("events", 30))
	n.writeEach(ranges, "a")
	n.backUp()
	requests := recordRequests(s3)
	n.writeEach(ranges, "b")
	n.routinePoint()
	if got, want := requests(), map[string]int{"PUT": 2, "GET": 1}; !maps.Equal(got, want) {
		t.Errorf("a point has made the requests %v, want %v", got, want)
	}
	if n.routinePoint(); len(requests()) > 0 {
		t.Error("a point without new records has made requests about segments")
	}
	s.wantValues("orders", "0a 0b 1a 1b 2a 2b")
}

func TestPacks_AreSplitMergedAndRestored(t *testing.T) {
	n, _, s := startLarge(t, archive.Settings{Interval: rarely, Keep: rarely, Shrink: 1 << 12, MergeAfter: 3})
	ranges, want := n.createForPacks("orders", 40), map[int32][]string{}
	for i := range 15 {
		for _, r := range ranges {
			want[r.Index] = append(want[r.Index], fmt.Sprint(r.Index, "-", i))
			padding := 0
			if r.Index == 1 && i%4 == 3 {
				padding = 2000 // too large for a pack
			}
			n.write(r, want[r.Index][i]+strings.Repeat(" ", padding))
		}
		n.routinePoint()
	}
	var all []string
	for id, r := range s.lastPoint().Ranges() {
		all = append(all, want[id.Index]...)
		first := slices.IndexFunc(r.Objects, archive.Object.IsPacked)
		if first == 0 || first > 0 && (len(r.Objects)-first > 6 ||
			slices.ContainsFunc(r.Objects[first:], func(o archive.Object) bool { return !o.IsPacked() })) {
			t.Errorf("range %d has %+v, want merged slices, and then at most six packed ones", id.Index, r.Objects)
		}
	}
	s.wantValues("orders", strings.Join(all, " "))
	if packs, v := len(s.keys("/packs/")), s.verify(); packs <= 15 || len(v.Broken) > 0 {
		t.Errorf("15 points have %d packs, and the verdict is %+v", packs, v)
	}
	target := startTarget(t, s, "")
	must(0, target.restore(adminapi.RestoreRequest{}))
	target.wantValues("orders", strings.Join(want[0], " "))
}

// No point expires. A range whose segment is open must still leave room for the upload of the sealed one.
func TestPacks_TheStoreHasEachRecordAtMostTwice(t *testing.T) {
	t.Parallel()
	s := openStore(t, t.TempDir(), 0)
	n := startNode(t, s, rarely)
	const points, each = 110, 20_000
	r, stored := n.create("orders"), int64(0)
	for range points {
		n.write(r, strings.Repeat("a", each))
		n.backUp()
	}
	for _, size := range must(backupcheck.Objects(t.Context(), s)) {
		stored += size
	}
	if t.Logf("%d bytes of records take %d", points*each, stored); stored > points*each*22/10 {
		t.Error("want at most twice as many, and a tenth for headers and points")
	}
}

func TestPacks_VerifyFindsDamageInEverySlice(t *testing.T) {
	n, _, s := startLarge(t, onlyOnRequest)
	n.writeEach(n.createForPacks("orders", 3), "a")
	n.backUp()
	key := s.lastKey("orders")
	pack := s.bytes(key)
	for at := 0; at < len(pack); at += 23 {
		damaged := slices.Clone(pack)
		damaged[at]++
		s.put(key, damaged)
		if v := s.verify(); len(v.Problems) != 1 || v.Problems[0].Key != key {
			t.Fatalf("after a change of byte %d, the verdict is %+v", at, v)
		}
	}
	third := len(pack) / 3
	s.put(key, slices.Concat(pack[third:], pack[:third]))
	contains(t, fmt.Sprint(s.verify().Problems), "the other slices in its pack", "with root")

	must(0, s.Delete(t.Context(), key))
	n.backUp()
	s.wantValues("orders", "0a 1a 2a")
}

// One range must not keep the records in the store that were trimmed from another.
func TestPacks_TrimmedRecordsLeaveTheStore(t *testing.T) {
	n, _, s := startLarge(t, archive.Settings{Interval: often, Keep: often, MergeAfter: 2})
	ranges := n.createForPacks("orders", 2)
	n.writeEach(ranges, "private")
	n.backUp()
	pack := s.lastKey("orders")
	must(n.Engine().DeleteRecords(t.Context(), ranges[0], 1))
	for range 4 {
		n.write(ranges[1], "later")
		n.backUp()
	}
	s.awaitKeys(pack, 0)
	s.awaitClean()
}

// No operator asks for a point, so only a sweep can notice the loss.
func TestListing_ALostObjectIsUploadedAgain(t *testing.T) {
	n, _, s := startLarge(t, archive.Settings{Interval: often, Keep: 4 * time.Second})
	sealed := n.create("sealed")
	n.sealEach(sealed, "a")
	n.writeEach(n.createRanges("open", 2), "b")
	n.backUp()
	lost := []string{s.lastKey("sealed"), s.lastKey("open")}
	must(0, s.Delete(t.Context(), lost[0]))
	s.put(lost[1], []byte("cut"))
	n.await("new uploads", func(fsm.Backups) bool { return s.lastKey("sealed") != lost[0] && s.lastKey("open") != lost[1] })
	s.wantValues("sealed", "a")
	s.wantValues("open", "0b 1b")
}

func TestListing_AStoreBecomesSmallAgain(t *testing.T) {
	t.Parallel()
	dir, lists := t.TempDir(), make(chan struct{}, 1)
	var n atomic.Pointer[node]
	n.Store(new(startNode(t, listWatcher{openStore(t, dir, 0), func() {
		if n := n.Load(); n != nil && n.State().Backups().Open.ID != 0 && len(lists) == 0 {
			lists <- struct{}{}
		}
	}}, often)))
	others := filepath.Join(dir, archive.SegmentsFolder(n.Load().State().Cluster().ID), "others")
	must(0, os.MkdirAll(others, 0o700))
	for i := range 5001 {
		must(0, os.WriteFile(filepath.Join(others, strconv.Itoa(i)), nil, 0o600))
	}
	n.Load().backUp()
	<-lists
	if n.Load().routinePoint(); len(lists) > 0 {
		t.Fatal("a routine point has listed a large store")
	}
	must(0, os.RemoveAll(others))
	n.Load().await("a point that lists the store", func(fsm.Backups) bool { return len(lists) > 0 })
}

// listWatcher reports each list of segments.
type listWatcher struct {
	objstore.Store
	listing func()
}

func (w listWatcher) List(ctx context.Context, folder string, found func(objstore.Entry)) error {
	if strings.HasSuffix(folder, "/segments") {
		w.listing()
	}
	return w.Store.List(ctx, folder, found)
}

// The topic leaves the disks after its last point, so that point cannot wait for a sweep.
func TestListing_ADeletedTopicIsChecked(t *testing.T) {
	n, _, s := startLarge(t, onlyOnRequest)
	r := n.create("orders")
	n.write(r, "a")
	n.backUp()
	must(0, s.Delete(t.Context(), s.lastKey("orders")))
	n.remove(r)
	must(n.undelete(adminapi.UndeleteRequest{Topic: "orders"}))
	n.wantValues("orders", "a")
}

// The operator's request arrives after a routine attempt has begun, and is answered by its point.
func TestListing_ARequestDuringARoutineAttempt(t *testing.T) {
	n, s3, s := startLarge(t, onlyOnRequest)
	n.write(n.create("orders"), "a")
	n.backUp()
	must(0, s.Delete(t.Context(), s.lastKey("orders")))
	arrived, release := hold(t, s3, "GET .*/points/.")
	must(n.Propose(t.Context(), &fsm.RequestPoint{Routine: true}))
	arrived()
	result := n.request()
	if release(); result() != "" {
		t.Fatal(result())
	}
	s.wantValues("orders", "a")
}

func TestListing_ARoutinePointNoticesAnUploadWithoutEffect(t *testing.T) {
	n, s3, _ := startLarge(t, onlyOnRequest)
	r := n.create("orders")
	n.backUp()
	n.write(r, "a")
	s3.Inject(faultys3.On("PUT .*/packs/", pretends))
	last := n.State().Backups().Last
	must(n.Propose(t.Context(), &fsm.RequestPoint{Routine: true}))
	b := n.await("an attempt", func(b fsm.Backups) bool { return b.Failure != "" || b.Last != last })
	contains(t, b.Failure, "does not see an upload")
}

// A sweep of a large store reads only one of the kept points.
func TestSweep_FindsADamagedPointInTurn(t *testing.T) {
	n, _, s := startLarge(t, archive.Settings{Interval: often, Keep: time.Hour})
	n.write(n.create("orders"), "a")
	n.backUp()
	key := s.lastPoint().Key().String()
	n.backUp()
	s.put(key, withLastByteChanged(s.bytes(key)))
	must(n.Propose(t.Context(), &fsm.UpdatePoints{Stuck: "a sweep follows the next point"}))
	n.await("the damage", func(b fsm.Backups) bool {
		if b.Stuck == "" {
			must(n.Propose(t.Context(), &fsm.UpdatePoints{Stuck: "so does another one"}))
		}
		return strings.Contains(b.Stuck, "damaged")
	})
}

func TestPurge_RemovesPacksAndMergedSlices(t *testing.T) {
	n, _, s := startLarge(t, archive.Settings{Interval: rarely, Keep: rarely, MergeAfter: 1})
	private, other := n.createRanges("private", 3), n.createRanges("other", 2)
	for range 4 {
		n.writeEach(slices.Concat(private, other), "")
		n.routinePoint()
	}
	n.remove(private[0])
	must(n.Backups.Purge(t.Context(), "private"))
	if left, v := s.keys(private[0].Topic.String()+"/"), s.verify(); len(left) > 0 || len(v.Broken) > 0 {
		t.Errorf("the store has %q, and the verdict is %+v", left, v)
	}
	s.wantValues("other", "0 0 0 0 1 1 1 1")
}
