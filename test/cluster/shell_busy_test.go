//go:build cluster

package cluster

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/wait"
)

func TestShell_BusyTopics(t *testing.T) {
	flags := append([]string{"--store", t.TempDir()}, steady...)
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: flags})}
	d.run("every reading command", func(d daily) { newShell(d).readsUnderWrites() })
	d.run("copy next to transactions", func(d daily) { newShell(d).copyUnderTransactions() })
	d.run("a new range", func(d daily) { newShell(d).followsNewRanges() })
}

// keepBusy repeats some work until the result is called.
func (s shell) keepBusy(work func(ctx context.Context, turn int)) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for turn := 0; wait.Sleep(ctx, time.Millisecond) == nil; turn++ {
			work(ctx, turn)
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

func (s shell) readsUnderWrites() {
	createTopic(s.t, s.c, "busy", 6, 3)
	s.do(`vtopctl topic produce busy --key first --value x; vtopctl topic consume busy --group idle; vtopctl backup now`)
	writer := s.client(kgo.DefaultProduceTopic("busy"), kgo.ProducerLinger(0))
	reader := s.client(kgo.ConsumerGroup("live"), kgo.ConsumeTopics("busy"), kgo.AutoCommitInterval(100*time.Millisecond))
	defer s.keepBusy(func(ctx context.Context, turn int) {
		writer.Produce(ctx, kgo.KeyStringRecord(strconv.Itoa(turn), "value"), nil)
	})()
	defer s.keepBusy(func(ctx context.Context, _ int) { reader.PollFetches(ctx) })()
	s.eventually(`live .*Stable`, "group list")
	for _, command := range []string{"topic copy busy copy-$i", "topic copy busy growing", "topic consume busy",
		"topic consume busy --last 5", "topic consume busy --key first", "lease list", "lease show busy/0",
		"topic consume busy/1 --from -1h --until end -o json",
		"topic consume busy --group idle --no-commit", "topic consume busy --from end --follow -n 3",
		"topic consume busy --isolation-level read_uncommitted", "topic list", "topic describe busy", "group list",
		"group list --topic busy", "group describe live", "client list --recent", "txn list",
		"segment list busy/0", "status", "topic trim busy --before end --dry-run", "topic trim busy --before now --dry-run",
		"topic alter busy --config retention.ms=1m --dry-run", "group offsets reset idle busy --to earliest --dry-run",
		"backup list"} {
		// Only progress may appear on standard error.
		s.expect(0, `for i in 1 2 3; do vtopctl `+command+` >/dev/null; done`, "", `\A(.*\d%.*\n)*\z`)
	}
	s.do(`vtopctl seal busy/0`)
	s.eventually(" 0 bad", "scrub busy")
	s.do(`vtopctl backup verify; vtopctl topic consume busy --group fresh >/dev/null`)
}

// Each transaction begins as soon as the last one has ended, as in Kafka Streams.
func (s shell) copyUnderTransactions() {
	createTopic(s.t, s.c, "ledger", 2, 3)
	writer := s.client(kgo.DefaultProduceTopic("ledger"), kgo.TransactionalID("streams"))
	stop := s.keepBusy(func(ctx context.Context, turn int) {
		_ = writer.BeginTransaction() // the counts below show whether it works
		writer.ProduceSync(ctx, kgo.KeyStringRecord(strconv.Itoa(turn), "value"))
		_ = wait.Sleep(ctx, 100*time.Millisecond)
		_ = writer.EndTransaction(context.WithoutCancel(ctx), kgo.TryCommit)
	})
	s.eventually("value", "topic consume ledger")
	s.expect(0, `for i in 1 2 3 4; do vtopctl topic copy ledger ledger2; done`, `both sides are equal`, "")
	stop()
}

func (s shell) followsNewRanges() {
	for i, start := range []string{"--from end --group a --commit-unmatched", "--from -1 --group b --commit-unmatched",
		"--from end", "--from end --until @$(($(date +%s) + 600))"} {
		topic := "grows" + strconv.Itoa(i)
		s.topic(topic, 1)
		s.prints(`timeout 60 vtopctl topic consume `+topic+` --follow -o raw --grep new -n 4 `+start+` >got &
			until [ -s got ]; do kill -0 $!; vtopctl topic produce `+topic+` --value new-old >/dev/null; sleep 2; done
			n=$((4 - $(wc -l <got))); vtopctl topic alter `+topic+` --ranges 2 >/dev/null
			seq -f new%g $n | vtopctl topic produce `+topic+`/1 >/dev/null; wait $!; grep -c new1 got; rm got`, "1\n")
	}
}
