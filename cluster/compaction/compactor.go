package compaction

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/pace"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/compact"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport"
)

// The limits of one node (I13). Further work waits for its turn, with at most two goroutines per range.
const (
	// maxPasses limits the passes that this node leads at the same time.
	maxPasses = 4
	// maxKeyMaps limits the key maps in memory. No map is kept while its round waits for another node, so nodes cannot
	// deadlock.
	maxKeyMaps = 2
	// maxCopies limits the segments that are copied at the same time. Each needs a buffer of one chunk.
	maxCopies = 4
)

// Replicas is the owner of this node's logs.
type Replicas interface {
	// Log returns the log of this node's replica, or nil if the replica is not open and usable.
	Log(r vtop.Range) *storage.Log
	// Seal seals the segments of a log that the catalogue lists.
	Seal(log *storage.Log)
	// Switch makes a prepared segment part of the log, if the catalogue still lists it.
	Switch(log *storage.Log, seg *fsm.Segment) error
}

// Config configures a Compactor. All fields are required.
type Config struct {
	Self     vtop.NodeName
	Machine  *fsm.Machine
	Replicas Replicas
	Peers    transport.Peers
	// Propose returns nil once the metadata has accepted the command and this node has applied it. It has a timeout.
	Propose func(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error)
	// Expiry returns the time, or the reason why the clock is not trusted. No pass starts or ends without it.
	Expiry func() (wallclock.Reading, error)
	// Pressure returns the client load of this node, from 0 to 100.
	Pressure func() int
	// Go runs fn in a goroutine that the owner waits for. It returns false if the owner is closing.
	Go func(fn func()) bool
	// Patience is how long a round waits for followers that its majority does not need, and how long a failure may last
	// before Stuck reports it.
	Patience time.Duration
	Log      hclog.Logger
}

// Compactor runs the compaction of all ranges of one node. All methods are safe for concurrent use.
type Compactor struct {
	cfg  Config
	ctx  context.Context
	pace *pace.Pacer

	passes, keyMaps, copies *semaphore.Weighted

	savedBytes, completed, computed, copied atomic.Uint64
	runningPasses                           atomic.Int64

	mu       sync.Mutex
	replicas map[vtop.Range]*replica
}

// New returns a Compactor whose work ends with ctx.
func New(ctx context.Context, cfg Config) *Compactor {
	return &Compactor{cfg: cfg, ctx: ctx, pace: pace.New(cfg.Pressure), replicas: map[vtop.Range]*replica{},
		passes: semaphore.NewWeighted(maxPasses), keyMaps: semaphore.NewWeighted(maxKeyMaps),
		copies: semaphore.NewWeighted(maxCopies)}
}

// find returns the compaction state of a range, or nil if it has none.
func (c *Compactor) find(id vtop.Range) *replica {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.replicas[id]
}

// replicaOf returns the compaction state of a range, and creates it on first use.
func (c *Compactor) replicaOf(rg *fsm.Range) *replica {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := c.replicas[rg.ID]
	if r == nil {
		r = &replica{c: c, id: rg.ID, inherited: openRound(rg)}
		c.replicas[rg.ID] = r
	}
	return r
}

// Forget drops the state of a range that has no replica on this node any more.
func (c *Compactor) Forget(id vtop.Range) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.replicas, id)
}

// Follow starts to bring a replica in line with the catalogue, if that is needed. Call it after each change of the
// range, and regularly while the log grows or Follow returns true. It does not block.
func (c *Compactor) Follow(st *fsm.State, rg *fsm.Range) (busy bool) {
	compacts := configOf(st, rg).Compact
	if !compacts && !c.mayHaveOutputs(rg) {
		return false
	}
	r, log := c.replicaOf(rg), c.cfg.Replicas.Log(rg.ID)
	if log == nil {
		return false
	}
	size := log.Info().Bytes
	if before := r.size.Swap(size); compacts && before > 0 && size > before {
		c.pace.Wrote(size - before)
	}
	return r.updateIfNeeded(rg, log)
}

// mayHaveOutputs reports whether a range can have compacted or prepared segments from an earlier cleanup policy.
func (c *Compactor) mayHaveOutputs(rg *fsm.Range) bool {
	if rg.Compaction.Rounds > 0 || rg.Compacted() || c.find(rg.ID) != nil {
		return true
	}
	if !rg.Compaction.Recovered {
		return false
	}
	log := c.cfg.Replicas.Log(rg.ID) // the change of the policy may be lost too
	return log != nil && slices.ContainsFunc(log.Segments(), func(s storage.SegmentInfo) bool { return s.Generation > 0 })
}

