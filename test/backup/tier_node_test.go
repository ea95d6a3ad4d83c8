package backup

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// tiered has the settings of a topic whose segments leave the disks as soon as they can.
func tiered(more ...string) []string {
	return append([]string{"remote.storage.enable=true", "local.retention.ms=0", "segment.bytes=1048576"}, more...)
}

// sealEach writes each value as a segment of its own.
func (n node) sealEach(r vtop.Range, values ...string) {
	for _, value := range values {
		n.write(r, value)
		_, _, _, err := n.SealTail(n.t.Context(), r, 0)
		must(0, err)
	}
}

func (n node) awaitTiered(r vtop.Range, segments int32) {
	n.t.Helper()
	n.awaitRange(r, "tiered segments", func(rg *fsm.Range) bool {
		log := n.Backups.Disk.Get(r)
		return rg.Tier.Segments == segments && rg.Tier.Borrowed == 0 && log != nil && log.Start() == rg.LogStart
	})
}

// fetchAll returns the values that a read_committed client gets, up to the first error.
func (n node) fetchAll(r vtop.Range) (string, error) {
	var end vtop.EpochOffset
	harness.Eventually(n.t, limit, "a leader", func() (err error) {
		end, err = n.Engine().EndOffset(r, vtop.AnyEpoch)
		return err
	})
	var got []string
	for at := must(n.Engine().StartOffset(r, vtop.AnyEpoch)).Offset; at < end.Offset; {
		res, err := n.Engine().Fetch(r, vtop.FetchSpec{Offset: at, AtLeastOne: true, ClientEpoch: vtop.AnyEpoch,
			LastFetchedEpoch: -1, Committed: true, Wait: true}, nil)
		if err != nil {
			return strings.Join(got, " "), err
		}
		b := batch.Batch(res.Dst)
		must(0, b.Records(1<<20, func(rec batch.Record) error {
			got = append(got, string(rec.Value))
			return nil
		}))
		at = b.LastOffset() + 1
	}
	return strings.Join(got, " "), nil
}

func (n node) wantFetched(topic, want string) {
	n.t.Helper()
	if got, err := n.fetchAll(n.rangeOf(topic)); got != want || err != nil {
		n.t.Errorf("a client reads %q of %s, want %q: %v", got, topic, want, err)
	}
}

// tierKey returns the own key of the tiered segment with an offset.
func (n node) tierKey(r vtop.Range, offset vtop.Offset) string {
	seg, _ := n.State().TieredAt(r, offset)
	return archive.Places(n.State().Cluster().ID, seg)[0].Key
}

func (n node) awaitTrouble(part string) {
	n.t.Helper()
	harness.Eventually(n.t, limit, "a trouble with "+part, func() error {
		var errs []error
		for _, t := range n.Tiering.Troubles() {
			if errs = append(errs, t.Err); strings.Contains(t.Err.Error(), part) {
				return nil
			}
		}
		return errors.Join(append(errs, errors.New("no such trouble"))...)
	})
}

func (s store) bytes(key string) []byte {
	body := must(s.Get(s.t.Context(), key, 0, objstore.All))
	defer body.Close()
	return must(io.ReadAll(body))
}

func (s store) put(key string, b []byte) { must(0, objstore.PutBytes(s.t.Context(), s, key, b)) }

func withLastByteChanged(b []byte) []byte { return append(bytes.Clone(b[:len(b)-1]), ^b[len(b)-1]) }

// An upload that the store has damaged never replaces the disks.
func TestTier_ReadsObjectsBackFirst(t *testing.T) {
	n, _, s := startOnFaultyS3(t, rarely)
	r := n.create("old")
	n.sealEach(r, "a", "b")
	n.backUp()
	for key := range s.lastPoint().Objects() {
		s.put(key, withLastByteChanged(s.bytes(key)))
	}
	must(0, n.AlterTopicConfig(t.Context(), r.Topic,
		map[string]string{"remote.storage.enable": "true", "local.retention.bytes": "0"}, nil))
	n.awaitTiered(r, 2)
	if n.wantFetched("old", "a b"); len(s.verify().Problems) > 0 {
		t.Errorf("the points are not mended: %v", s.verify().Problems)
	}
}

