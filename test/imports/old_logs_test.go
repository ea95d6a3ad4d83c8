//go:build cluster

package imports

import (
	"cmp"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/oldkafka"
)

// set replaces all settings of a topic, because Kafka 2.2 cannot change a single one.
func (k *kafkaSide) set(topic string, settings ...string) {
	k.t.Helper()
	var changes []kadm.AlterConfig
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	altered, err := k.admin.AlterTopicConfigsState(k.t.Context(), changes, topic)
	must(k.t, err)
	must(k.t, altered[0].Err)
	time.Sleep(500 * time.Millisecond) // the broker learns of it through ZooKeeper
}

// put appends one batch without headers to range 0. It takes KEY=VALUE, or only the key for a tombstone.
func (k *kafkaSide) put(topic string, codec kgo.CompressionCodec, pairs ...string) {
	k.t.Helper()
	var records []*kgo.Record
	for i, pair := range pairs {
		key, value, hasValue := strings.Cut(pair, "=")
		r := &kgo.Record{Topic: topic, Key: []byte(key), Timestamp: time.Now().Add(-time.Duration(i) * time.Second)}
		if records = append(records, r); hasValue {
			r.Value = []byte(value)
		}
	}
	client := k.client(kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(codec))
	defer client.Close()
	must(k.t, client.ProduceSync(k.t.Context(), records...).FirstErr())
}

// awaitCleanings waits until Kafka has compacted range 0 of a topic that often.
func awaitCleanings(t *testing.T, broker *oldkafka.Broker, topic string, times int) {
	t.Helper()
	harness.Eventually(t, time.Minute, "compaction of "+topic, func() error {
		if n := strings.Count(broker.Log(), "cleaned log "+topic+"-0 "); n < times {
			return fmt.Errorf("it has run %d times, want %d", n, times)
		}
		return nil
	})
}

