package replica

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/topicconfig"
)

// fill produces about n bytes in batches of 1 KiB.
func (n *node) fill(r vtop.Range, bytes int) {
	for i := 0; i < bytes; i += 1 << 10 {
		n.mustProduce(r, fmt.Sprintf("%06d", i)+strings.Repeat("x", 900))
	}
}

func (c *cluster) duties(on vtop.NodeName) {
	c.t.Helper()
	if err := c.nodes[on].engine.Duties(context.Background()); err != nil {
		c.t.Fatal(err)
	}
}

// catalogued runs a leader's duties until the catalogue has n segments, and returns the last one. The store finishes
// closed segments asynchronously.
func (c *cluster) catalogued(leader vtop.NodeName, r vtop.Range, n int) (last *fsm.Segment) {
	c.t.Helper()
	c.await(fmt.Sprintf("%d segments in the catalogue", n), func() bool {
		c.duties(leader)
		have := 0
		for seg := range c.state().Catalogue(r) {
			last, have = seg, have+1
		}
		return have >= n
	})
	return last
}

func TestDuties_FloorsAreReportedOnlyWhenTheyMoved(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "x", "y")
	c.duties("a")
	rg := c.rangeOf(r)
	if rg.Floor != 2 || rg.QuorumPosition != 2 || !rg.Settled() {
		t.Fatalf("floor %d, quorum position %d, settle mark %d", rg.Floor, rg.QuorumPosition, rg.SettleMark)
	}
	c.await("the acknowledgements of all voters in the metadata", func() bool {
		c.duties("a")
		rg := c.rangeOf(r)
		for _, rep := range rg.Replicas {
			if rg.AckedBy(rep.ID) != 2 {
				return false
			}
		}
		return true
	})
	before := c.state().Index()
	c.duties("a")
	if after := c.state().Index(); after != before {
		t.Fatalf("an idle range cost %d commands", after-before)
	}
}

// The leader decides when segments roll. They are catalogued once committed, and are identical on every replica (I9).
func TestDuties_SealedSegmentsAreIdenticalOnAllReplicas(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.topic = c.createTopic("small", 1, map[string]string{topicconfig.SegmentBytes: "1048576"}, c.names...)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	value := strings.Repeat("v", 64<<10)
	for range 50 {
		a.mustProduce(r, value)
	}
	c.awaitSame("a", r)
	last := c.catalogued("a", r, 2)
	for _, name := range c.names {
		n := c.nodes[name]
		c.await("the node to know the catalogue", func() bool { return n.machine.Applied() >= c.state().Index() })
		c.await("the node to have sealed", func() bool { c.duties(name); return sealedBelow(n.store.Get(r), last.End) })
		for seg := range c.state().Catalogue(r) {
			sealed := false
			for _, own := range n.store.Get(r).Segments() {
				sealed = sealed || own.Base == seg.Base && own.End == seg.End && own.State == storage.SegmentSealed &&
					own.Root == seg.Root && own.Bytes == seg.Bytes
			}
			if !sealed {
				t.Fatalf("I9: %s has not sealed %d to %d: %+v", name, seg.Base, seg.End, n.store.Get(r).Segments())
			}
		}
	}
}