// A directory whose volume is not mounted looks like an empty store. It must not get the only copy of any record.
func TestTier_StopsAtAnEmptyStore(t *testing.T) {
	n, _, s := startOnFaultyS3(t, rarely)
	r := n.create("old")
	n.sealEach(r, "a")
	n.backUp()
	for _, key := range s.keys("") {
		must(0, s.Delete(t.Context(), key))
	}
	must(0, n.AlterTopicConfig(t.Context(), r.Topic,
		map[string]string{"remote.storage.enable": "true", "local.retention.ms": "0"}, nil))
	if n.awaitTrouble("not found"); n.State().TieredCount() > 0 || len(s.keys("")) > 0 {
		t.Errorf("%d segments are tiered, and the store has %q", n.State().TieredCount(), s.keys(""))
	}
}

// Aiven's tiered storage #820: a store that accepts requests and never answers stops a range only for a while.
func TestTier_ContinuesAfterRequestsThatHang(t *testing.T) {
	t.Parallel()
	s3 := faultys3.Start(t)
	n := startNode(t, openStore(t, s3.URL, 500*time.Millisecond), often)
	s3.Inject(faultys3.On("(PUT|GET) .*/segments/.*-", faultys3.Hang))
	r := n.create("old", tiered()...)
	n.sealEach(r, "a", "b")
	n.awaitTrouble("no progress")
	s3.Inject(faultys3.None)
	n.awaitTiered(r, 2)
	n.wantFetched("old", "a b")
}

// A lost object fails no point, and is never skipped. Once it is back, its records are.
func TestTier_NamesALostObject(t *testing.T) {
	n, _, s := startOnFaultyS3(t, often)
	r := n.create("old", tiered()...)
	n.sealEach(r, "a", "b", "c")
	n.awaitTiered(r, 3)
	n.backUp() // the next point has only tiered segments
	key := n.tierKey(r, 1)
	object := s.bytes(key)
	must(0, s.Delete(t.Context(), key))
	n.backUp()
	n.awaitTrouble(key)
	if got, err := n.fetchAll(r); got != "a" || !errors.Is(err, vtop.ErrStorage) || !strings.Contains(err.Error(), key) {
		t.Errorf("a client reads %q, and then %v", got, err)
	}
	if v := s.verify(); len(v.Problems) != 1 || v.Problems[0].Key != key {
		t.Errorf("the verdict is %+v", v)
	}
	s.put(key, object)
	harness.Eventually(t, limit, "the records are back", func() error {
		_, err := n.fetchAll(r)
		return err
	})
}

// pulsar#9962: the objects of a tiered topic go with the last point that has it, also if the store was down.
func TestTier_ADeletedTopicLeavesNoObject(t *testing.T) {
	n, s3, s := startOnFaultyS3(t, often)
	r := n.create("old", tiered()...)
	n.sealEach(r, "a", "b")
	n.awaitTiered(r, 2)
	s3.Inject(faultys3.Refuse(http.StatusServiceUnavailable, "SlowDown"))
	must(0, n.DeleteTopic(t.Context(), r.Topic))
	n.await("a failure", func(b fsm.Backups) bool { return b.Failure != "" })
	s3.Inject(faultys3.None)
	s.awaitKeys("/segments/", 0)
}