// Each topic begins in format 0, continues in format 1, and ends in today's, with every codec of those formats.
func TestOldKafka_MessageFormats(t *testing.T) {
	broker, src := startOld(t, oldkafka.V28, "log.cleaner.backoff.ms=200")
	kinds := map[string][]string{"plain": nil, "stamped": {"message.timestamp.type=LogAppendTime"},
		"_schemas": {"cleanup.policy=compact", "min.cleanable.dirty.ratio=1", "segment.ms=100"}}
	filler := strings.Repeat("x", 200) // so that the client compresses
	for topic, settings := range kinds {
		src.create(topic, 1, settings...)
		for _, format := range []string{"0.9.0", "0.10.2", "2.8"} {
			src.set(topic, append(slices.Clone(settings), "message.format.version="+format)...)
			for i, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(),
				kgo.SnappyCompression(), kgo.Lz4Compression()} {
				own := fmt.Sprint(format, "-", i)
				src.put(topic, codec, "first=1", own+"a="+filler, "middle=2", own+"b=", own+"c", "last=3")
			}
		}
	}
	src.set("_schemas", "cleanup.policy=compact", "min.cleanable.dirty.ratio=0.01")
	awaitCleanings(t, broker, "_schemas", 1)

	c, from := startTarget(t, 1), " --topics .* --from "+src.address()
	c.ctl("import plan"+from, 0, "formats from before Kafka 0.11")
	c.ctl("import start old --wait"+from, 0)
	c.ctl("import verify old", 0, "3 of 3 ranges")
	for topic := range kinds {
		want, got := src.readWithJava(topic), c.readWithJava(topic)
		for i := range want { // format 2 has no type for a missing timestamp
			want[i] = strings.Replace(want[i], " -1 -1 ", " 0 -1 ", 1)
		}
		if compacted := len(want) < 3*4*6; !slices.Equal(got, want) || compacted != (topic == "_schemas") {
			t.Errorf("Java reads\n%s\nbut at the source\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}

	first := filepath.Join(broker.PartitionDir("plain", 0), fmt.Sprintf("%020d.log", 0))
	data, err := os.ReadFile(first)
	must(t, err)
	data[strings.Index(string(data), "first")]++
	must(t, os.WriteFile(first, data, 0o600))
	startTarget(t, 1).ctl("import plan"+from, 1, "plain/0: cannot copy the batch at offset 0", "CRC")
}

// The only broker comes back from a power cut with the same leader epoch, and gives an offset to another record.
func TestOldKafka_ALossWithinOneEpochStopsTheCopy(t *testing.T) {
	broker, src := startOld(t, oldkafka.V36)
	c := startTarget(t, 1)
	src.create("orders", 1)
	src.put("orders", kgo.NoCompression(), "a=1")
	src.put("orders", kgo.NoCompression(), "b=2")
	c.ctl("import start old --wait --topics orders --from "+src.address(), 0)
	c.Nodes[0].Kill()
	broker.Stop()
	segment := filepath.Join(broker.PartitionDir("orders", 0), fmt.Sprintf("%020d", 0))
	info, err := os.Stat(segment + ".log")
	must(t, err)
	must(t, cmp.Or(os.Truncate(segment+".log", info.Size()/2), os.Remove(segment+".index")))
	broker.Start()
	src.put("orders", kgo.NoCompression(), "x=1", "y=2")
	c.Nodes[0].Start()
	c.WaitReady()
	c.ctlSoon("import status", 1, "orders/0: the source has another record at offset 1")
}

// Kafka then forgets the leader epochs of the records that it has.
func TestOldKafka_ATopicGoesBackToAnOldFormat(t *testing.T) {
	_, src := startOld(t, oldkafka.V28)
	c := startTarget(t, 1)
	src.create("orders", 1)
	src.put("orders", kgo.NoCompression(), "a=1")
	c.ctl("import start old --wait --topics orders --from "+src.address(), 0)
	src.set("orders", "message.format.version=0.10.2")
	for end := range int64(2) {
		src.put("orders", kgo.NoCompression(), "b=2")
		c.awaitOffsets(c.ends, "orders", end+2)
	}
	c.ctl("import status --wait", 0)
}

// Before Kafka 3.1, a tombstone's time runs from its write. So two compactions in a row remove a value and its old
// tombstone, between the copies of the two.
func TestOldKafka_ATombstoneVanishesDuringTheFirstCopy(t *testing.T) {
	broker, src := startOld(t, oldkafka.V28, "log.cleaner.backoff.ms=200")
	settings := []string{"cleanup.policy=compact", "segment.bytes=300000"}
	fill := func(topic string, batches int) {
		for range batches {
			src.put(topic, kgo.NoCompression(), rand.Text()+"="+strings.Repeat("x", 200_000))
		}
	}
	open := src.client(kgo.TransactionalID("open"), kgo.TransactionTimeout(10*time.Minute))
	for topic, change := range map[string]string{"deletes": "k", "held": "k", "replaces": "k=new"} {
		src.create(topic, 1, append(slices.Clone(settings), "min.cleanable.dirty.ratio=1")...)
		src.put(topic, kgo.NoCompression(), "k=old")
		if topic == "held" { // at first, the copy seems complete after one record
			must(t, cmp.Or(open.BeginTransaction(), open.ProduceSync(t.Context(), record(topic, 0, "t", "t")).FirstErr()))
		}
		fill(topic, 20)
		src.put(topic, kgo.NoCompression(), change)
		fill(topic, 3)
		files, err := filepath.Glob(filepath.Join(broker.PartitionDir(topic, 0), "*.log"))
		must(t, err)
		for _, file := range files {
			must(t, os.Chtimes(file, time.Time{}, time.Now().AddDate(0, 0, -3)))
		}
		fill(topic, 3)
	}
	c := startTarget(t, 1)
	c.ctl("import start old --max-rate 100KB/s --topics .* --from "+src.address(), 0)
	for _, topic := range []string{"deletes", "replaces", "held"} {
		if c.ctlSoon("topic consume "+topic+" -n 1", 0, "old"); topic == "held" {
			c.ctlSoon("import status", 0, "not copied until open transactions end")
			time.Sleep(5 * time.Second) // for a check that comes too early
			must(t, open.EndTransaction(t.Context(), kgo.TryAbort))
		}
		src.set(topic, append(slices.Clone(settings), "min.cleanable.dirty.ratio=0.001")...)
		awaitCleanings(t, broker, topic, 1)
		fill(topic, 3)
		awaitCleanings(t, broker, topic, 2)
	}
	c.ctl("import start old --max-rate 100MB/s --wait", 1, "the source has removed the value at offset 0")
	c.ctl("import finish old --retry-for 10s", 3, "deletes and held: the source has removed")
	c.ctl("import verify old --topics replaces", 0)
	c.ctl("import finish old --topics replaces --dry-run --retry-for 1m", 0)

	c.ctl("topic delete deletes", 0)
	c.ctl("topic delete held", 0)
	c.ctlSoon("import status --wait", 0, "deletes 1 0")
	c.ctl("import verify old", 0, "3 of 3 ranges")
}