func TestDuties_RetentionByTimeCountsFromSealing(t *testing.T) {
	now := time.UnixMilli(1_000_000)
	c := newCluster(t, 3, 1, withConfig(func(_ vtop.NodeName, cfg *Config) { cfg.Now = func() time.Time { return now } }))
	c.topic = c.createTopic("short", 1,
		map[string]string{topicconfig.SegmentBytes: "1048576", topicconfig.RetentionMs: "1000"}, c.names...)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	value := strings.Repeat("v", 64<<10)
	for range 50 {
		a.mustProduce(r, value)
	}
	last := c.catalogued("a", r, 1)
	if rg := c.rangeOf(r); rg.LogStart != 0 {
		t.Fatalf("the records' own times (1 s after 1970) must not count: log start %d", rg.LogStart)
	}
	now = now.Add(2 * time.Second)
	c.duties("a")
	if rg := c.rangeOf(r); rg.LogStart != last.End {
		t.Fatalf("log start %d, want %d", rg.LogStart, last.End)
	}
	for _, name := range c.names {
		log := c.nodes[name].store.Get(r)
		c.await(string(name)+" to follow the log start", func() bool { return log.Start() == last.End })
	}
	if _, err := a.engine.Fetch(r, vtop.FetchSpec{Offset: 0, MaxBytes: 1, ClientEpoch: -1, LastFetchedEpoch: -1},
		nil); !errors.Is(err, vtop.ErrOffsetOutOfRange) {
		t.Fatalf("below the log start: %v", err)
	}
	a.mustProduce(r, "goes on")
	c.awaitSame("a", r)
}

// The leader's clock is 8 days ahead. The leader must neither delete new records nor store that time.
func TestDuties_NothingExpiresWithAnUntrustedClock(t *testing.T) {
	t.Parallel()
	right := time.UnixMilli(1_000_000_000)
	var doubt error = wallclock.ErrNotCompared
	clock := wallclock.Reading{Now: right}
	c := newCluster(t, 3, 1, withConfig(func(_ vtop.NodeName, cfg *Config) {
		cfg.Now = func() time.Time { return right }
		cfg.Expiry = func() (wallclock.Reading, error) { return clock, doubt }
	}))
	c.topic = c.createTopic("week", 1,
		map[string]string{topicconfig.SegmentBytes: "1048576", topicconfig.RetentionMs: "604800000"}, c.names...)
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].fill(r, 3<<20)
	clock.Now = right.Add(8 * 24 * time.Hour)
	last := c.catalogued("a", r, 1)
	c.duties("a")
	if start := c.rangeOf(r).LogStart; start != 0 {
		t.Fatalf("log start %d, although the clock is not trusted", start)
	}
	if last.SealedAt != right.UnixMilli() {
		t.Fatalf("sealed at %d, want %d", last.SealedAt, right.UnixMilli())
	}
	doubt = nil
	c.duties("a")
	if start := c.rangeOf(r).LogStart; start < last.End {
		t.Fatalf("log start %d once the clock is confirmed, want %d or more", start, last.End)
	}
}

// Segments that were sealed while the clock was a year ahead still expire, once the clock is verified.
func TestDuties_SealTimesInTheFutureAreCorrected(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_000_000_000)
	sealing, clock := now.Add(365*24*time.Hour), wallclock.Reading{Now: now}
	c := newCluster(t, 3, 1, withConfig(func(_ vtop.NodeName, cfg *Config) {
		cfg.Now = func() time.Time { return sealing }
		cfg.Expiry = func() (wallclock.Reading, error) { return clock, nil }
	}))
	c.topic = c.createTopic("hour", 1,
		map[string]string{topicconfig.SegmentBytes: "1048576", topicconfig.RetentionMs: "3600000"}, c.names...)
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].fill(r, 3<<20)
	end := c.catalogued("a", r, 1).End
	c.duties("a")
	if last, _ := c.state().LastSegment(r); last.SealedAt != sealing.UnixMilli() {
		t.Fatalf("seal time %d was changed by a clock that is not proven, want %d", last.SealedAt, sealing.UnixMilli())
	}
	clock.Proven = true
	c.duties("a")
	if last, _ := c.state().LastSegment(r); last.SealedAt != now.UnixMilli() {
		t.Fatalf("seal time %d, want %d", last.SealedAt, now.UnixMilli())
	}
	clock.Now = now.Add(2 * time.Hour)
	c.duties("a")
	if start := c.rangeOf(r).LogStart; start < end {
		t.Fatalf("log start %d two hours later, want %d or more", start, end)
	}
}

