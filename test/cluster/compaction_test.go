//go:build cluster

package cluster

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

const compactionLimit = 3 * time.Minute

// compacted is a cluster with the compacted topic "ledger", which has one range.
type compacted struct {
	*harness.Cluster
	t     *testing.T
	admin *kadm.Client
	acks  []harness.Ack
	last  harness.Ack
}

func startCompacted(t *testing.T) *compacted {
	c := &compacted{Cluster: harness.Start(t, harness.Options{Nodes: 3, Flags: steady}), t: t}
	createTopic(t, c.Cluster, "ledger", 1, 3, "--config", "cleanup.policy=compact,delete", "--config", "retention.ms=-1",
		"--config", "segment.bytes=1048576", "--config", "min.cleanable.dirty.ratio=0")
	client, err := kgo.NewClient(harness.ClientOptions(c.Bootstrap())...)
	c.ok(err)
	t.Cleanup(client.Close)
	c.admin = kadm.NewClient(client)
	return c
}

func (c *compacted) ok(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// write adds at least 1000 records with each codec.
func (c *compacted) write(codecs ...kgo.CompressionCodec) {
	c.t.Helper()
	for _, codec := range codecs {
		ledger := harness.StartLedger(c.t, c.Bootstrap(), "ledger", harness.LedgerOptions{Ranges: 1, Size: 512,
			InFlight: 128, First: c.last.ID + 1, Client: []kgo.Opt{harness.Keyed(), kgo.ProducerBatchCompression(codec),
				kgo.WithHooks(compressible{})}})
		ledger.WaitMore(1000, compactionLimit)
		c.acks = append(c.acks, ledger.Stop(compactionLimit)...)
		c.last = c.acks[len(c.acks)-1]
	}
}

// compressible adds a header of zeros, because the client compresses only batches that get smaller.
type compressible struct{}

func (compressible) OnProduceRecordBuffered(r *kgo.Record) {
	r.Headers = []kgo.RecordHeader{{Key: "zeros", Value: make([]byte, 200)}}
}

// compact waits until everything that was written is compacted.
func (c *compacted) compact() {
	c.t.Helper()
	c.MustCtl("seal", "ledger/0")
	c.Eventually(compactionLimit, "a pass", func() error {
		_, err := c.CompactedTo("ledger", c.last.Offset+1)
		return err
	})
}

// verify waits until a consumer gets exactly one record per key, with or without the tombstones. A tombstone at the
// end of the range stays, but only until a pass has seen the marker that ReadCompacted writes after it.
func (c *compacted) verify(tombstones bool) (read []*kgo.Record) {
	c.t.Helper()
	keys := map[string]bool{}
	for _, a := range c.acks {
		key, deleted := harness.KeyOf(a.ID)
		if keys[key] = true; deleted && !tombstones {
			delete(keys, key)
		}
	}
	c.Eventually(compactionLimit, "one record per key", func() (err error) {
		read, err = c.ReadCompacted("ledger")
		c.ok(err)
		if err = harness.CheckLatest(c.acks, read); !errors.Is(err, harness.ErrStaleValue) || tombstones {
			c.ok(err)
		}
		want := len(keys)
		if n := len(read); !tombstones && n > 0 && read[n-1].Offset == c.last.Offset && read[n-1].Value == nil {
			want++
		}
		if len(read) != want {
			return fmt.Errorf("read %d of %d records, want %d", len(read), len(c.acks), want)
		}
		return err
	})
	return read
}

// equalReplicas waits until all replicas have the same files, some of which are compacted.
func (c *compacted) equalReplicas() {
	c.t.Helper()
	leases := c.WaitCaughtUp("ledger", compactionLimit)
	leases[0].LogStart = 0 // include the segment that contains the log start
	c.Eventually(compactionLimit, "equal replicas", func() error {
		for _, n := range c.Nodes {
			if files, _ := filepath.Glob(filepath.Join(c.RangeDir("ledger", 0, n), "*-g*.log")); len(files) == 0 {
				return fmt.Errorf("%s has no compacted segment", n.Name)
			}
		}
		return c.CompareReplicas(leases)
	})
}

// kcatReads checks the offsets and keys that librdkafka gets from an offset on, with one batch per fetch.
func (c *compacted) kcatReads(from any, want []*kgo.Record) {
	c.t.Helper()
	out := kcat(c.t, "-C", "-b", strings.Join(c.Bootstrap(), ","), "-t", "ledger", "-o", fmt.Sprint(from), "-e", "-f",
		`%k@%o\n`, "-X", "check.crcs=true", "-X", "max.partition.fetch.bytes=1", "-X", "fetch.wait.max.ms=10")
	got := slices.DeleteFunc(strings.Fields(string(out)),
		func(s string) bool { return strings.HasPrefix(s, harness.EndKey) })
	if !slices.EqualFunc(got, want,
		func(s string, r *kgo.Record) bool { return s == fmt.Sprintf("%s@%d", r.Key, r.Offset) }) {
		c.t.Errorf("from offset %v, kcat read %d records, want %d: %v", from, len(got), len(want), got)
	}
}

// send writes one batch of an idempotent producer, and returns its offset. ReadCompacted replaces its record.
func (c *compacted) send(sequence int32) (offset int64) {
	c.t.Helper()
	req := harness.ProduceRequest("ledger", 0, -1, 0)
	req.Topics[0].Partitions[0].Records = batch.Build(batch.Spec{
		Producer: &batch.Producer{ID: 1 << 40, Sequence: sequence},
		Records:  []batch.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte(harness.EndKey), Value: []byte("v")}}})
	c.Eventually(compactionLimit, "an acknowledgement", func() (err error) {
		holder, _ := c.Holder("ledger", 0)
		var resp kmsg.Response
		if resp, err = harness.DialRaw(c.t, holder.Kafka).Ask(req, compactionLimit); err != nil {
			return err
		}
		var code int16
		code, offset, err = harness.Produced(resp)
		return errors.Join(err, kerr.ErrorForCode(code))
	})
	return offset
}

