package harness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/test/internal/well"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// mustEndWell is set once, before the first test.
var mustEndWell bool

// EveryClusterEndsWell makes each test of the package end with AwaitWell for its clusters. Call it in TestMain.
func EveryClusterEndsWell() { mustEndWell = true }

// EndsUnwell exempts the cluster from EveryClusterEndsWell. why says what the test leaves broken on purpose.
func (c *Cluster) EndsUnwell(why string) { c.unwell = why }

// KeepsAside allows the names in the node's store/aside that match a pattern of path.Match. why says which records in
// them the cluster has lost, or which release has set them aside.
func (n *Node) KeepsAside(pattern, why string) {
	n.cluster.T.Logf("%s may keep aside/%s: %s", n.Name, pattern, why)
	n.keeps = append(n.keeps, pattern)
}

// endWell runs when a test has ended.
func (c *Cluster) endWell() {
	switch {
	case !mustEndWell || c.T.Failed() || c.T.Skipped():
	case c.unwell != "":
		c.T.Logf("the cluster ends unwell on purpose: %s", c.unwell)
	default:
		if err := c.AwaitWell(0); err != nil {
			c.T.Error(err)
		}
	}
}

// AwaitWell waits until package well finds nothing, for limit or at least two minutes. It writes a record to every
// range, so it must be the last check of the records.
func (c *Cluster) AwaitWell(limit time.Duration) error {
	written := map[string]bool{}
	err := Within(atLeastMinTimeout(limit), func() error {
		state, err := c.observe(written)
		if findings := well.Check(state); err == nil && len(findings) > 0 {
			err = fmt.Errorf("%d findings:\n%s", len(findings), strings.Join(findings[:min(len(findings), 20)], "\n"))
		}
		if err != nil {
			time.Sleep(250 * time.Millisecond) // each attempt reads all disks
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("the cluster did not get well: %w", err)
	}
	return nil
}

// observe collects the input of well.Check. written has the ranges that have taken their record.
func (c *Cluster) observe(written map[string]bool) (state well.Cluster, err error) {
	var asked *Node
	var topics []adminapi.Topic
	for _, n := range c.Running() {
		disk, err := well.ReadDisk(vfs.OS(), filepath.Join(n.Dir, "store"))
		if err != nil {
			return state, err
		}
		state.Nodes = append(state.Nodes, well.Node{Name: n.Name, Disk: disk, Keeps: n.keeps})
		if status, err := n.Status(); asked == nil && err == nil && status.Ready {
			asked = n
		}
	}
	if asked == nil {
		return state, errors.New("no running node is ready")
	}
	var jobs []adminapi.Repair
	if err := errors.Join(asked.Get("/v1/repairs", &jobs), asked.Get("/v1/topics", &topics)); err != nil {
		return state, err
	}
	for _, j := range jobs {
		state.Repairs = append(state.Repairs, fmt.Sprintf("%s to %s is %s: %s", j.Range, j.Destination, j.Step, j.Waiting))
	}
	for _, topic := range topics {
		ranges, err := asked.observeTopic(topic.Name, state.Nodes, written)
		if err != nil {
			return state, err
		}
		state.Ranges = append(state.Ranges, ranges...)
	}
	return state, nil
}

func (n *Node) observeTopic(topic string, nodes []well.Node, written map[string]bool) (out []well.Range, err error) {
	var detail adminapi.TopicDetail
	var leases []adminapi.LeaseDetail
	if err := errors.Join(n.Get("/v1/topics/"+topic, &detail), n.Get("/v1/leases/"+topic, &leases)); err != nil {
		return nil, err
	}
	refusals := n.cluster.writeToAll(leases, written)
	for _, l := range leases {
		r := well.Range{Name: nameOf(l), Dir: fmt.Sprintf("%s-%d", l.TopicID, l.Range), NoWrites: refusals[l.Range],
			LostRecords: len(l.Losses) > 0}
		for _, rep := range l.Replicas {
			if rep.Role == "voter" && rep.State != "lost" {
				r.Voters = append(r.Voters, rep.Node)
			} else {
				r.Others = append(r.Others, rep.Node)
			}
		}
		r.Target = r.Voters
		if i := slices.IndexFunc(detail.Changing, func(c adminapi.ChangingRange) bool { return c.Range == r.Name }); i >= 0 {
			r.Target = detail.Changing[i].Target
		}
		if hasClosedSegments(nodes, r.Dir) { // one call for each range is slow if there are thousands
			err = errors.Join(err, n.readCatalogue(l, &r))
		}
		out = append(out, r)
	}
	return out, err
}

func nameOf(l adminapi.LeaseDetail) string { return fmt.Sprintf("%s/%d", l.Topic, l.Range) }

func hasClosedSegments(nodes []well.Node, dir string) bool {
	return slices.ContainsFunc(nodes, func(n well.Node) bool {
		segments := 0
		for file := range n.Entries[layout.RangesDir+"/"+dir].Files {
			if strings.HasSuffix(file, layout.Log) {
				segments++
			}
		}
		return segments > 1
	})
}

func (n *Node) readCatalogue(l adminapi.LeaseDetail, r *well.Range) error {
	var segments []adminapi.Segment
	err := n.Get(fmt.Sprintf("/v1/segments/%s/%d?node=%s", l.Topic, l.Range, l.Holder), &segments)
	r.SealedEnd = l.LogStart
	for _, s := range segments {
		if s.Catalogued && s.State != adminapi.SegmentTiered {
			r.SealedBytes, r.SealedEnd = r.SealedBytes+s.SizeBytes, max(r.SealedEnd, s.End)
		} else if s.State != adminapi.SegmentTiered {
			r.SealedEnd = min(r.SealedEnd, s.Base) // an open segment can begin below the log start
		}
	}
	return err
}

// writeToAll writes a record with acks=all to the ranges that have not taken one yet. It returns the refusals.
func (c *Cluster) writeToAll(leases []adminapi.LeaseDetail, written map[string]bool) map[int32]string {
	refusals := map[int32]string{}
	var records []*kgo.Record
	for _, l := range leases {
		if l.State != "serving" {
			refusals[l.Range] = fmt.Sprintf("it is %s: %s", l.State, cmp.Or(l.Reason, l.Needs))
		} else if !written[nameOf(l)] {
			records = append(records, &kgo.Record{Topic: l.Topic, Partition: l.Range, Key: []byte("well"),
				Value: Payload(NotInLedger, 64)})
		}
	}
	if len(records) == 0 {
		return refusals
	}
	var seeds []string
	for _, n := range c.Running() {
		seeds = append(seeds, n.Kafka)
	}
	client, err := c.connect(seeds, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(),
		kgo.RequiredAcks(kgo.AllISRAcks()))
	if err != nil {
		c.T.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := WithLimit(context.Background(), 30*time.Second)
	defer cancel()
	for _, res := range client.ProduceSync(ctx, records...) {
		if res.Err != nil {
			refusals[res.Record.Partition] = res.Err.Error()
		} else {
			written[fmt.Sprintf("%s/%d", res.Record.Topic, res.Record.Partition)] = true
		}
	}
	return refusals
}
