//go:build cluster

package upgrade

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// Three nodes of a release write a data set and stop. This build must then give every answer that the release gave,
// from the same segment files, and continue where the release has left off.
func TestStored_AfterACleanStop(t *testing.T) {
	for _, r := range release.Tested() {
		t.Run(r.String(), func(t *testing.T) {
			c := startRelease(t, r, harness.Options{})
			c.writeDataSet()
			before := c.ask()
			t.Logf("release %s gave %d answers", r, len(before))
			c.waitForSealedSegments()
			c.stopAll()
			segments := c.sealedSegments()

			c.startAll("")
			c.requireAnswers(before)
			c.requireHealthy()
			c.requireSameFiles(segments)
			if r.Format == 1 {
				c.waitForLog(c.Nodes[0], "new_name=vtop.audit-renamed")
				c.waitForLog(c.Nodes[0], "new_name=__consumer_offsets-renamed")
				c.requireLevelOneFiles(before)
			}
			c.requireContinues()
		})
	}
}

// The release is killed under load. It has a snapshot, and the three Raft logs differ: one is behind, and one has an
// entry that was never committed.
func TestStored_AfterAKill(t *testing.T) {
	for _, r := range release.Tested() {
		t.Run(r.String(), func(t *testing.T) {
			c := startRelease(t, r, harness.Options{})
			c.writeDataSet()
			c.forceSnapshots()
			before := c.ask()
			c.createTopic("busy", 2, 3)
			ledger := harness.StartLedger(t, c.Bootstrap(), "busy", harness.LedgerOptions{Ranges: 2, Size: 100,
				InFlight: 50, PerSecond: 500})
			ledger.WaitMore(200, storedLimit)
			ahead := c.killWithDifferentLogs(ledger)

			for _, n := range c.Nodes {
				if n.Bin = ""; n != ahead {
					n.Start()
				}
			}
			c.WaitReady() // the two have a leader, which lacks the uncommitted entry
			ahead.Start()
			c.WaitReady()
			ledger.WaitMore(200, storedLimit)
			c.VerifyLedger("busy", ledger.Stop(storedLimit))
			admin, ctx := c.admin()
			for _, topic := range []string{"busy", "committed-late"} {
				_, err := admin.DeleteTopic(ctx, topic)
				c.must(err)
			}
			c.requireHealthy()
			c.requireAnswers(before)
			c.requireContinues()
		})
	}
}

// stopAll sends SIGTERM to all nodes of the release at the same time. A node exits with 1 if it can't release its
// leases because the others have stopped first. That is accepted of release 0.1. A later release is started and
// stopped again, until all its nodes exit with 0.
func (c *storedCluster) stopAll() {
	c.t.Helper()
	c.Eventually(storedLimit, "a clean stop of all nodes", func() (err error) {
		running := c.Running()
		for _, n := range running {
			n.Signal(syscall.SIGTERM)
		}
		for _, n := range running {
			switch code := n.WaitEnd(storedLimit); {
			case code == 0 || code == 1 && c.release.Format == 1:
			case code == 1 && stoppedWithoutQuorum.MatchString(n.LogTail(3)):
				err = fmt.Errorf("%s lost the Raft quorum while it stopped: %s", n.Name, n.LogTail(1))
			default:
				c.t.Fatalf("%s stopped with exit code %d: %s", n.Name, code, n.LogTail(1))
			}
		}
		if err != nil {
			c.t.Logf("starting release %s again, because %v", c.release, err)
			c.startAll(c.release.Binaries(c.t))
			c.WaitInSync("", storedLimit)
		}
		return err
	})
}

// stoppedWithoutQuorum matches the error of a node whose last proposals have failed.
var stoppedWithoutQuorum = regexp.MustCompile(`(?im)^vtopd: .*(release.*(leases|coordinator)|report.*floors)`)

func (c *storedCluster) killAll() {
	for _, n := range c.Running() {
		n.Kill()
	}
}

// startAll starts all nodes with the binaries in a directory. The empty one means this build.
func (c *storedCluster) startAll(bin string) {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.Bin = bin
		n.Start()
	}
	c.WaitReady()
}

func (c *storedCluster) waitForLog(n *harness.Node, text string) {
	c.t.Helper()
	c.Eventually(storedLimit, n.Name+" logs "+text, func() error {
		if !strings.Contains(n.Log(), text) {
			return fmt.Errorf("the log ends with %s", n.LogTail(3))
		}
		return nil
	})
}

// waitForSealedSegments waits until the closed segments of the data set have their manifests.
func (c *storedCluster) waitForSealedSegments() {
	c.Eventually(storedLimit, "sealed segments", func() error {
		for _, n := range c.Nodes {
			if manifests, _ := filepath.Glob(filepath.Join(n.Dir, "store", "ranges", "*", "*.manifest")); len(manifests) < 2 {
				return fmt.Errorf("%s has only %d", n.Name, len(manifests))
			}
		}
		return nil
	})
}

func (c *storedCluster) sealedSegments() map[string]os.FileInfo {
	found := map[string]os.FileInfo{}
	for _, n := range c.Nodes {
		manifests, _ := filepath.Glob(filepath.Join(n.Dir, "store", "ranges", "*", "*.manifest"))
		for _, manifest := range manifests {
			name := strings.TrimSuffix(manifest, "manifest") + "log"
			info, err := os.Stat(name)
			c.must(err)
			found[name] = info
		}
	}
	if len(found) < 2*len(c.Nodes) {
		c.t.Fatalf("the data set has only %d sealed segments", len(found))
	}
	return found
}

