//go:build cluster

package backup

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/faultys3"
)

// pacedConsumer checks that a process prints the keys of produceNumbered, each once and in order. It reads the output
// only up to allowed, so that faults happen while the process is in the middle of the topic.
type pacedConsumer struct {
	name    string
	read    atomic.Int64
	allowed chan int64
}

func (p *pacedConsumer) run(t *testing.T, cmd *exec.Cmd) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	lines := bufio.NewScanner(must(cmd.StdoutPipe()))
	must(0, cmd.Start())
	defer context.AfterFunc(t.Context(), func() { _ = cmd.Process.Kill() })()
	defer cmd.Wait()
	defer cmd.Process.Kill()
	for until := range p.allowed {
		for ; p.read.Load() < until; p.read.Add(1) {
			if !lines.Scan() {
				t.Errorf("%s has ended after %d records: %v: %s", p.name, p.read.Load(), cmd.Wait(), &stderr)
				return
			}
			if key, value, _ := strings.Cut(lines.Text(), "\t"); key != fmt.Sprint(p.read.Load()) || len(value) != numbered {
				t.Errorf("%s: record %d has the key %.20q and %d bytes", p.name, p.read.Load(), key, len(value))
				return
			}
		}
	}
}

// Three nodes keep a topic that is five times as large as each of their disks. librdkafka and Java read every record,
// while leaders are killed and a disk is wiped.
func TestTier_FiveTimesTheDisks(t *testing.T) {
	const diskBytes, reserve, rounds, step = 160 << 20, 4 << 20, 4, 250
	const records = (5*diskBytes/numbered/rounds + 1) * rounds
	jars, err := external.KafkaJars()
	if err != nil {
		t.Skipf("Kafka's Java consumer is not available: %v", err)
	}
	url, _ := seaweed(t)
	disks := []*harness.Disk{harness.NewDisk(t, diskBytes), harness.NewDisk(t, diskBytes), harness.NewDisk(t, diskBytes)}
	c := harness.Start(t, harness.Options{Nodes: 3, Dir: func(i int) string { return filepath.Join(disks[i].Dir, "data") },
		Flags: storeFlags(t, url, "--backup-interval", "1s", "--disk-reserve", fmt.Sprint(reserve))})
	createTopic(c, "old", 1, "remote.storage.enable=true", "local.retention.bytes=0", "segment.bytes=8388608")
	cl, began := bulkClient(c), time.Now()
	for from := int64(0); from < records; from += step {
		if produceNumbered(t, cl, "old", from, min(from+step, records)); from == 30_000 {
			killLeader(c, "old")
		}
		// The store is slower than this producer. A follower may still have to write the last step.
		c.Eventually(limit, "the disks have room", func() error {
			free := min(disks[0].Free(), disks[1].Free(), disks[2].Free())
			return unless(free > reserve+3*step*numbered, fmt.Sprint(free, " bytes are free"))
		})
	}

	t.Logf("written after %s", time.Since(began))
	brokers := strings.Join(c.Bootstrap(), ",")
	commands := map[string]*exec.Cmd{
		"librdkafka": exec.Command("kcat", "-b", brokers, "-C", "-t", "old", "-u", "-E", "-f", `%k\t%s\n`),
		"Java": external.Java(filepath.Join(jars, "*"), "org.apache.kafka.tools.consumer.ConsoleConsumer",
			"--bootstrap-server", brokers, "--topic", "old", "--partition", "0", "--offset", "earliest",
			"--formatter-property", "print.key=true"),
	}
	var consumers []*pacedConsumer
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for name, cmd := range commands {
		p := &pacedConsumer{name: name, allowed: make(chan int64, rounds)}
		defer close(p.allowed)
		consumers = append(consumers, p)
		running.Go(func() { p.run(t, cmd) })
	}
	for round := int64(1); round <= rounds && !t.Failed(); round++ {
		for _, p := range consumers {
			p.allowed <- round * records / rounds
		}
		if leader, _ := c.Holder("old", 0); round == 3 {
			wipe(c, leader, "old")
		} else if round > 1 {
			killLeader(c, "old")
		}
		for _, p := range consumers {
			c.Eventually(2*limit, p.name+" reads on", func() error {
				return unless(t.Failed() || p.read.Load() == round*records/rounds, fmt.Sprint("it has ", p.read.Load()))
			})
		}
	}
}

func killLeader(c *harness.Cluster, topic string) {
	leader, _ := c.Holder(topic, 0)
	leader.Kill()
	leader.Start()
	c.WaitInSync(topic, limit)
}

// The leader has room, but its last records wait for full followers. Only a point lets those delete segments, so it
// must not wait for these records.
func TestTier_FreesFullFollowers(t *testing.T) {
	t.Parallel()
	s3, sizes := faultys3.Start(t), []int64{256 << 20, 112 << 20, 112 << 20}
	var dirs []string
	for _, bytes := range sizes {
		dirs = append(dirs, filepath.Join(harness.NewMemoryDisk(t, bytes).Dir, "data"))
	}
	c := harness.Start(t, harness.Options{Nodes: 3, Dir: func(i int) string { return dirs[i] },
		Flags: storeFlags(t, s3.URL, "--backup-interval", "1s", "--disk-reserve", "16MiB")})
	createTopic(c, "old", 1, tiered()...)
	c.LeadAt("old", 0, c.Nodes[0])
	s3.Inject(faultys3.Refuse(http.StatusServiceUnavailable, "SlowDown"))
	const records = 10_000
	cl, written := bulkClient(c), make(chan struct{})
	defer time.AfterFunc(limit, cl.Close).Stop() // no context ends a write that may have arrived
	go func() {
		defer close(written)
		produceNumbered(t, cl, "old", 0, records)
	}()
	awaitStatus(c, "needs disk space on n2 or n3")
	s3.Inject(faultys3.None)
	if <-written; !t.Failed() {
		wantNumbered(t, readAll(c, "old"), 0, records)
	}
}
