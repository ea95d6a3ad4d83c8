package repair

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport"
)

// Config configures a Runner. All fields without a default are required.
type Config struct {
	Self        vtop.NodeName
	Incarnation vtop.Incarnation
	Machine     *fsm.Machine
	Store       *storage.Store
	Peers       transport.Peers
	// Propose sends a command to the Raft leader and waits until this node has applied it. An error means that the
	// outcome is unknown. A refusal is returned in the outcome, not as an error.
	Propose func(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error)
	// CaughtUp reports whether this process has applied everything that was committed when it started. The runner does
	// nothing until then.
	CaughtUp func() bool
	// Follows returns the replica engine's view of a follower on this node.
	Follows func(r vtop.Range) Following
	// Wake makes the replica engine check a range again, because its replica was adopted or its directory may now be
	// created. It must not block.
	Wake func(r vtop.Range)
	// Alive reports whether another node appears to be running. Only such nodes are used as sources.
	Alive func(vtop.NodeName) bool
	// Pressure returns this node's client load, from 0 (idle) to 100, or a negative value if unknown. It is called ten
	// times per second during transfers.
	Pressure func() int
	Log      hclog.Logger

	// Chunks limits the memory of all transfers, in buffers of storage/manifest.ChunkSize bytes. Default 16.
	Chunks int
	// PerSource is how many concurrent requests one job sends to one source. Default 3.
	PerSource int
	// Patience is how long a job may make no progress in this process. It then fails with the reason for its last wait.
	// After adoption, time does not count while most voters of the range are lost. Default 24 h.
	Patience time.Duration
}

// Following is the replica engine's view of a replica on this node.
type Following struct {
	// HighWatermark is the last one received from the leader, or fsm.NoOffset.
	HighWatermark vtop.Offset
	// Why is the reason why the replica does not follow. It is empty if the replica follows.
	Why string
	// AwaitsReads is true while the leader waits for the voters to verify their records.
	AwaitsReads bool
}

func (c Config) withDefaults() (Config, error) {
	if c.Self == "" || c.Incarnation == 0 || c.Machine == nil || c.Store == nil || c.Peers == nil || c.Propose == nil ||
		c.CaughtUp == nil || c.Follows == nil || c.Wake == nil || c.Alive == nil || c.Pressure == nil || c.Log == nil {
		return c, errors.New("repair runner: Self, Incarnation, Machine, Store, Peers, Propose, CaughtUp, Follows, " +
			"Wake, Alive, Pressure and Log must be set")
	}
	if c.Chunks < 0 || c.PerSource < 0 {
		return c, errors.New("repair runner: Chunks and PerSource must not be negative")
	}
	c.Chunks = cmp.Or(c.Chunks, 16)
	c.PerSource = cmp.Or(c.PerSource, 3)
	c.Patience = cmp.Or(c.Patience, 24*time.Hour)
	return c, nil
}

// The limits of one node (I13).
const (
	// maxReceiving is how many jobs may receive segments at the same time. Other jobs wait.
	maxReceiving = 2
	// maxFollowing limits the unfinished jobs that have adopted their replica. At the limit, no new job begins.
	maxFollowing = 16
	// maxOpenSegments limits the partly received segments of one job. Each keeps its manifest in memory.
	maxOpenSegments = 4
)

// Timeouts of single calls. Every call is retried, so they only determine how soon a wait becomes visible.
const (
	sealTimeout    = time.Minute
	listTimeout    = 30 * time.Second
	reportTimeout  = 10 * time.Second
	proposeTimeout = 10 * time.Second
	chunkTimeout   = time.Minute
)