// requireSameFiles shows that no record was copied.
func (c *storedCluster) requireSameFiles(before map[string]os.FileInfo) {
	for name, old := range before {
		if now, err := os.Stat(name); err != nil || !os.SameFile(old, now) || !now.ModTime().Equal(old.ModTime()) {
			c.t.Errorf("segment %s was replaced or written to: %v", name, err)
		}
	}
}

// requireLevelOneFiles runs the first release of format 2 on the migrated directories, and then this build again.
func (c *storedCluster) requireLevelOneFiles(before answers) {
	for _, n := range c.Nodes {
		c.waitForLog(n, "replaced the metadata of data format 1")
		n.Kill()
	}
	c.startAll(release.Rolling()[0].Binaries(c.t))
	c.requireAnswers(before)
	c.requireHealthy()
	c.killAll()
	c.startAll("")
}

// requireContinues checks the state that only a write reveals.
func (c *storedCluster) requireContinues() {
	if repeated, next := c.sendSequence(0), c.sendSequence(1); repeated != 0 || next != 1 {
		c.t.Errorf("the producer's repeated batch has offset %d and its next one %d, expected 0 and 1", repeated, next)
	}
	client, ctx := c.connect()
	id, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, client)
	if err != nil || id.ErrorCode != 0 || id.ProducerID == c.producer.ProducerID {
		c.t.Errorf("a new producer got %+v (%v), and the old one has id %d", id, err, c.producer.ProducerID)
	}
	if err := c.produceAhead("ahead"); err != nil {
		c.t.Errorf("a topic without a limit for timestamps refused a record: %v", err)
	}
	c.createTopic("new", 1, 3)
	if c.produceAhead("new") == nil {
		c.t.Error("a new topic accepted a record that is dated a year ahead")
	}
	if c.release.Has(feature.Transactions) {
		c.continueTransactions()
	}
}

// forceSnapshots commits large offsets until every node has taken a snapshot because of the size of its log.
func (c *storedCluster) forceSnapshots() {
	const ranges, metadata = 20, 4000
	c.createTopic("wide", ranges, 1)
	admin, ctx := c.admin()
	for round := range int64(17 << 20 / (ranges * metadata)) {
		var offsets kadm.Offsets
		for index := range int32(ranges) {
			offsets.Add(kadm.Offset{Topic: "wide", Partition: index, At: round, Metadata: strings.Repeat("x", metadata)})
		}
		c.must(admin.CommitAllOffsets(ctx, "large", offsets))
	}
	for _, n := range c.Nodes {
		c.waitForSnapshot(n)
	}
}

func (c *storedCluster) waitForSnapshot(n *harness.Node) {
	c.t.Helper()
	c.Eventually(storedLimit, "a snapshot on "+n.Name, func() error {
		if found, _ := filepath.Glob(filepath.Join(n.Dir, "raft", "snapshots", "*[0-9]")); len(found) == 0 {
			return os.ErrNotExist
		}
		return nil
	})
}

// killWithDifferentLogs kills all nodes, and returns the one whose Raft log creates a topic that was never committed.
func (c *storedCluster) killWithDifferentLogs(ledger *harness.Ledger) (ahead *harness.Node) {
	behind := c.Nodes[(c.RaftLeader().Index+1)%3]
	behind.Kill()
	c.Eventually(storedLimit, "no replica can be placed on "+behind.Name, func() error {
		for _, n := range c.Running() {
			resp, err := harness.DialRaw(c.t, n.Kafka).Ask(&kmsg.MetadataRequest{Version: 1}, storedLimit)
			if err != nil || len(resp.(*kmsg.MetadataResponse).Brokers) != 2 {
				return fmt.Errorf("%s still lists it (%v)", n.Name, err)
			}
		}
		return nil
	})
	c.createTopic("committed-late", 1, 2)
	ledger.WaitMore(200, storedLimit)
	ahead = c.RaftLeader()
	other := c.Nodes[3-ahead.Index-behind.Index]
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.TimeoutMillis = 4, 60_000
	topic, attempts := "", 0
	// The leader appends the entry only if it has not noticed yet that it is alone. Otherwise, try again.
	c.Eventually(storedLimit, "an entry that only the Raft leader has", func() error {
		if attempts++; topic != "" { // the last request may succeed now that the quorum is back
			ledger.WaitMore(200, storedLimit)
			admin, ctx := c.admin()
			if _, err := admin.DeleteTopic(ctx, topic); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
				return err
			}
		}
		topic = fmt.Sprint("never-committed-", attempts)
		req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}
		conn, err := net.DialTimeout("tcp", ahead.Kafka, storedLimit)
		if err != nil {
			return err // after a failed attempt, the node can be cut off for a moment, and resets connections
		}
		defer conn.Close()
		other.Pause()
		if _, err = conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 1)); err == nil {
			err = harness.Within(2*time.Second, func() error { return logHas(ahead, topic) })
		}
		if err != nil {
			other.Resume()
			if leader := c.RaftLeader(); leader != ahead {
				ahead, other = other, ahead
			}
		}
		return err
	})
	ahead.Kill()
	other.Kill()
	other.Resume() // so that it counts as running after its next start
	if logHas(other, topic) == nil || logHas(behind, "committed-late") == nil {
		c.t.Fatal("the Raft logs don't differ as intended")
	}
	return ahead
}

func logHas(n *harness.Node, text string) error {
	data, err := os.ReadFile(filepath.Join(n.Dir, "raft", "raft.db"))
	if err == nil && !bytes.Contains(data, []byte(text)) {
		err = fmt.Errorf("raft.db of %s does not contain %q", n.Name, text)
	}
	return err
}
