package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/wait"
)

const (
	// reportEvery is the time between two reports of the progress.
	reportEvery = 3 * time.Second
	// maxCompactionHold is how long a point holds compaction back at most, so that a slow store cannot fill the disks.
	maxCompactionHold = 10 * time.Minute
)

// attempt takes one point on the Raft leader.
type attempt struct {
	*Service
	id     uint64
	stock  *stock
	anchor string
	// routine is set if the attempt need not list the store. Otherwise listed counts the objects that it has found.
	routine bool
	listed  int
	samples lastUploads
	// undecided has the topics that open transactions have in the point's state.
	undecided map[vtop.TopicID]bool
	// stopReports may be called more than once.
	stopReports func()

	uploaded, waiting atomic.Int64
	// released is set once compaction need not wait any more. impatient is set once a range has used up
	// the patience.
	released, impatient atomic.Bool
	// outage is nil once it has been reported.
	outage atomic.Pointer[outage]
}

func newAttempt(s *Service, routine bool) *attempt {
	return &attempt{Service: s, id: rand.Uint64() | 1, routine: routine}
}

// run starts from a state, and returns the finished point.
func (a *attempt) run(ctx context.Context, before *fsm.State) (_ *archive.Point, err error) {
	if err := a.WhyOff(); err != nil {
		return nil, err
	}
	a.stopReports = parallel.Background(ctx, a.report)
	defer a.stopReports()
	if a.stock, err = takeStock(ctx, a.Config, before, a.routine); err != nil {
		return nil, err
	}
	purges, err := archive.ListPurges(ctx, a.Store, a.Cluster())
	if err != nil {
		return nil, err
	}
	removeAnchor, err := a.placeAnchor(ctx, before)
	if err != nil {
		return nil, err
	}
	defer removeAnchor()
	if err := a.uploadAhead(ctx, before); err != nil {
		return nil, err
	}
	begin := &fsm.BeginPoint{ID: a.id, After: before.Backups().Last.ID, At: a.Clock.Now().UnixMilli()}
	if err := a.Commit(ctx, begin); err != nil {
		return nil, fmt.Errorf("begin the point: %w", err)
	}
	st := a.Machine.State()
	if st.Backups().Open.ID != a.id {
		return nil, errors.New("another node has begun a point")
	}
	if a.routine && st.Backups().Requested > before.Backups().Last.Index { // the point answers that request too
		a.routine = false
		if a.stock, err = takeStock(ctx, a.Config, before, false); err != nil {
			return nil, err
		}
	}
	a.undecided = undecidedTopics(st)
	p, err := metadataOf(st, a.Key)
	if err == nil {
		err = a.addRecords(ctx, st, p)
	}
	if err != nil {
		return nil, err
	}
	outlive(p, purges, st.Cluster().Level)
	summarize(p, a.Machine.State())
	if err := a.holdIfShorter(ctx, p); err != nil {
		return nil, err
	}
	a.stock = nil // frees its memory
	return p, a.finish(ctx, st, p)
}

// report publishes the progress of a long attempt, and releases compaction.
func (a *attempt) report(ctx context.Context) {
	for range wait.Ticks(ctx, reportEvery) {
		a.reportOutage(ctx)
		b := a.Machine.State().Backups()
		cmd := &fsm.ReportPoint{ID: a.id, ReleaseCompaction: b.HoldsCompaction && a.released.Load(),
			Progress: fsm.PointProgress{Uploaded: a.uploaded.Load(), Waiting: max(a.waiting.Load(), 0), Running: true}}
		if cmd.ReleaseCompaction || cmd.Progress != b.Progress {
			_ = a.Commit(ctx, cmd) // or at the next tick
		}
	}
}

// rangesInFlight is the number of ranges that keeps the uploaders of all nodes busy.
func rangesInFlight(st *fsm.State) int { return smallUploads * st.NodeCount() }

// uploadAhead uploads the sealed segments before the point begins, so that it is open only for the rest.
func (a *attempt) uploadAhead(ctx context.Context, st *fsm.State) error {
	a.waiting.Store(a.stock.missingBytes(st))
	return parallel.Each(ctx, slices.Collect(st.Ranges()), rangesInFlight(st),
		func(ctx context.Context, rg *fsm.Range) error {
			if _, err := a.uploadSealed(ctx, st, rg, rg.CatalogueEnd); errors.Is(err, errStore) {
				return err
			}
			return nil // the point tries again
		})
}

// addRecords uploads what the store lacks of a state. The compacted ranges go first, because their passes wait.
func (a *attempt) addRecords(ctx context.Context, st *fsm.State, p *archive.Point) error {
	var compacted, others []*rangeBackup
	out := maps.Collect(p.Ranges())
	for t := range st.StoredTopics() {
		list := &others
		if topicconfig.Parse(t.Settings()).Compact {
			list = &compacted
		}
		for rg := range st.RangesOfTopic(t.ID) {
			*list = append(*list, &rangeBackup{attempt: a, st: st, rg: rg, out: out[rg.ID], slices: a.stock.slices(rg.ID)})
		}
	}
	a.waiting.Store(a.stock.missingBytes(st))
	defer time.AfterFunc(maxCompactionHold, func() { a.released.Store(true) }).Stop()
	for _, ranges := range [][]*rangeBackup{compacted, others} {
		if err := a.packRanges(ctx, st, ranges); err != nil {
			return err
		}
		if err := parallel.Each(ctx, ranges, rangesInFlight(st),
			func(ctx context.Context, b *rangeBackup) error { return b.run(ctx) }); err != nil {
			return err
		}
		a.released.Store(true)
	}
	return nil
}

// noteUpload counts an object that a node has uploaded.
func (a *attempt) noteUpload(node vtop.NodeName, id vtop.Range, o archive.Object) {
	a.uploaded.Add(o.Bytes)
	a.samples.add(node, id, o)
}

// finish writes the point of a state, once this node has found the uploads.
func (a *attempt) finish(ctx context.Context, st *fsm.State, p *archive.Point) error {
	object, err := p.Encode()
	if err != nil {
		return err
	}
	if err := a.rideOut(ctx, func() error { return a.findUploads(ctx, st, p) }); archive.Lost(err) {
		return fmt.Errorf("node %s does not see an upload. If this repeats, check that all nodes have the same store: %w",
			a.Self, err)
	} else if err != nil {
		return err
	}
	write := func() error { return archive.WriteAndCompare(ctx, a.Store, p.Key().String(), object) }
	if err := a.rideOut(ctx, write); err != nil {
		return err
	}
	end := &fsm.EndPoint{Point: p.Point, Failure: whyPartial(p), Views: a.askForViews(ctx, p.Key().String())}
	end.Keyless = p.LacksPasswords() && feature.Enabled(feature.PointPasswords, p.Level)
	a.stopReports() // a late report of an outage would mark the finished point as failed
	if err := a.Commit(ctx, end); err != nil {
		return fmt.Errorf("finish the point: %w", err)
	}
	return nil
}