// Readable reports whether consumers may read the replica at an offset. They may not while the segment there is more
// than one round behind the catalogue. It could have a value whose tombstone is gone on other replicas, and a consumer
// that continued on one of them would never learn of the deletion (I2).
func (c *Compactor) Readable(log *storage.Log, offset vtop.Offset) bool {
	r, st := c.find(log.Range()), c.cfg.Machine.State()
	rg, ok := st.Range(log.Range())
	if !ok || offset >= rg.Compaction.End || r != nil && r.matches(rg, log) {
		return true
	}
	want, ok := st.SegmentAt(rg.ID, offset)
	have := segmentAt(log.Segments(), offset)
	switch {
	case !ok, want.Generation == 0, have.Root == want.Root:
		return true
	case have.Hole != "":
		return true // the read reports the damage
	case have.Generation > want.Generation:
		return rg.Compaction.Recovered // the catalogue can still adopt the segment
	}
	oneRoundBehind := slices.ContainsFunc(rg.Compaction.Last.Steps, func(step fsm.CompactionStep) bool {
		return slices.Contains(step.Inputs, have.Root)
	})
	return oneRoundBehind && !c.tombstonesExpireSoon(st, rg)
}

// tombstonesExpireSoon reports whether the tombstones of the last round have used half of their retention. A consumer
// that read one of the round's inputs now would have too little time to reach them (I2).
func (c *Compactor) tombstonesExpireSoon(st *fsm.State, rg *fsm.Range) bool {
	clock, doubt := c.cfg.Expiry()
	half := configOf(st, rg).DeleteRetention / 2
	return slices.ContainsFunc(rg.Compaction.Progress.Marks, func(m fsm.CompactionMark) bool {
		return m.End > rg.Compaction.Last.From && (doubt != nil || clock.Now.Sub(time.UnixMilli(m.At)) >= half)
	})
}

// Outdated reports whether a log lacks a compacted segment of the catalogue.
func Outdated(st *fsm.State, log *storage.Log) bool {
	local := log.Segments()
	for seg := range st.Catalogue(log.Range()) {
		if have := segmentAt(local, seg.Base); have.Generation < seg.Generation && have.Hole == "" {
			return true
		}
	}
	return false
}

// Stuck returns the reason for each range whose compaction has been failing on this node for Config.Patience.
func (c *Compactor) Stuck() map[vtop.Range]error {
	c.mu.Lock()
	defer c.mu.Unlock()
	st, out := c.cfg.Machine.State(), map[vtop.Range]error{}
	for id, r := range c.replicas {
		if err := r.whyStuck(st); err != nil {
			out[id] = err
		}
	}
	return out
}

// Metrics is a snapshot of the counters and gauges of one node.
type Metrics struct {
	// SavedBytes counts the bytes that compaction has freed on this node's disk.
	SavedBytes uint64
	// Passes counts the passes that this node has completed as leader.
	Passes uint64
	// Computed and Copied count the outputs that this node computed itself, and that it copied from another node.
	Computed, Copied uint64
	// Running is the number of passes that this node leads now. Stuck is the number of ranges that Stuck returns.
	Running, Stuck int
}

// Metrics returns a snapshot.
func (c *Compactor) Metrics() Metrics {
	return Metrics{SavedBytes: c.savedBytes.Load(), Passes: c.completed.Load(), Computed: c.computed.Load(),
		Copied: c.copied.Load(), Running: int(c.runningPasses.Load()), Stuck: len(c.Stuck())}
}

// configOf returns the settings of a range's topic, or the zero value if the topic sets no cleanup policy.
func configOf(st *fsm.State, rg *fsm.Range) (cfg topicconfig.Config) {
	if topic, ok := st.Topic(rg.ID.Topic); ok && topic.Settings()[topicconfig.CleanupPolicy] != "" {
		cfg, _ = imports.Deletion(topic)
	}
	return cfg
}

// LogOf describes a range to the planner.
func LogOf(st *fsm.State, rg *fsm.Range, cfg topicconfig.Config) compact.Log {
	p := rg.Compaction.Progress
	log := compact.Log{Start: rg.LogStart, End: rg.Floor,
		Progress: compact.Progress{Clean: p.Clean, Unreadable: p.Unreadable},
		Policy: compact.Policy{DeleteRetention: cfg.DeleteRetention, MinLag: cfg.MinCompactionLag,
			MaxLag: cfg.MaxCompactionLag, Retention: cfg.RetentionTime, MinDirtyRatio: cfg.MinDirtyRatio,
			SegmentBytes: cfg.RollBytes()}}
	for _, m := range p.Marks {
		log.Progress.Marks = append(log.Progress.Marks, compact.Mark(m))
	}
	for seg := range st.Catalogue(rg.ID) {
		log.Segments = append(log.Segments,
			compact.Segment{Base: seg.Base, End: seg.End, Bytes: seg.Bytes, SealedAt: seg.SealedAt})
	}
	return log
}
