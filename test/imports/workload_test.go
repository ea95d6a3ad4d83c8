//go:build cluster

package imports

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/wait"
)

// kinds has the topics of a workload, with their settings.
var kinds = map[string][]string{
	"plain":       nil,
	"compressed":  nil,
	"aborted":     nil,
	"trimmed":     nil,
	"append-time": {"message.timestamp.type=LogAppendTime"},
	"compacted":   {"cleanup.policy=compact", "segment.ms=1000", "min.cleanable.dirty.ratio=0.01"},
}

var (
	topics = slices.Sorted(maps.Keys(kinds))
	// inTransactions are written by two producers, whose transactions overlap.
	inTransactions = []string{"aborted", "append-time", "compacted"}
)

const lastKey, abortedValue = "last", "aborted"

// workload writes every kind of record to a source.
type workload struct {
	*kafkaSide
	// rounds counts the committed transactions.
	rounds, sequence atomic.Int64
	stop             func()
}

func startWorkload(k *kafkaSide) *workload {
	w := &workload{kafkaSide: k}
	for topic, settings := range kinds {
		k.create(topic, ranges, settings...)
	}
	tasks := []func(context.Context){w.producer(kgo.NoCompression(), "plain", "trimmed"),
		w.transactor("a"), w.transactor("b")}
	for _, codec := range []kgo.CompressionCodec{kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(),
		kgo.ZstdCompression()} {
		tasks = append(tasks, w.producer(codec, "compressed"))
	}
	w.stop = parallel.Background(k.t.Context(), tasks...)
	k.t.Cleanup(w.stop)
	return w
}

// records returns five for each range. Most keys repeat, and some are deleted.
func (w *workload) records(value string, topics ...string) (out []*kgo.Record) {
	for _, topic := range topics {
		for i := range int32(5 * ranges) {
			n := w.sequence.Add(1)
			r := record(topic, i%ranges, fmt.Sprint("key-", n%23), fmt.Sprint(value, "-", n, strings.Repeat(".", 80)))
			if n%17 == 0 {
				r.Key = fmt.Append(nil, "once-", n)
			} else if n%7 == 0 {
				r.Value = nil
			}
			out = append(out, r)
		}
	}
	return out
}

func (w *workload) producer(codec kgo.CompressionCodec, topics ...string) func(context.Context) {
	client := w.client(kgo.ProducerBatchCompression(codec))
	return func(ctx context.Context) {
		for range wait.Ticks(ctx, 100*time.Millisecond) {
			client.ProduceSync(w.t.Context(), w.records("value", topics...)...) // the source decides what it has
		}
	}
}

func (w *workload) transactor(id string) func(context.Context) {
	return func(ctx context.Context) {
		client := w.client(kgo.TransactionalID(id))
		for n := 0; wait.Sleep(ctx, 50*time.Millisecond) == nil; n++ {
			if w.transact(client, n%3 != 0) != nil { // a new producer aborts the transaction
				client.Close()
				client = w.client(kgo.TransactionalID(id))
			} else if n%3 != 0 {
				w.rounds.Add(1)
			}
		}
	}
}

func (w *workload) transact(client *kgo.Client, commit bool) error {
	value := map[bool]string{true: "value", false: abortedValue}[commit]
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(w.t.Context(), w.records(value, inTransactions...)...).FirstErr(); err != nil {
		return err
	}
	return client.EndTransaction(w.t.Context(), kgo.TransactionEndTry(commit))
}

// awaitMore waits for some transactions.
func (w *workload) awaitMore() {
	goal := w.rounds.Load() + 15
	harness.Eventually(w.t, 3*time.Minute, "more transactions", func() error {
		if n := w.rounds.Load(); n < goal {
			return fmt.Errorf("got %d, want %d", n, goal)
		}
		return nil
	})
}

// trimHalf moves the log starts into a batch.
func (w *workload) trimHalf() {
	for i, end := range w.ends("trimmed") {
		harness.Eventually(w.t, time.Minute, "trim", func() error { return w.trim("trimmed", int32(i), end/10*5+2) })
	}
}

