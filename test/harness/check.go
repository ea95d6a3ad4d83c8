package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/test/internal/gaps"
)

// Read is one record read back.
type Read = audit.Read

// NotInLedger is the id of records that a test writes without its ledger.
const NotInLedger = audit.NotInLedger

// ReadAll reads the topic from the beginning up to the given end of each range (exclusive).
func ReadAll(t testing.TB, seeds []string, topic string, ends map[int32]int64, opts ...kgo.Opt) []Read {
	t.Helper()
	offsets := map[int32]kgo.Offset{}
	for r := range ends {
		offsets[r] = kgo.NewOffset().AtStart()
	}
	opts = append(append(ClientOptions(seeds), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: offsets})),
		opts...)
	client, err := kgo.NewClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := WithLimit(context.Background(), 2*time.Minute)
	defer cancel()
	ends = maps.Clone(ends)
	Eventually(t, time.Minute, "the gaps of "+topic, func() error { return gaps.LowerEnds(ctx, client, topic, ends) })
	var out []Read
	err = audit.ReadTo(ctx, client, ends, func(r *kgo.Record) {
		one, err := audit.ReadOf(r)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, one)
	})
	if err != nil {
		t.Fatalf("read back of %s up to %v: %v", topic, ends, err)
	}
	return out
}

// CheckLedger compares the records read back with the acknowledgements. It checks K1 at or above the log starts, K2,
// K4 including the order within each range, and the epochs of K6.
func CheckLedger(acks []Ack, read []Read, leases ...Lease) error {
	return Joined(audit.CheckLedger("TOPIC", acks, read, Starts(leases)))
}

// CheckPlainLedger is CheckLedger for a producer that isn't idempotent. It allows duplicates and reordering.
func CheckPlainLedger(acks []Ack, read []Read, leases ...Lease) error {
	return Joined(audit.CheckPlainLedger("TOPIC", acks, read, Starts(leases)))
}

// Starts returns the log start of each range.
func Starts(leases []Lease) map[int32]int64 {
	out := map[int32]int64{}
	for _, l := range leases {
		out[l.Range] = l.LogStart
	}
	return out
}

// Joined combines the first breaches into one error.
func Joined(breaches []audit.Breach) error {
	var errs []error
	for _, b := range breaches[:min(len(breaches), 10)] {
		errs = append(errs, b)
	}
	if more := len(breaches) - len(errs); more > 0 {
		errs = append(errs, fmt.Errorf("and %d more", more))
	}
	return errors.Join(errs...)
}

// VerifyLedger waits until all replicas have caught up, reads all records back, and fails the test on any breach of
// K1 to K5. It returns the records. opts configure the client that reads them.
func (c *Cluster) VerifyLedger(topic string, acks []Ack, opts ...kgo.Opt) []Read {
	c.T.Helper()
	leases := c.WaitCaughtUp(topic, 60*time.Second)
	ends := map[int32]int64{}
	for _, l := range leases {
		ends[l.Range] = l.HighWatermark
	}
	read := ReadAll(c.T, c.Bootstrap(), topic, ends, opts...)
	if err := CheckLedger(acks, read); err != nil {
		c.T.Error(err)
	}
	if err := c.CompareReplicas(leases); err != nil {
		c.T.Error(err)
	}
	c.T.Logf("%d records acknowledged, %d read back, %d ranges compared on disk", len(acks), len(read), len(leases))
	return read
}

// VerifyReadable is VerifyLedger for a cluster with missing replicas. It compares the records that the leaders serve
// with the ledger, and does not compare files.
func (c *Cluster) VerifyReadable(topic string, acks []Ack) {
	c.T.Helper()
	ends := map[int32]int64{}
	c.Eventually(60*time.Second, "all ranges of "+topic+" served up to their log end", func() error {
		leases, err := c.Leases(topic)
		if err != nil {
			return err
		}
		for _, l := range leases {
			if l.State != "serving" || l.HighWatermark != l.LogEnd {
				return fmt.Errorf("%+v", l)
			}
			ends[l.Range] = l.HighWatermark
		}
		return nil
	})
	read := ReadAll(c.T, c.Bootstrap(), topic, ends)
	if err := CheckLedger(acks, read); err != nil {
		c.T.Error(err)
	}
	c.T.Logf("%d records acknowledged, %d read back", len(acks), len(read))
}

