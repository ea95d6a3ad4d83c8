//go:build cluster

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

func (s shell) commits() {
	s.topic("bills", 1)
	s.do(`seq 1000 | sed 's/.*/k&=&/' | vtopctl topic produce bills -K =`)
	const consume = "vtopctl topic consume bills -o raw --group "
	for _, search := range []string{"--key k17", "--grep 17", "--regex 17", "-H a", "--filter '. == 17'"} {
		s.expect(2, consume+"billing "+search, `\A\z`, `--no-commit.*--commit-unmatched`)
	}
	s.expect(2, consume+`billing --grep ''`, `\A\z`, `--grep is empty`)
	s.prints(consume+`billing --key k17 --no-commit; `+consume+`billing -n 1`, "17\n1\n")
	s.expect(0, consume+`search --grep 17 -n 1 --commit-unmatched`, `\A17\n\z`, `\A\z`)
	s.expect(0, consume+`search -n 2 | cat`, `\A18\n19\n\z`, `\A\z`)
	s.expect(0, consume+`late --from -1`, `\A1000\n\z`, `only if it has none`)
	s.expect(2, consume+`dated --from $(date +%Y%m%d)`, `\A\z`, `T00:00:00Z`)
	s.expect(0, consume+`bounded --until $(date +%y%m%d) | wc -l`, `\A1000\n\z`, `T00:00:00Z`)
	for i, reader := range []string{"| head -1", "| head -999", "-n 5 | head -1", "--follow | head -1", "| grep -m1 777",
		"-o json | sed 1q", "-o table -n 1 | head -1", "| true", "| { read a; read b; }", "| cat | head -1",
		"| { head -c 3000; exit 0; }"} {
		group := fmt.Sprint("early-", i)
		s.expect(0, consume+group+" "+reader+" >/dev/null || true; "+consume+group+" | wc -l", `\A1000\n\z`, "")
	}
	s.expect(0, consume+`head | head -1`, `\A1\n\z`, `ended early.*committed only 0 records.*--num`)
	s.prints(consume+`exact -n 2 | head -2; `+consume+`exact -n 1 | head -1`, "1\n2\n3\n")
	s.prints(`vtopctl topic alter bills --ranges 2 >/dev/null; vtopctl topic produce bills/1 --value new >/dev/null; `+
		consume+`late --from end --no-commit; `+consume+`late --from end; vtopctl topic trim bills/1 --before end >&2`,
		"new\nnew\n")
	s.expect(0, consume+`typo --no-commit -n 1`, `\A1\n\z`, `has no offsets`)
	s.expect(1, consume+`full >/dev/full`, "", "no space")
	s.expect(0, consume+`full >all; wc -l <all`, `\A1000\n\z`, `\A\z`)
}

// A reader that takes a tenth of a second for each record delays no rebalance, and gets few records twice.
func (s shell) slowReader() {
	s.topic("crawl", 2)
	s.expect(0, `seq 1000 | vtopctl topic produce crawl/0; seq 1001 2000 | vtopctl topic produce crawl/1
		mkfifo lines; while read line; do echo $line; sleep 0.1; done <lines >slow &
		env --default-signal vtopctl topic consume crawl -o raw --group crawl >lines & first=$!
		until [ $(wc -l <slow) -ge 20 ]; do sleep 0.1; done
		vtopctl topic consume crawl -o raw --group crawl >fast; (( $(wc -l <slow) < 400 ))
		kill -INT $first; wait
		vtopctl topic consume crawl -o raw --group crawl >rest
		sort -nu slow fast rest | cmp - <(seq 2000); (( $(cat slow fast rest | wc -l) <= 2025 ))`, "", "")

	// The ranges of one leader take turns, and Ctrl-C does not commit the record whose reader it ends.
	s.topic("turns", 4)
	s.do(`for r in 0 1 2 3; do seq -f "$r %g" 1000 | vtopctl topic produce turns/$r; done
		vtopctl topic consume turns -o raw --group turns | {
			for ((n = 0; ${#seen[@]} < 4; n++)); do read range _; seen[range]=1; sleep 0.05; done; (( n < 900 )); }`)
	s.prints(`mkfifo jobs; { read a; read b; touch busy; exec sleep 60; } <jobs & reader=$!
		env --default-signal vtopctl topic consume crawl -o raw --group ended >jobs & first=$!
		until [ -e busy ]; do sleep 0.01; done; kill -INT $first; kill $reader; wait
		(( $(vtopctl topic consume crawl -o raw --group ended | wc -l) >= 1999 ))`, "")
}