func TestDuties_RetentionByBytesKeepsAtLeastWhatIsConfigured(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.topic = c.createTopic("small", 1,
		map[string]string{topicconfig.SegmentBytes: "1048576", topicconfig.RetentionBytes: "2000000"}, c.names...)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	value := strings.Repeat("v", 64<<10)
	for range 80 {
		a.mustProduce(r, value)
	}
	log := a.store.Get(r)
	c.await("retention", func() bool { c.duties("a"); return log.Start() > 0 })
	c.await("the segments to be deleted", func() bool { c.duties("a"); return log.Info().Bytes < 2_000_000+2<<20 })
	if left := log.Info().Bytes; left < 2_000_000 {
		t.Fatalf("%d bytes are left", left)
	}
}

// F6: a topic that retains 1 MiB rolls its segments by that size, not by the default of 1 GiB. Otherwise nothing could
// be deleted. This includes data from before the setting, even if nothing is written afterwards.
func TestDuties_SmallRetentionClosesLargeSegments(t *testing.T) {
	t.Parallel()
	const kept = 1 << 20
	c := newCluster(t, 3, 1)
	bounded := map[string]string{topicconfig.RetentionBytes: fmt.Sprint(kept)}
	c.topic = c.createTopic("many", 4, bounded, c.names...)
	value := strings.Repeat("v", 64<<10)
	for i := range 4 {
		r := c.r(i)
		c.lead("a", r)
		for range 60 {
			c.nodes["a"].mustProduce(r, value)
		}
		for _, name := range c.names {
			log := c.nodes[name].store.Get(r)
			c.await(string(name)+" to delete old segments",
				func() bool { c.duties("a"); return log.Info().Bytes < 2*kept+65<<10 })
			if left := log.Info().Bytes; left < kept {
				t.Fatalf("%d bytes are left on %s", left, name)
			}
		}
	}
	c.topic = c.createTopic("idle", 1, nil, c.names...)
	r := c.r(0)
	c.lead("a", r)
	for range 60 {
		c.nodes["a"].mustProduce(r, value)
	}
	c.duties("a")
	if n := len(c.nodes["a"].store.Get(r).Segments()); n != 1 {
		t.Fatalf("%d segments in a topic with unlimited retention", n)
	}
	c.mustPropose(&fsm.AlterTopicConfig{Topic: c.topic, Set: bounded})
	c.catalogued("a", r, 1)
}

// A follower that was down while retention passed its log end restarts at the log start, with the producer state (D3,
// B8).
func TestDuties_FollowerBelowTheLogStartIsReset(t *testing.T) {
	c := newCluster(t, 3, 1)
	c.topic = c.createTopic("small", 1,
		map[string]string{topicconfig.SegmentBytes: "1048576", topicconfig.RetentionBytes: "1000000"}, c.names...)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	if res := c.answer(a.send(r, -1, idempotent(9, 0, "mine"))); res.Err != nil {
		t.Fatal(res.Err)
	}
	c.awaitSame("a", r)
	c.kill("c")
	value := strings.Repeat("v", 64<<10)
	for range 80 {
		a.mustProduce(r, value)
	}
	c.await("retention to move the log start", func() bool { c.duties("a"); return c.rangeOf(r).LogStart > 0 })
	n := c.start("c")
	c.awaitSame("a", r)
	if got := n.engine.Metrics().Resets; got != 1 {
		t.Fatalf("%d resets, want 1", got)
	}
	c.lead("c", r)
	if res := c.answer(n.send(r, -1, idempotent(9, 0, "mine"))); res.Err != nil || res.Base != 0 {
		t.Fatalf("D3/D4: a duplicate of a record that retention removed: %+v", res)
	}
}

