//go:build cluster

package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// growLimit only ends a test that hangs.
const growLimit = 5 * time.Minute

// fullCluster is three nodes with default settings, each on a small disk, and producers that never give up.
type fullCluster struct {
	*harness.Cluster
	t       *testing.T
	disks   []*harness.Disk
	ledgers map[string]*harness.Ledger
}

func newFullCluster(t *testing.T) *fullCluster {
	f := &fullCluster{t: t, ledgers: map[string]*harness.Ledger{}}
	for range 6 {
		f.disks = append(f.disks, harness.NewDisk(t, 224<<20))
	}
	f.Cluster = harness.Start(t, harness.Options{Nodes: 3, Balance: true, Flags: steady,
		Dir: func(i int) string { return filepath.Join(f.disks[i].Dir, "data") }})
	return f
}

// topic creates a topic, and writes small records to it until the test ends.
func (f *fullCluster) topic(name string, ranges, replicas int, config ...string) {
	createTopic(f.t, f.Cluster, name, ranges, replicas, config...)
	f.ledgers[name] = harness.StartLedger(f.t, f.Bootstrap(), name,
		harness.LedgerOptions{Ranges: int32(ranges), InFlight: 8 * ranges, PerSecond: 100})
	f.ledgers[name].WaitMore(2*ranges, growLimit)
}

// writeUntilFull fills the disks with the records of a new topic.
func (f *fullCluster) writeUntilFull(ranges int, config ...string) {
	createTopic(f.t, f.Cluster, "bulk", ranges, 3, config...)
	bulk := harness.StartLedger(f.t, f.Bootstrap(), "bulk",
		harness.LedgerOptions{Ranges: int32(ranges), Size: 64 << 10, InFlight: 32, PerSecond: 300})
	f.awaitFull(f.Nodes[0], f.Nodes[1])
	bulk.Abandon()
}

// fillInTurn fills the disks of the nodes with a foreign file, one after another. So their logs end at different
// offsets, and the last node leads with records that no other node has.
func (f *fullCluster) fillInTurn(fill func(*harness.Disk), nodes ...*harness.Node) {
	for _, n := range nodes {
		fill(f.disks[n.Index])
		f.awaitFull(n)
	}
}

func toTheReserve(d *harness.Disk)  { d.Fill(24 << 20) }
func toTheLastByte(d *harness.Disk) { d.FillUp() }

// justIntoTheReserve leaves more than the half of the reserve that followers never use, even if the write journal takes
// its second file meanwhile.
func justIntoTheReserve(d *harness.Disk) { d.Fill(58 << 20) }

func (f *fullCluster) awaitFull(nodes ...*harness.Node) {
	for _, n := range nodes {
		f.Eventually(growLimit, "a full disk on "+n.Name, func() error { return fullIn(n, n) })
	}
}

// join starts more nodes, with empty disks.
func (f *fullCluster) join(count int) {
	for range count {
		f.AddNode().Start()
	}
	f.WaitReady()
}

// drain waits until a node has no replicas.
func (f *fullCluster) drain(name string) {
	if _, stderr, code := f.Nodes[3].Ctl("node", "drain", name, "--no-wait"); code != 0 {
		f.t.Fatalf("vtopctl node drain ended with %d: %s", code, stderr)
	}
	f.Eventually(growLimit, "the end of the drain", func() error {
		leases, err := f.Leases("")
		for _, l := range leases {
			if slices.ContainsFunc(l.Replicas, func(r harness.Replica) bool { return r.Node == name }) {
				err = errors.Join(err, fmt.Errorf("%s still has %+v", name, l))
			}
		}
		return err
	})
}

// awaitWrites waits until every range takes a record and no move is left, and then verifies all records and
// disks.
func (f *fullCluster) awaitWrites() {
	f.Eventually(growLimit, "writes to all ranges", func() error {
		jobs, err := f.Repairs(false)
		for _, j := range jobs {
			err = errors.Join(err, fmt.Errorf("%s to %s is %s: %s", j.Range, j.Destination, j.Step, j.Waiting))
		}
		if err != nil {
			return err
		}
		return f.allRangesHaveRoom()
	})
	for name, ledger := range f.ledgers {
		ledger.WaitMore(200, growLimit)
		f.VerifyReadable(name, ledger.Stop(growLimit))
	}
	if err := f.AwaitWell(growLimit); err != nil {
		f.t.Error(err)
	}
}

// allRangesHaveRoom returns nil if every range has committed its log, and a majority of replicas on disks with room.
func (f *fullCluster) allRangesHaveRoom() error {
	leases, err := f.Leases("")
	full := map[string]bool{}
	for _, n := range f.Running() {
		full[n.Name] = fullIn(n, n) == nil
	}
	for _, l := range leases {
		room, nodes := 0, []string{}
		for _, r := range l.Replicas {
			if nodes = append(nodes, r.Node); !full[r.Node] && r.Role == "voter" {
				room++
			}
		}
		if l.State != "serving" || room <= len(l.Replicas)/2 {
			err = errors.Join(err, fmt.Errorf("%s/%d is %s on %s; full: %v", l.Topic, l.Range, l.State,
				strings.Join(nodes, ", "), full))
		}
	}
	return err
}

// Three disks are full of records. Two empty nodes join, and nobody does anything else.
func TestDisk_FullClusterGrows(t *testing.T) {
	f := newFullCluster(t)
	f.topic("ledger", 6, 3)
	f.writeUntilFull(6, "--config", "segment.bytes=4194304")
	f.join(2)
	f.awaitWrites()
}