// An undeleted topic borrows the objects of its former id. Neither a purge nor a sweep takes them before the copy.
func TestTier_AnUndeletedTopicKeepsWhatItBorrows(t *testing.T) {
	t.Parallel()
	s3 := faultys3.Start(t)
	s := openStore(t, s3.HealthyURL, 0)
	n := startNodeWith(t, archive.Settings{Store: openStore(t, s3.URL, limit), URL: s3.URL, Interval: often,
		Keep: 3 * time.Second})
	former := n.create("old", tiered()...)
	n.sealEach(former, "a", "b")
	n.awaitTiered(former, 2)
	s3.Inject(faultys3.On("PUT .*/segments/", faultys3.Refuse(http.StatusForbidden, "AccessDenied")))
	n.remove(former)
	must(n.undelete(adminapi.UndeleteRequest{Topic: "old"}))
	n.awaitTrouble("AccessDenied")
	_, err := n.Backups.Claim(t.Context()) // a young process refuses any purge
	must(0, err)
	_, err = n.Backups.Purge(t.Context(), "old")
	refused(t, err, "still needs")
	restored := n.State().Restore().Ended
	n.await("the earlier points expire", func(b fsm.Backups) bool {
		return len(b.Expired) == 0 && !slices.ContainsFunc(b.Points, func(p fsm.Point) bool { return p.Index < restored })
	})
	if n.wantFetched("old", "a b"); len(s.verify().Problems) > 0 {
		t.Errorf("the points have the problems %v", s.verify().Problems)
	}
	s3.Inject(faultys3.None)
	n.awaitTiered(n.rangeOf("old"), 2)
	s.awaitKeys(former.Topic.String(), 0)
	s.awaitClean()
}

// The copy of a damaged object does not count, and does not keep the others from being copied.
func TestTier_ARestoreCopiesOnlyIntactObjects(t *testing.T) {
	n, _, s := startOnFaultyS3(t, often)
	r := n.create("old", tiered()...)
	n.sealEach(r, "a", "b")
	n.awaitTiered(r, 2)
	n.backUp()
	key, own := n.tierKey(r, 0), openStore(t, t.TempDir(), 0)
	object := s.bytes(key)
	s.put(key, withLastByteChanged(object))
	target := startNodeWith(t, archive.Settings{Store: own, URL: "/own", Interval: often, Keep: time.Hour,
		Open: func(string) (objstore.Store, error) { return s, nil }})
	harness.Eventually(t, limit, "a restore", func() error { // the source's points expire quickly
		return target.restore(adminapi.RestoreRequest{From: "/source"})
	})
	target.awaitTrouble(key)
	target.awaitRange(r, "one copy", func(rg *fsm.Range) bool { return rg.Tier.Borrowed < rg.Tier.Bytes })
	if first, _ := target.State().TieredAt(r, 0); len(first.Lenders) == 0 {
		t.Error("the damaged object counts as copied")
	}
	s.put(key, object)
	target.awaitTiered(r, 2)
	if target.wantFetched("old", "a b"); len(own.verify().Problems) > 0 {
		t.Errorf("the points from before the copy have the problems %v", own.verify().Problems)
	}
}

// A range that has only tiered segments still knows its producers after a restore.
func TestTier_ARestoreKeepsTheProducerState(t *testing.T) {
	n, _, s := startOnFaultyS3(t, rarely)
	r := n.create("old", tiered()...)
	n.append(r, batch.Spec{Producer: &batch.Producer{ID: 7},
		Records: []batch.Record{{Timestamp: time.Now().UnixMilli(), Value: []byte("a")}}})
	n.sealEach(r, "b")
	n.backUp()
	n.awaitTiered(r, 1)
	n.backUp()
	target := startTarget(t, s, "")
	must(0, target.restore(adminapi.RestoreRequest{}))
	target.wantFetched("old", "a b")
	want := must(n.Backups.Disk.Get(r).ProducersAt(2))
	if got := must(target.Backups.Disk.Get(r).ProducersAt(2)); !bytes.Equal(got, want) || len(want) == 0 {
		t.Errorf("the producer state is %x, want %x", got, want)
	}
}