func TestDeleteRecords(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	for i := range 10 {
		a.mustProduce(r, fmt.Sprint(i))
	}
	ctx := context.Background()
	if start, err := a.engine.DeleteRecords(ctx, r, 4); err != nil || start != 4 {
		t.Fatalf("%d %v", start, err)
	}
	if at, err := a.engine.StartOffset(r, vtop.AnyEpoch); err != nil || at.Offset != 4 {
		t.Fatalf("%+v %v", at, err)
	}
	if _, err := a.engine.DeleteRecords(ctx, r, 11); !errors.Is(err, vtop.ErrOffsetOutOfRange) {
		t.Fatalf("above the high watermark: %v", err)
	}
	if start, err := a.engine.DeleteRecords(ctx, r, -1); err != nil || start != 10 {
		t.Fatalf("%d %v", start, err)
	}
	a.mustProduce(r, "goes on")
	// A replica that starts now either receives a batch from below the log start or is reset. Both give the same log.
	c.kill("b")
	c.start("b")
	c.awaitSame("a", r)
}

// E4: a replica that is not in the metadata, and whose topic was not deleted, is set aside intact and never deleted.
func TestStart_SetsAsideAnUnknownReplica(t *testing.T) {
	c := newCluster(t, 3, 1, withCrashFS())
	r := c.r(0)
	c.lead("a", r)
	c.nodes["a"].mustProduce(r, "x")
	c.awaitSame("a", r)
	stranger := vtop.Range{Topic: uuid()}
	if _, err := c.nodes["b"].store.Create(stranger, 7, 0); err != nil {
		t.Fatal(err)
	}
	c.kill("b")
	b := c.start("b")
	c.await("the unknown replica to be set aside", func() bool { return b.store.Get(stranger) == nil })
	c.awaitSame("a", r)
	kept, err := c.fs["b"].ReadDir(filepath.Join(c.dirs["b"], "aside"))
	if err != nil || len(kept) != 2 || !strings.HasPrefix(kept[0], stranger.Topic.String()) {
		t.Fatalf("aside holds %q: %v", kept, err)
	}
	files, err := c.fs["b"].ReadDir(filepath.Join(c.dirs["b"], "aside", kept[0]))
	if err != nil || len(files) == 0 {
		t.Fatalf("set aside without its files: %q %v", files, err)
	}
}

func TestTopicDeletion_RemovesTheDirectories(t *testing.T) {
	c := newCluster(t, 3, 2)
	r := c.r(0)
	c.lead("a", r)
	a := c.nodes["a"]
	a.mustProduce(r, "x")
	c.awaitSame("a", r)
	c.mustPropose(&fsm.DeleteTopic{ID: c.topic})
	for _, n := range c.nodes {
		c.await("the directories to be removed", func() bool { return n.store.Get(r) == nil && n.store.Get(c.r(1)) == nil })
	}
	if res := a.produce(r, "y"); !errors.Is(res.Err, vtop.ErrUnknownRange) {
		t.Fatalf("%+v", res)
	}
}

// A follower applies the seal and the deletion of a segment together, and no later record closes its tail.
func TestDuties_FollowerDeletesATailThatItNeverSawInTheCatalogue(t *testing.T) {
	c := newCluster(t, 3, 1)
	r := c.r(0)
	epoch, a, b := c.lead("a", r), c.nodes["a"], c.nodes["b"]
	a.mustProduce(r, "x", "y")
	c.awaitSame("a", r)
	resume := b.lag()
	if _, err := a.store.Get(r).CloseTail(epoch); err != nil {
		t.Fatal(err)
	}
	c.catalogued("a", r, 1)
	c.mustPropose(&fsm.MoveLogStart{Range: r, Epoch: epoch, Start: 2})
	slow := &b.engine.slots.get(r, false).slow
	slow.Lock()
	resume()
	c.await("b to apply both", func() bool { return b.machine.Applied() >= c.state().Index() })
	slow.Unlock()
	c.await("b to delete the records", func() bool {
		c.duties("b")
		return !slices.ContainsFunc(b.store.Get(r).Segments(), func(s storage.SegmentInfo) bool { return s.Bytes > 0 })
	})
}