// finish ends each range with a record of lastKey. Aborted records follow it where they can.
func (w *workload) finish() {
	w.stop()
	client := w.client()
	for _, topic := range topics {
		for i := range int32(ranges) {
			must(w.t, client.ProduceSync(w.t.Context(), record(topic, i, lastKey, "value")).FirstErr())
		}
	}
	for _, id := range []string{"a", "b"} {
		must(w.t, w.transact(w.client(kgo.TransactionalID(id)), false))
	}
	for _, topic := range inTransactions {
		harness.Eventually(w.t, time.Minute, "the markers of "+topic, func() error {
			if stable, ends := w.offsets(w.admin.ListCommittedOffsets, topic), w.ends(topic); !slices.Equal(stable, ends) {
				return fmt.Errorf("stable up to %v of %v", stable, ends)
			}
			return nil
		})
	}
}

// awaitCompaction waits until the topic "compacted" has lost a record that was replaced.
func (k *kafkaSide) awaitCompaction() {
	harness.Eventually(k.t, time.Minute, "compaction", func() error {
		client := k.client(kgo.KeepControlRecords(),
			kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"compacted": {0: kgo.NewOffset().AtStart()}}))
		defer client.Close()
		read := client.PollFetches(k.t.Context()).Records()
		if n := int64(len(read)); n == 0 || read[n-1].Offset < 2*n {
			return fmt.Errorf("%d records are left", n)
		}
		return nil
	})
}

// readers print a line for each record of a finished workload, in the same form.
var readers = map[string]func(*kafkaSide) []string{
	"franz-go": (*kafkaSide).read,
	"Java":     func(k *kafkaSide) []string { return k.readWithJava(topics...) },
	"librdkafka": func(k *kafkaSide) []string {
		cmd, err := external.PythonProgram("test/imports/programs/dump.py")
		return k.readWith(cmd, err, topics)
	},
}

func (k *kafkaSide) readWithJava(topics ...string) []string {
	cmd, err := external.JavaProgram("test/imports/programs/Dump.java")
	return k.readWith(cmd, err, topics)
}

func (k *kafkaSide) read() (lines []string) {
	client := k.client(kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	ctx, cancel := harness.WithLimit(k.t.Context(), 2*time.Minute)
	defer cancel()
	for left := len(topics) * ranges; left > 0; {
		fetches := client.PollFetches(ctx)
		must(k.t, fetches.Err())
		for _, r := range fetches.Records() {
			lines = append(lines, fmt.Sprintf("%s/%d %012d %s %s %d %d %s", r.Topic, r.Partition, r.Offset, r.Key,
				cmp.Or(string(r.Value), "null"), r.Attrs.TimestampType(), r.Timestamp.UnixMilli(), r.Headers[0].Value))
			if string(r.Key) == lastKey {
				left--
			}
		}
	}
	return lines
}

func (k *kafkaSide) readWith(cmd *exec.Cmd, err error, topics []string) []string {
	if errors.Is(err, external.ErrNotInstalled) {
		k.t.Skipf("did not run: %v", err)
	}
	must(k.t, err)
	var stdout, stderr strings.Builder
	cmd.Args, cmd.Stdout, cmd.Stderr = slices.Concat(cmd.Args, []string{k.address()}, topics), &stdout, &stderr
	must(k.t, cmd.Start())
	defer time.AfterFunc(3*time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	if err := cmd.Wait(); err != nil {
		k.t.Fatalf("%s: %v\n%s", cmd.Path, err, &stderr)
	}
	return strings.Split(strings.TrimSpace(stdout.String()), "\n")
}

// settled sorts the lines, and leaves out those that compaction may remove.
func settled(lines []string) (out []string) {
	seen := map[[2]string]bool{}
	for _, line := range slices.Backward(slices.Sorted(slices.Values(lines))) {
		f := strings.Fields(line)
		key := [2]string{f[0], f[2]}
		if !strings.HasPrefix(line, "compacted/") || !seen[key] && f[3] != "null" {
			out = append(out, line)
		}
		seen[key] = true
	}
	slices.Reverse(out)
	return out
}

func compareLines(t testing.TB, what string, got, want []string) {
	t.Helper()
	got, want = settled(got), settled(want)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] || strings.Contains(got[i], " "+abortedValue) {
			t.Fatalf("%s:\ngot  %s\nwant %s", what, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		t.Fatalf("%s: got %d records, want %d", what, len(got), len(want))
	}
	t.Logf("%s: %d equal records", what, len(got))
}
