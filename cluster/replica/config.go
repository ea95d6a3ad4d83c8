package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
)

// Network is how the engine calls other nodes; transport.Nodes implements it. The methods look up the node's address,
// are called concurrently, and return when ctx ends. Their errors match the sentinels that the other node returned.
type Network interface {
	transport.Peers
	// Dial opens a replication stream to a node.
	Dial(ctx context.Context, to vtop.NodeName) (*transport.Stream, error)
}

// Config configures an Engine. All fields without a default are required.
type Config struct {
	Self vtop.NodeName
	// Incarnation returns the incarnation of this process. It is called once CaughtUp is true.
	Incarnation func() vtop.Incarnation
	Machine     *fsm.Machine
	Store       *storage.Store
	Network     Network
	// Propose sends a command to the Raft leader and waits until this node has applied it. An error means that the
	// outcome is unknown. A refusal is returned in the outcome, not as an error.
	Propose func(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error)
	// CaughtUp reports whether this process has applied everything that was committed when it started. Once true, it
	// stays true. Call Engine.Wake when it becomes true.
	CaughtUp func() bool
	// CatchUp waits until this node has applied all metadata changes that were committed before the call.
	CatchUp func(ctx context.Context) error
	// DiskFull reports whether the data disk of another node is nearly full. Default: always false.
	DiskFull func(vtop.NodeName) bool
	// Diverged is called before a log is truncated, quarantined or set aside, with the first offset that the metadata
	// contradicts, and the offset below which the replica knows its records to be committed. After an error, the log is
	// not truncated. Optional.
	Diverged func(r vtop.Range, log *storage.Log, from, known vtop.Offset) error
	// Tiers has the segments that have left the disks. It is required if the metadata has any.
	Tiers Tiers
	// RepairRate limits the repair jobs that this node requests, in bytes per second. With 0, the rate adapts to the
	// client load.
	RepairRate int64
	// SealStep lets tests inject events between the steps of a seal. The sealing goroutine calls it without holding a
	// lock. Optional.
	SealStep func(r vtop.Range, step SealStep)
	// BeforeMarkers lets tests delay the goroutine that writes the markers of applied decisions. That goroutine calls it
	// without holding a lock. Optional.
	BeforeMarkers func()
	Log           hclog.Logger

	// AckTimeout is how long an admitted batch may wait for a majority before it fails with vtop.ErrTimeout. Default 30
	// s.
	AckTimeout time.Duration
	// FenceTimeout bounds one round of asking for promises. Default 3 s.
	FenceTimeout time.Duration
	// StallTimeout is how long a lagging replica may make no progress before the leader restarts its replication. After
	// twice that time, the leader reconnects. Default 10 s.
	StallTimeout time.Duration
	// DutyInterval is the interval of the duties: reporting floors, rolling, sealing and retention. Default 1 s. If it
	// is negative, they run only when a test calls Engine.Duties.
	DutyInterval time.Duration
	// SealTimeout is how long a seal waits for the closed tail to be committed and catalogued before it fails with
	// *transport.NotCommittedError. Default 20 s.
	SealTimeout time.Duration
	// RepairHold is how long retention and compaction wait for a repair that makes no progress. It is also
	// compaction.Config.Patience. Default 2 min.
	RepairHold time.Duration
	// TargetInterval is how often a leader compares the replicas of its ranges with their targets. It also does so
	// after every change. Default 5 s. If it is negative, this happens only when a test calls Engine.FollowTargets.
	TargetInterval time.Duration
	// Now returns the wall-clock time for timestamps in the metadata. Expiry returns the time that retention uses, or
	// the reason why no record may expire now. wallclock.Clock provides both. Default: the system clock, always
	// trusted.
	Now    func() time.Time
	Expiry func() (wallclock.Reading, error)
}

func (c Config) withDefaults() (Config, error) {
	if c.Self == "" || c.Incarnation == nil || c.Machine == nil || c.Store == nil || c.Network == nil ||
		c.Propose == nil || c.CaughtUp == nil ||
		c.CatchUp == nil {
		return c, errors.New("replica engine: Self, Incarnation, Machine, Store, Network, Propose, CaughtUp and CatchUp " +
			"must be set")
	}
	if c.Log == nil {
		c.Log = hclog.NewNullLogger()
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.DiskFull == nil {
		c.DiskFull = func(vtop.NodeName) bool { return false }
	}
	if c.Expiry == nil {
		c.Expiry = func() (wallclock.Reading, error) { return wallclock.Reading{Now: c.Now()}, nil }
	}
	c.AckTimeout = cmp.Or(c.AckTimeout, 30*time.Second)
	c.FenceTimeout = cmp.Or(c.FenceTimeout, 3*time.Second)
	c.StallTimeout = cmp.Or(c.StallTimeout, 10*time.Second)
	c.DutyInterval = cmp.Or(c.DutyInterval, time.Second)
	c.TargetInterval = cmp.Or(c.TargetInterval, 5*time.Second)
	c.SealTimeout = cmp.Or(c.SealTimeout, 20*time.Second)
	c.RepairHold = cmp.Or(c.RepairHold, 2*time.Minute)
	return c, nil
}