// One new node cannot be a majority. It helps by taking replicas, which frees the other disks. No record is sealed.
func TestDisk_FullClusterGrowsByOneNode(t *testing.T) {
	f := newFullCluster(t)
	f.topic("ledger", 12, 3)
	f.writeUntilFull(4)
	f.join(1)
	f.awaitWrites()
}

// The old disks never have room again, so a majority of every range must move. One old node restarts while it is full.
func TestDisk_FullToTheLastByteAndGrows(t *testing.T) {
	f := newFullCluster(t)
	f.topic("three", 6, 3)
	f.topic("two", 3, 2)
	f.topic("one", 3, 1)
	createTopic(t, f.Cluster, "idle", 3, 3)
	f.fillInTurn(toTheLastByte, f.Nodes...)
	f.Nodes[2].Kill()
	f.Nodes[2].Start()
	f.join(2)
	f.awaitWrites()
}

// The leader still has room, and its followers don't.
func TestDisk_TwoOfThreeFullAndGrows(t *testing.T) {
	f := newFullCluster(t)
	f.topic("ledger", 30, 3)
	f.fillInTurn(toTheReserve, f.Nodes[:2]...)
	f.join(1)
	f.awaitWrites()
}

// The operator moves the only replica that has all records of its range. The others take them into their reserve.
func TestDisk_FullLeaderIsReplaced(t *testing.T) {
	f := newFullCluster(t)
	acks := f.writeToLeaderOnly("events", justIntoTheReserve)
	f.MustCtl("balance", "pause", "--why", "no other move may help")
	f.join(3)
	if job, stderr, code := f.Nodes[3].Repair(growLimit, "events/0", "--node", "n4", "--replace", "n3"); code != 0 {
		t.Fatalf("vtopctl repair ended with %d: %s; %+v", code, stderr, job)
	}
	f.MustCtl("balance", "resume")
	f.Eventually(growLimit, "room for all ranges", f.allRangesHaveRoom)
	f.VerifyReadable("events", acks)
	f.awaitWrites()
}

// The drained node has records that the other nodes have no room for. With two replicas, only it can lead.
func TestDisk_FullLeaderIsDrained(t *testing.T) {
	f := newFullCluster(t)
	f.topic("three", 6, 3)
	f.topic("two", 3, 2)
	f.topic("one", 3, 1)
	f.fillInTurn(toTheLastByte, f.Nodes...)
	f.join(2)
	f.drain("n3")
	f.awaitWrites()
}

// Records fill the disks to their reserve, and another program takes the rest. Moves must free space even so.
func TestDisk_FullOfRecordsAndOtherFilesAndGrows(t *testing.T) {
	f := newFullCluster(t)
	f.topic("ledger", 6, 3)
	f.writeUntilFull(6, "--config", "segment.bytes=4194304")
	for _, n := range f.Nodes {
		toTheLastByte(f.disks[n.Index])
	}
	f.join(3)
	f.awaitWrites()
}

// writeToLeaderOnly fills the disks of n1 and n2, writes records with acks=1 that only n3 has room for, and fills its
// disk too.
func (f *fullCluster) writeToLeaderOnly(topic string, fill func(*harness.Disk)) (acks []harness.Ack) {
	createTopic(f.t, f.Cluster, topic, 3, 3)
	f.fillInTurn(fill, f.Nodes[:2]...)
	for i := range int32(3) {
		f.Eventually(growLimit, "a lease on n3", func() error {
			if holder, _ := f.Holder(topic, i); holder != f.Nodes[2] {
				return fmt.Errorf("%s leads %s/%d", holder.Name, topic, i)
			}
			return nil
		})
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(f.Bootstrap()...), kgo.RequiredAcks(kgo.LeaderAck()),
		kgo.DisableIdempotentWrite(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		f.t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := harness.WithLimit(context.Background(), growLimit)
	defer cancel()
	for id := uint64(1); id <= 30; id++ {
		record := &kgo.Record{Topic: topic, Partition: int32(id % 3), Value: harness.Payload(id, 256<<10)}
		if err := client.ProduceSync(ctx, record).FirstErr(); err != nil {
			f.t.Fatalf("record %d: %v", id, err)
		}
		acks = append(acks, harness.Ack{ID: id, Range: record.Partition, Offset: record.Offset})
	}
	f.fillInTurn(fill, f.Nodes[2])
	return acks
}

// The other voters are a majority, and could start an epoch without the records of the drained node.
func TestDisk_DrainKeepsRecordsThatOnlyTheLeaderHas(t *testing.T) {
	f := newFullCluster(t)
	acks := f.writeToLeaderOnly("events", toTheLastByte)
	f.join(2)
	f.drain("n3")
	f.Eventually(growLimit, "room for all ranges", f.allRangesHaveRoom)
	f.VerifyReadable("events", acks)
	f.awaitWrites()
}

// The node that is down is no help for a majority, and its replicas are rebuilt only after ten minutes.
func TestDisk_FullClusterGrowsWhileANodeIsDown(t *testing.T) {
	f := newFullCluster(t)
	f.topic("ledger", 6, 3)
	createTopic(t, f.Cluster, "idle", 2, 3)
	f.fillInTurn(toTheLastByte, f.Nodes...)
	f.join(2)
	f.Nodes[0].Kill()
	f.ledgers["ledger"].WaitMore(200, growLimit)
	f.Nodes[0].Start()
	f.awaitWrites()
}