func TestTier_APurgeSparesWhatADeletedTopicHasBorrowed(t *testing.T) {
	n, s3, _ := startOnFaultyS3(t, rarely)
	r := n.create("old", tiered()...)
	n.sealEach(r, "a")
	n.backUp()
	n.awaitTiered(r, 1)
	n.backUp()
	s3.Inject(faultys3.On("PUT .*/segments/", faultys3.Refuse(http.StatusForbidden, "AccessDenied")))
	must(0, n.restore(adminapi.RestoreRequest{Topics: []string{"old"}, As: "copy"}))
	n.remove(n.rangeOf("copy"))
	n.remove(r)
	_, err := n.Backups.Claim(t.Context())
	must(0, err)
	_, err = n.Backups.Purge(t.Context(), "old")
	refused(t, err, "copy/0", "purge that topic first")
	must(n.Backups.Purge(t.Context(), "copy"))
	must(n.Backups.Purge(t.Context(), "old"))
}

func TestTier_ARestoreRefusesSettingsThatDeleteTheTier(t *testing.T) {
	n, _, _ := startOnFaultyS3(t, rarely)
	r := n.create("old", tiered("remote.log.delete.on.disable=true")...)
	n.sealEach(r, "a")
	n.backUp()
	n.awaitTiered(r, 1)
	n.backUp()
	for name, value := range map[string]string{"remote.storage.enable": "false", "cleanup.policy": "compact"} {
		refused(t, n.restore(adminapi.RestoreRequest{Topics: []string{"old"}, As: "copy",
			Config: map[string]string{name: value}}), "has tiered records", name)
	}
}

// Something else changes the store, so it must not get the only copy of more records.
func TestTier_StopsWhileTheStoreLacksAPoint(t *testing.T) {
	t.Parallel()
	s := openStore(t, t.TempDir(), 0)
	n := startNodeWith(t, archive.Settings{Store: s, Interval: often, Keep: time.Hour})
	r := n.create("old", tiered()...)
	n.backUp()
	n.backUp()
	must(0, s.Delete(t.Context(), s.points()[0].String()))
	n.awaitStuck("Put the point back")
	n.sealEach(r, "a")
	if n.awaitTrouble("store claim"); n.State().TieredCount() > 0 {
		t.Error("a segment is tiered")
	}
	_, err := n.Backups.Claim(t.Context())
	must(0, err)
	n.awaitTiered(r, 1)
}

// A recovery of the metadata can lose the command that has tiered a segment. Its records must not count as deleted.
func TestTier_RecordsThatOnlyTheDiskHasDroppedAreNotSkipped(t *testing.T) {
	n, _, _ := startOnFaultyS3(t, rarely)
	r := n.create("old", "remote.storage.enable=true", "local.retention.ms=3600000")
	n.sealEach(r, "a", "b")
	n.backUp()
	must(0, n.Backups.Disk.Get(r).SetLogStart(1))
	res, err := n.Engine().Fetch(r, vtop.FetchSpec{AtLeastOne: true, ClientEpoch: vtop.AnyEpoch, LastFetchedEpoch: -1},
		nil)
	if errors.Is(err, vtop.ErrOffsetOutOfRange) || res.LogStart != 0 {
		t.Errorf("the log starts at %d: %v", res.LogStart, err)
	}
	n.write(r, "c")
	n.awaitTiered(r, 1)
	n.wantFetched("old", "a b c")
}

func TestTier_ALostStoreIsNeitherRestoredNorClaimed(t *testing.T) {
	n, _, s := startOnFaultyS3(t, rarely)
	r := n.create("old", tiered()...)
	n.sealEach(r, "a")
	n.backUp()
	n.awaitTiered(r, 1)
	n.backUp()
	must(0, s.Delete(t.Context(), n.tierKey(r, 0)))
	refused(t, n.restore(adminapi.RestoreRequest{Topics: []string{"old"}, As: "copy", DryRun: true}), "its newest object")
	for _, key := range s.keys("") {
		must(0, s.Delete(t.Context(), key))
	}
	_, err := n.Backups.Claim(t.Context())
	refused(t, err, "only copy", "old/0")
	must(n.Engine().DeleteRecords(t.Context(), r, 1))
	_, err = n.Backups.Claim(t.Context())
	must(0, err)
}
