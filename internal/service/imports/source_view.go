package imports

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
)

// viewTime limits one View, and groupsTime its part about groups.
const viewTime, groupsTime = 15 * time.Second, 10 * time.Second

// SourceRange names a partition.
type SourceRange struct {
	Topic string
	Index int32
}

func (r SourceRange) String() string { return fmt.Sprint(r.Topic, "/", r.Index) }

// Ends are the log start, the last stable offset and the high watermark of a partition, unless Err is set.
type Ends struct {
	Start, Stable, End vtop.Offset
	Err                error
}

// View is what the clients of a cluster have done so far.
type View struct {
	// At is before all of its requests.
	At time.Time
	SourceMetadata
	Ends   map[SourceRange]Ends
	Groups map[string]*SourceGroup
	// Listed has the sorted names of all groups, unless Unlisted says why it may lack some.
	Listed   []string
	Unlisted error
}

// Query selects the contents of a View.
type Query struct {
	// Cluster is the expected id. Topics are those whose ends are needed.
	Cluster string
	Topics  []string
	// Groups are read even if no broker lists them. AllGroups adds the listed ones.
	Groups    []string
	AllGroups bool
}

// View reads the members, the offsets, the topics and the ends, in that order. So the offsets of a group without
// members are its last ones, belong to the topics of the result, and are not above its ends.
func (c *Source) View(ctx context.Context, q Query) (*View, error) {
	ctx, cancel := context.WithTimeout(ctx, viewTime)
	defer cancel()
	v := &View{At: time.Now()}
	before, err := c.Metadata(ctx)
	if err = cmp.Or(err, before.CheckCluster(q.Cluster)); err != nil {
		return nil, err
	}
	c.readGroups(ctx, q, v)
	v.SourceMetadata, err = c.Metadata(ctx)
	if err = cmp.Or(err, v.CheckCluster(q.Cluster)); err != nil {
		return nil, err
	}
	v.Unlisted = cmp.Or(v.Unlisted, before.checkCoordinators(), v.checkCoordinators())
	v.Ends = c.ends(ctx, v.SourceMetadata, q.Topics)
	return v, nil
}

// Lists reports whether Listed has a group.
func (v *View) Lists(group string) bool {
	_, found := slices.BinarySearch(v.Listed, group)
	return found
}

// EndsOf also returns an error for a partition that was not read.
func (v *View) EndsOf(r SourceRange) Ends {
	if ends, ok := v.Ends[r]; ok {
		return ends
	}
	return Ends{Err: Refuse("if this lasts, check the source's brokers", "a partition is new, or has no leader")}
}

// Topic returns a topic, and an error unless it exists with that id.
func (m SourceMetadata) Topic(name string, id vtop.TopicID) (SourceTopic, error) {
	t, ok := m.Topics[name]
	if !ok {
		return t, kerr.UnknownTopicOrPartition
	}
	return t, t.CheckID(id)
}

// checkCoordinators fails while some groups have no coordinator, because no broker lists those.
func (m SourceMetadata) checkCoordinators() error {
	for _, leader := range m.Topics["__consumer_offsets"].Leaders {
		if !slices.Contains(m.Brokers, leader.Broker) {
			return kerr.CoordinatorNotAvailable
		}
	}
	return nil
}

// TopicsAhead returns those of the topics that are seen to have timestamps in the future, sorted.
func (c *Source) TopicsAhead(ctx context.Context, meta SourceMetadata, topics []string) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	for _, partitions := range meta.byLeader(topics) {
		for r, found := range c.offsets(ctx, partitions, ahead) {
			if found.err == nil {
				names = append(names, r.Topic)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// byLeader returns the partitions that each broker leads.
func (m SourceMetadata) byLeader(topics []string) map[int32][]SourcePartition {
	led := map[int32][]SourcePartition{}
	for _, name := range topics {
		for i := range m.Topics[name].Leaders {
			if p, err := m.Topics[name].Partition(int32(i)); err == nil {
				led[p.Leader.Broker] = append(led[p.Leader.Broker], p)
			}
		}
	}
	return led
}

// ends sends three requests to each broker.
func (c *Source) ends(ctx context.Context, meta SourceMetadata, topics []string) map[SourceRange]Ends {
	var mu sync.Mutex
	var brokers sync.WaitGroup
	out := map[SourceRange]Ends{}
	for _, partitions := range meta.byLeader(topics) {
		brokers.Go(func() {
			start := c.offsets(ctx, partitions, LogStart)
			stable, end := c.offsets(ctx, partitions, LastStable), c.offsets(ctx, partitions, LogEnd)
			mu.Lock()
			defer mu.Unlock()
			for r, e := range end {
				out[r] = Ends{start[r].offset, stable[r].offset, e.offset, cmp.Or(start[r].err, stable[r].err, e.err)}
			}
		})
	}
	brokers.Wait()
	return out
}
