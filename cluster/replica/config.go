package replica

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Network is what the engine needs of the peer plane. Both methods find the node's address themselves; they are
// called concurrently, and return when ctx ends.
type Network interface {
	// Dial opens a replication stream to a node.
	Dial(ctx context.Context, to vtop.NodeName) (*transport.Stream, error)
	Fence(ctx context.Context, to vtop.NodeName, req *peerpb.FenceRequest) (*peerpb.FenceResponse, error)
	ReadLog(ctx context.Context, to vtop.NodeName, req *peerpb.ReadLogRequest) (*peerpb.ReadLogResponse, error)
	LogEnds(ctx context.Context, to vtop.NodeName, req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error)
}

// Config is what an Engine is made of. All fields without a default are required.
type Config struct {
	Self vtop.NodeName
	// Incarnation is that of this process. It is asked for once CaughtUp is true.
	Incarnation func() vtop.Incarnation
	Machine     *fsm.Machine
	Store       *storage.Store
	Network     Network
	// Propose hands a command to the metadata leader and returns when it is applied on this node, or with an error if
	// that is not known. A refusal is in the outcome, not in the error.
	Propose func(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error)
	// CaughtUp reports whether this process has applied all that was committed when it started. It never turns
	// false again. Call Engine.Wake when it turns true.
	CaughtUp func() bool
	// CatchUp returns nil once this node has applied everything that the metadata had committed when it was called.
	CatchUp func(ctx context.Context) error
	// DiskFull says whether the data disk of another node is nearly full. Default: as if none were.
	DiskFull func(vtop.NodeName) bool
	// RepairRate in bytes a second limits the jobs that this node asks for; 0 leaves it to a budget that yields to
	// clients.
	RepairRate int64
	// SealStep is called between the steps of a seal, by the goroutine that seals and outside all locks, so that tests can
	// have the world change there. Optional.
	SealStep func(r vtop.Range, step SealStep)
	Log      hclog.Logger

	// AckTimeout is how long an admitted batch may wait for its majority before it is answered vtop.ErrTimeout.
	// Default 30 s.
	AckTimeout time.Duration
	// FenceTimeout bounds one round of asking for promises. Default 3 s.
	FenceTimeout time.Duration
	// StallTimeout is how long a replica that is behind may make no progress before its connection is built again.
	// Default 10 s.
	StallTimeout time.Duration
	// DutyInterval is the clock of floors, rolling, sealing and retention. Default 1 s; negative: only when Engine.Duties
	// is called, for tests.
	DutyInterval time.Duration
	// SealTimeout is how long a seal waits for the closed tail to be committed and catalogued before it is answered
	// *transport.NotCommittedError. Default 20 s.
	SealTimeout time.Duration
	// RepairHold is how long retention waits for a repair that makes no progress. Default 2 min.
	RepairHold time.Duration
	// TargetInterval is how often a leader looks whether its ranges have the replicas of their targets, beside at every
	// change. Default 5 s; negative: only when Engine.FollowTargets is called, for tests.
	TargetInterval time.Duration
	// Now gives the time that is stored and shown, Expiry the time by which records expire, or the reason why none may
	// expire now: wallclock.Clock has both. Default: the machine's clock, never in doubt.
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
	for _, d := range []struct {
		field *time.Duration
		value time.Duration
	}{
		{&c.AckTimeout, 30 * time.Second}, {&c.FenceTimeout, 3 * time.Second}, {&c.StallTimeout, 10 * time.Second},
		{&c.DutyInterval, time.Second}, {&c.TargetInterval, 5 * time.Second}, {&c.SealTimeout, 20 * time.Second},
		{&c.RepairHold, 2 * time.Minute},
	} {
		if *d.field == 0 {
			*d.field = d.value
		}
	}
	return c, nil
}
