//go:build cluster

package imports

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/wait"
)

const (
	benchRanges = 12
	// benchRecords of about 1 KiB are 2 GB.
	benchRecords = 2_000_000
)

// fill writes records of 1 KiB in batches of 64 KiB. lz4 compresses them to about a half.
func (k *kafkaSide) fill(topic string, count int32, records int, codec kgo.CompressionCodec) {
	k.create(topic, count)
	client := k.client(kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(64<<10))
	defer client.Close()
	var text []byte
	for rng := rand.New(rand.NewPCG(1, 1)); len(text) < 8<<20; {
		text = fmt.Appendf(text, `{"order":"%016x","amount":%d,"state":"paid"}`, rng.Uint64(), rng.IntN(10000))
	}
	result := kgo.AbortingFirstErrPromise(client)
	for i := range records {
		client.Produce(k.t.Context(), &kgo.Record{Topic: topic, Partition: int32(i) % count,
			Value: text[i%8191<<10:][:1<<10]}, result.Promise())
	}
	must(k.t, result.Err())
	syscall.Sync()
}

// copyRate returns the MB of values a second that a topic gets in the second half of its copy. The first half warms the
// copier up.
func (c *target) copyRate(topic string, records int64) float64 {
	var began time.Time
	var from, copied int64
	for limit := harness.NewLimit(10 * time.Minute); copied < records; time.Sleep(50 * time.Millisecond) {
		if limit.Over() {
			c.T.Fatalf("%s has only %d of %d records", topic, copied, records)
		}
		copied = 0
		for _, end := range c.ends(topic) {
			copied += end
		}
		if began.IsZero() && copied >= records/2 {
			began, from = time.Now(), copied
		}
	}
	return float64((copied-from)<<10) / 1e6 / time.Since(began).Seconds()
}

// copier starts to copy a topic, and returns the name of the copy.
type copier func(b *testing.B, src *kafkaSide, c *target, topic string) string

func importer(_ *testing.B, src *kafkaSide, c *target, topic string) string {
	c.MustCtl("import", "start", "old", "--from", src.address(), "--topics", topic)
	return topic
}

// mirrorMaker with tuned sends large batches from two tasks, compressed as the topic's name says.
func mirrorMaker(tuned bool) copier {
	return func(b *testing.B, src *kafkaSide, c *target, topic string) string {
		pom, err := os.ReadFile("../ecosystem/programs/connect/pom.xml")
		must(b, err)
		jars, err := external.Jars(pom)
		must(b, err)
		lines := []string{"clusters=old,new", "old.bootstrap.servers=" + src.address(),
			"new.bootstrap.servers=" + c.address(),
			"old->new.enabled=true", "old->new.topics=" + topic, "new->old.emit.heartbeats.enabled=false",
			"replication.factor=3", "offset-syncs.topic.replication.factor=1"}
		if tuned {
			lines = append(lines, "tasks.max=2", "new.producer.batch.size=524288", "new.producer.linger.ms=20",
				"new.producer.compression.type="+topic, "old.consumer.max.poll.records=5000",
				"old.consumer.receive.buffer.bytes=-1", "new.producer.send.buffer.bytes=-1", "offset.lag.max=100000")
		}
		file := filepath.Join(b.TempDir(), "mm2.properties")
		must(b, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
		process, err := external.Start(b, exec.Command("java", "-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-cp", jars+"/*",
			"org.apache.kafka.connect.mirror.MirrorMaker", file), file+".log")
		must(b, err)
		b.Cleanup(func() {
			if tuned && !strings.Contains(process.Log(), "batch.size = 524288") {
				b.Error("MirrorMaker has ignored its settings")
			}
		})
		return "old." + topic
	}
}

// BenchmarkImport_NextToMirrorMaker copies a backlog from one node of Apache Kafka to three new nodes.
func BenchmarkImport_NextToMirrorMaker(b *testing.B) {
	src := connect(b, external.StartApacheForSpeed(b, 1).Seeds())
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "lz4": kgo.Lz4Compression()}
	for _, topic := range []string{"none", "lz4"} {
		src.fill(topic, benchRanges, benchRecords, codecs[topic])
		var imported float64
		for _, turn := range []struct {
			name  string
			start copier
		}{
			{"import", importer}, {"mirrormaker", mirrorMaker(false)}, {"tuned", mirrorMaker(true)},
			{"import-again", importer},
		} {
			b.Run(topic+"/"+turn.name, func(b *testing.B) {
				syscall.Sync()
				c := startTarget(b, 3)
				rate := c.copyRate(turn.start(b, src, c, topic), benchRecords)
				imported = cmp.Or(imported, rate)
				b.ReportMetric(rate, "MB/s")
				b.ReportMetric(imported/rate, "import/this")
			})
		}
	}
}