// CompareReplicas compares the segment files of all replicas below the floor, by name and byte for byte (K5). A
// tail includes the records that are only in the write journal.
func (c *Cluster) CompareReplicas(leases []Lease) error {
	disks := map[string]vfs.FS{}
	for _, n := range c.Nodes {
		disks[n.Name] = storage.AsReplayed(vfs.OS(), func(err error) { c.T.Logf("%s: %v", n.Name, err) })
	}
	var errs []error
	for _, l := range leases {
		ref := map[string][]byte{}
		refNode := ""
		for _, r := range l.Replicas {
			segs, err := c.segmentsBelow(disks[r.Node], c.Node(r.Node), l)
			if err != nil {
				errs = append(errs, fmt.Errorf("K5: %s/%d on %s: %w", l.Topic, l.Range, r.Node, err))
				continue
			}
			if refNode == "" {
				ref, refNode = segs, r.Node
				continue
			}
			errs = append(errs, compareSegments(l, refNode, ref, r.Node, segs))
		}
	}
	return errors.Join(errs...)
}

func compareSegments(l Lease, aNode string, a map[string][]byte, bNode string, b map[string][]byte) error {
	var names []string
	for name := range a {
		names = append(names, name)
	}
	for name := range b {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		if !bytes.Equal(a[name], b[name]) {
			return fmt.Errorf("K5: %s/%d segment %s differs: %d bytes below the floor on %s, %d on %s", l.Topic, l.Range,
				name, len(a[name]), aNode, len(b[name]), bNode)
		}
	}
	return nil
}

// segmentsBelow reads the bytes below the floor of every segment of the range on a node's disk.
func (c *Cluster) segmentsBelow(disk vfs.FS, n *Node, l Lease) (map[string][]byte, error) {
	id, err := c.topicID(l.Topic)
	if err != nil {
		return nil, err
	}
	pattern := filepath.Join(n.Dir, "store", "ranges", fmt.Sprintf("%s-%d", id, l.Range), "*.log")
	files, err := filepath.Glob(pattern)
	if err != nil {
		return nil, err
	}
	if len(files) == 0 && !startsAtOrAfter(filepath.Dir(pattern), l.Floor) {
		return nil, fmt.Errorf("no segment matches %s", pattern)
	}
	out := map[string][]byte{}
	for _, file := range files {
		b, err := vfs.ReadFile(disk, file, 2<<30)
		if err != nil {
			return nil, err
		}
		base := SegmentBase(file)
		if base < 0 {
			return nil, fmt.Errorf("segment %s isn't named by its base offset", file)
		}
		if base < l.LogStart {
			continue // some replicas may have deleted it already
		}
		if below := belowFloor(b, l.Floor); len(below) > 0 {
			out[strings.TrimSuffix(filepath.Base(file), ".log")] = below
		}
	}
	return out, nil
}

// startsAtOrAfter reports whether the replica in dir has a producer snapshot at offset or later. A replica whose
// records are all tiered has only that snapshot: the next segment is created with its first batch.
func startsAtOrAfter(dir string, offset int64) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		name, ok := strings.CutSuffix(e.Name(), ".producers")
		return ok && SegmentBase(name+".log") >= offset
	})
}

// belowFloor truncates b after its last complete batch that ends at or below floor.
func belowFloor(b []byte, floor int64) []byte {
	rest := b
	for len(rest) > 0 {
		one, next, err := batch.Parse(rest, 1<<30)
		if err != nil || int64(one.LastOffset()) >= floor || one.CheckStored() != nil {
			break
		}
		rest = next
	}
	return b[:len(b)-len(rest)]
}

// ValidLength returns the length of the complete, valid batches at the start of a segment.
func ValidLength(b []byte) int { return len(belowFloor(b, 1<<62)) }

// TopicID returns the id of a topic.
func (c *Cluster) TopicID(name string) (string, error) { return c.topicID(name) }

func (c *Cluster) topicID(name string) (string, error) {
	for _, n := range c.Running() {
		var out struct {
			ID string `json:"id"`
		}
		if err := n.Get("/v1/topics/"+name, &out); err == nil && out.ID != "" {
			return out.ID, nil
		}
	}
	return "", fmt.Errorf("no node returned the id of topic %s", name)
}