// The other member has all ranges at first, and reads none.
func (s shell) shares() {
	s.topic("split", 4)
	s.do(`for r in 0 1 2 3; do seq 5 | vtopctl topic produce split/$r; done`)
	for group, protocol := range map[string]kgo.Opt{"cooperative": kgo.Balancers(kgo.CooperativeStickyBalancer()),
		"kip-848": kgo.ServerSideBalancer(), "eager": kgo.Balancers(kgo.RangeBalancer())} {
		var owned atomic.Int64
		other := s.client(protocol, kgo.ConsumerGroup(group), kgo.ConsumeTopics("split"), kgo.DisableAutoCommit(),
			kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, ranges map[string][]int32) {
				owned.Add(int64(len(ranges["split"])))
			}))
		harness.Eventually(s.t, dailyLimit, "the first member of "+group, func() error {
			if owned.Load() < 4 {
				return errors.New("it lacks ranges")
			}
			return nil
		})
		s.expect(0, `vtopctl topic consume split -o raw --group `+group+` | wc -l`, `\A10\n\z`, "2 of the 4 ranges")
		other.Close()
	}
}

func (s shell) malformed() {
	good := batch.Build(batch.Spec{Records: []batch.Record{{Value: []byte("good")}}})
	for _, codec := range []batch.Codec{batch.CodecNone, batch.CodecZstd} {
		topic, bad := "bad-"+codec.String(), batch.Build(batch.Spec{Codec: codec, Records: make([]batch.Record, 2)})
		bad[batch.HeaderSize] = 100 // the length of the first record, or the magic of zstd
		bad.Reseal()
		s.topic(topic, 1, "--config", "vtop.validate.records=false")
		s.store(topic, good, 1)
		s.store(topic, bad, 1)
		consume, message := "timeout 20 vtopctl topic consume -o raw "+topic, topic+"/0 at offset 1.*--from 3"
		s.expect(1, consume, `\Agood\n\z`, message)
		s.store(topic, good, 1)
		s.expect(1, consume+" --group careful", `\Agood\n\z`, message)
		s.expect(1, consume+" --group careful --no-commit", `\A\z`, message)
		s.expect(1, "vtopctl topic copy "+topic+" of-"+topic, "copied 1 ", message)
		s.prints(consume+" -n 1; "+consume+" --until 1; "+consume+" --from 3", "good\ngood\ngood\n")
	}
}

// The first half of the records are in small batches, and the others in batches of 180 MB.
func (s shell) memory() {
	s.topic("dense", 1)
	records := slices.Repeat([]batch.Record{{Value: bytes.Repeat([]byte("x"), 900_000)}}, 200)
	s.store("dense", batch.Build(batch.Spec{Codec: batch.CodecZstd, Records: records[:1]}), 1000)
	s.store("dense", batch.Build(batch.Spec{Codec: batch.CodecZstd, Records: records}), 5)
	for _, args := range []string{"consume dense -n 1", "consume dense --last 1", "consume dense -o raw",
		"copy dense dense-copy"} {
		s.expect(0, `command time -f %M -o kib vtopctl topic `+args+` >/dev/null; cat kib; (( $(<kib) < 128 * 1024 ))`, "", "")
	}
}

// The three commands wait at the same time.
func (s shell) nodeDown() {
	createTopic(s.t, s.c, "single", 1, 1)
	holder, _ := s.c.Holder("single", 0)
	holder.Kill()
	s.eventually("single/0", "lease list --unavailable")
	named := `single/0 .*` + holder.Name + `.*down`
	var all sync.WaitGroup
	for script, want := range map[string]string{
		`vtopctl topic consume single`:                                        `note: .*` + named + `.*\nvtopctl: .*` + named,
		`seq 3 | vtopctl topic produce single`:                                `note: .*` + named + `.*\nvtopctl: .*` + named + `.*\nno line is stored`,
		`VTOPCTL_ENDPOINT= vtopctl topic consume single --bootstrap $BROKERS`: `vtopctl: .*single/0 .*broker ids \[\d+\]`,
	} {
		all.Go(func() { s.expect(1, script, "", want) })
	}
	all.Wait()
}