func TestCompaction_ConsumersSeekAndDeleteRecords(t *testing.T) {
	needs(t, "kcat")
	c := startCompacted(t)
	c.write(kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(),
		kgo.ZstdCompression())
	c.compact()
	read := c.verify(true)
	c.kcatReads("beginning", read)
	if out := c.MustCtl("topic", "describe", "ledger"); !strings.Contains(out, "(delete.retention.ms)") {
		t.Errorf("topic describe does not announce the removal of tombstones:\n%s", out)
	}
	for _, r := range read {
		at := r.Timestamp.UnixMilli() - 1
		want := read[slices.IndexFunc(read, func(r *kgo.Record) bool { return r.Timestamp.UnixMilli() >= at })]
		listed, err := c.admin.ListOffsetsAfterMilli(t.Context(), at, "ledger")
		c.ok(errors.Join(err, listed.Error()))
		if got := listed["ledger"][0].Offset; got != want.Offset {
			t.Fatalf("the first record at time %d is at offset %d, want %d", at, got, want.Offset)
		}
	}

	next := len(read) / 4
	for read[next].Offset == read[next-1].Offset+1 {
		next++
	}
	gap := read[next].Offset - 1
	c.kcatReads(gap, read[next:])
	deleted, err := c.admin.DeleteRecords(t.Context(), kadm.Offsets{"ledger": {0: {Topic: "ledger", At: gap}}})
	c.ok(errors.Join(err, deleted.Error()))
	c.acks = slices.DeleteFunc(c.acks, func(a harness.Ack) bool { return a.Offset < gap })
	c.verify(true)

	c.MustCtl("topic", "alter", "ledger", "--config", "delete.retention.ms=1", "--yes") // no segment is dirty
	c.kcatReads("beginning", c.verify(false))
	c.equalReplicas()
}

// The leader dies with records in its open segment, and misses several passes. Then it leads again. Finally, a replica
// loses its files, is repaired, and leads.
func TestCompaction_FailoverAbsenceAndWipe(t *testing.T) {
	c := startCompacted(t)
	c.MustCtl("topic", "alter", "ledger", "--config", "delete.retention.ms=1", "--yes")
	c.write(kgo.NoCompression())
	c.compact()
	c.write(kgo.Lz4Compression())
	sent := c.send(0)
	away, first := c.Holder("ledger", 0)
	away.Kill()
	for range 3 {
		c.write(kgo.NoCompression())
		c.compact()
		c.verify(false)
	}
	// The last record of the first epoch is gone. Its producer and its epoch must still be known.
	leads := func(n *harness.Node) {
		t.Helper()
		c.equalReplicas()
		c.LeadAt("ledger", 0, n)
		c.verify(false)
		if again := c.send(0); again != sent {
			t.Errorf("%s stored a repeated batch at offset %d, want the original offset %d", n.Name, again, sent)
		}
		c.Eventually(compactionLimit, "the end of the first epoch (KIP-320)", func() error {
			ends, err := c.admin.OffsetForLeaderEpoch(t.Context(),
				kadm.OffsetForLeaderEpochRequest{"ledger": {0: first.Epoch}})
			if got := ends["ledger"][0]; err != nil || got.EndOffset != sent+1 || got.LeaderEpoch != first.Epoch {
				return fmt.Errorf("got %+v (%v), want offset %d", got, err, sent+1)
			}
			return nil
		})
	}
	away.Start()
	away.WaitReady()
	leads(away)

	wiped := c.Nodes[(away.Index+1)%3]
	old, err := replicaOf(c.Cluster, "ledger", wiped)
	c.ok(err)
	wiped.Kill()
	removeAll(t, c.RangeDir("ledger", 0, wiped))
	wiped.Start()
	c.Eventually(compactionLimit, "a new voter", func() error { return newVoter(c.Cluster, wiped, old) })
	leads(wiped)
	c.send(1)
	c.write(kgo.ZstdCompression())
	c.compact()
	c.verify(false)
	c.equalReplicas()
}
