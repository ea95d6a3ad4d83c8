package drill

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Admin is the part of the admin API that a drill uses. Its methods must be safe for concurrent use and return when
// ctx ends. Drill goes to the given node; all other calls go to any node that responds. Errors from nodes are of type
// *adminapi.Error.
type Admin interface {
	Status(ctx context.Context) (*adminapi.Status, error)
	Nodes(ctx context.Context) ([]adminapi.Node, error)
	CreateTopic(ctx context.Context, req adminapi.CreateTopicRequest) (*adminapi.TopicDetail, error)
	DeleteTopic(ctx context.Context, name string) error
	Leases(ctx context.Context, topic string) ([]adminapi.Lease, error)
	Lease(ctx context.Context, topic string, n int32) (*adminapi.LeaseDetail, error)
	TransferLease(ctx context.Context, topic string, n int32, to string) (*adminapi.LeaseDetail, error)
	SafeToStop(ctx context.Context, node string) (*adminapi.SafeToStop, error)
	Drill(ctx context.Context, node adminapi.Node, req adminapi.DrillRequest) (*adminapi.DrillResult, error)
	SubmitRepairs(ctx context.Context, req adminapi.RepairRequest) ([]adminapi.Repair, error)
	Repair(ctx context.Context, id uint64) (*adminapi.Repair, error)
	CancelRepair(ctx context.Context, id uint64) (*adminapi.Repair, error)
	Seal(ctx context.Context, topic string, n int32, req adminapi.SealRequest) (*adminapi.SealResult, error)
	Scrub(ctx context.Context, req adminapi.ScrubRequest, found func(adminapi.ScrubVerdict) error) (*adminapi.ScrubSummary,
		error)
}

// Progress receives progress reports. Its methods must be safe for concurrent use.
type Progress interface {
	// Event reports one event as a line of text.
	Event(text string)
	// Tick is called about once per second while the load runs.
	Tick(now Snapshot)
}

// Snapshot is the state of a running drill.
type Snapshot struct {
	Elapsed, Duration time.Duration
	// Acked is the number of records acknowledged in the last second. P99MS is their latency, or -1 if Acked is 0.
	Acked  int
	P99MS  float64
	Total  int64
	Faults int
	// Phase describes the current step.
	Phase string
	// Leases lists the number of ranges that each node leads, as "n1:2 n3:1".
	Leases string
}

// Config configures a drill. A zero value selects the default shown in parentheses.
type Config struct {
	// Kind is one of Kinds.
	Kind string
	// Topic is the topic to write to. If it is empty, the drill creates a topic, and deletes it at the end unless Keep
	// is set or a check failed.
	Topic string
	Keep  bool
	// Duration (2 min) is how long the drill injects faults. Interval (10 s) is the minimum time between faults.
	Duration, Interval time.Duration
	// Pause is how long a node is paused (5 s), has a slow disk (30 s) or is cut off (15 s).
	Pause time.Duration
	// SyncDelay (500 ms) is how much longer each sync of a slow disk takes.
	SyncDelay time.Duration
	// Patience (2 min) is how long the cluster may take to become healthy, or safe for the next fault.
	Patience time.Duration
	// Parallel (1) is the number of simultaneous faults.
	Parallel int
	// Ranges (3) and Replicas (3, or fewer on a small cluster) apply to a topic that the drill creates.
	Ranges, Replicas int
	// The drill writes PerSecond (500) records per second, of Size (256) bytes each.
	PerSecond, Size int
	// Transactions writes the records in transactions, aborts some, and reads only committed records.
	Transactions bool
	// Bootstrap lists Kafka addresses (those that the nodes advertise). Client adds client options, such as TLS.
	// They also apply to the default client, whose figures are therefore wrong if they change a timeout.
	Bootstrap []string
	Client    []kgo.Opt
	// Progress may be nil.
	Progress Progress
}

// maxRecords limits the records of one drill, because it tracks all of them in memory.
const maxRecords = 2_000_000

// Check fills in defaults and validates the configuration.
func (c *Config) Check() error {
	c.Duration = cmp.Or(c.Duration, 2*time.Minute)
	c.Interval = cmp.Or(c.Interval, 10*time.Second)
	c.Pause = cmp.Or(c.Pause, kindOf(c.Kind).length, 5*time.Second)
	c.SyncDelay = cmp.Or(c.SyncDelay, 500*time.Millisecond)
	c.Patience = cmp.Or(c.Patience, 2*time.Minute)
	c.Parallel = cmp.Or(c.Parallel, 1)
	c.Ranges = cmp.Or(c.Ranges, 3)
	c.PerSecond = cmp.Or(c.PerSecond, 500)
	c.Size = cmp.Or(c.Size, 256)
	switch {
	case !slices.Contains(Kinds(), c.Kind):
		return fmt.Errorf("unknown drill %q: want one of %v", c.Kind, Kinds())
	case c.Duration < 0 || c.Interval < 0 || c.Patience < 0:
		return fmt.Errorf("duration %s, interval %s, patience %s: all must be positive", c.Duration, c.Interval, c.Patience)
	case c.Pause < time.Millisecond || c.Pause > adminapi.MaxDrillPause:
		return fmt.Errorf("pause of %s: want up to %s", c.Pause, adminapi.MaxDrillPause)
	case c.SyncDelay < time.Millisecond || c.SyncDelay > limits.DrillSyncDelay:
		return fmt.Errorf("sync delay of %s: want 1ms to %s", c.SyncDelay, limits.DrillSyncDelay)
	case c.Parallel < 1:
		return fmt.Errorf("%d simultaneous faults: want 1 or more", c.Parallel)
	case c.Ranges < 1 || c.Ranges > 100 || c.Replicas < 0:
		return fmt.Errorf("%s with %s: want 1 to 100 ranges, and at least 1 replica", phrase.Counted(c.Ranges, "range"),
			phrase.Counted(c.Replicas, "replica"))
	case c.Size < audit.MinPayload || c.Size > 1<<20:
		return fmt.Errorf("records of %s: want %d to %d", phrase.Counted(c.Size, "byte"), audit.MinPayload, 1<<20)
	case c.PerSecond < 1:
		return fmt.Errorf("%d records per second: want 1 or more", c.PerSecond)
	case c.Duration.Seconds()*float64(c.PerSecond) > maxRecords:
		return fmt.Errorf("%s at %d records per second exceeds the %d records that a drill can track: use a "+
			"shorter time or a lower rate", c.Duration, c.PerSecond, maxRecords)
	}
	return nil
}