// BenchmarkImport_Cost reports a node's memory: the median in the second half of the copy, and the peak. It also counts
// its connections to a source with three nodes.
func BenchmarkImport_Cost(b *testing.B) {
	from := startTarget(b, 3, "--default-replicas", "1")
	for _, size := range []struct{ ranges, records int }{{benchRanges, 1e6}, {benchRanges, 1e7}, {1000, 1e6}} {
		topic := fmt.Sprintf("%d-ranges-%d-records", size.ranges, size.records)
		b.Run(topic, func(b *testing.B) {
			from.fill(topic, int32(size.ranges), size.records, kgo.Lz4Compression())
			defer from.MustCtl("topic", "delete", topic)
			c := startTarget(b, 3)
			var samples []int64
			stop := parallel.Background(b.Context(), func(ctx context.Context) {
				for range wait.Ticks(ctx, 100*time.Millisecond) {
					for _, n := range c.Nodes {
						samples = append(samples, n.RSS())
					}
				}
			})
			c.MustCtl("import", "start", "old", "--from", from.address(), "--topics", topic, "--wait")
			stop()
			late := slices.Sorted(slices.Values(samples[len(samples)/2:]))
			b.ReportMetric(float64(late[len(late)/2])/1e6, "median-MB")
			var peak, connections int64
			for _, n := range c.Nodes {
				peak, connections = max(peak, n.PeakRSS()), max(connections, connectionsTo(b, n, from.seeds))
			}
			b.ReportMetric(float64(peak)/1e6, "peak-MB")
			b.ReportMetric(float64(connections), "connections")
			began := time.Now()
			c.MustCtl("import", "verify", "old")
			b.ReportMetric(float64(size.records)/time.Since(began).Seconds(), "verified/s")
		})
	}
}

func connectionsTo(t testing.TB, n *harness.Node, addresses []string) (count int64) {
	fs, err := procfs.NewDefaultFS()
	must(t, err)
	process, err := fs.Proc(n.PID())
	must(t, err)
	files, err := process.FileDescriptorTargets()
	must(t, err)
	//lint:ignore SA1019 the replacement is another library, and its speed does not matter here
	sockets, err := fs.NetTCP()
	must(t, err)
	for _, s := range sockets {
		if slices.Contains(addresses, fmt.Sprintf("%s:%d", s.RemAddr, s.RemPort)) &&
			slices.Contains(files, fmt.Sprintf("socket:[%d]", s.Inode)) {
			count++
		}
	}
	return count
}

// BenchmarkFinish times cut-overs of 100 and of 1,000 ranges in turn, each with ten groups. "written" lasts until a new
// producer has written to every range.
func BenchmarkFinish(b *testing.B) {
	src := connect(b, external.StartApache(b, 1).Seeds())
	sizes, took := []int32{100, 1000}, map[string]float64{}
	for _, count := range sizes {
		topic := fmt.Sprint("t", count)
		src.fill(topic, count, 10*int(count), kgo.NoCompression())
		for i := range 10 {
			src.commit(topic, 5, fmt.Sprint(topic, "-", i))
		}
	}
	const turns = 3
	for _, count := range slices.Repeat(sizes, turns) {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			c, topic := startTarget(b, 3), fmt.Sprint("t", count)
			c.MustCtl("import", "start", "old", "--wait", "--topics", topic, "--from", src.address())
			c.WaitCaughtUp(topic, time.Minute)
			var records []*kgo.Record
			for i := range count {
				records = append(records, record(topic, i, "k", "v"))
			}
			b.ResetTimer()
			c.MustCtl("import", "finish", "old")
			took[fmt.Sprint("finish", count)] += b.Elapsed().Seconds() / turns
			must(b, c.client().ProduceSync(b.Context(), records...).FirstErr())
			took[fmt.Sprint("written", count)] += b.Elapsed().Seconds() / turns
			b.StopTimer()
			c.mustHaveOffset(topic+"-9", topic, 5)
		})
	}
	for _, what := range []string{"finish", "written"} {
		small, large := took[what+"100"], took[what+"1000"]
		fmt.Printf("%s: %.2f s for 100 ranges, %.2f s for 1,000, ratio %.2f\n", what, small, large, large/small)
	}
}
