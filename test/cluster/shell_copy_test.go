//go:build cluster

package cluster

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/vtop-log/vtop/batch"
)

// same checks that two topics have the same records in each range, and the same settings.
func (s shell) same(a, b string) {
	s.t.Helper()
	s.do(fmt.Sprintf(`all() { whole $1; vtopctl topic describe $1 -o json | jq -e '.ranges, .replication_factor, (.config // {})'; }
		all %s >first; all %s >second; cmp first second`, a, b))
}

func (s shell) copy() {
	createTopic(s.t, s.c, "prices", 6, 2)
	s.do(`vtopctl topic produce prices/4 --value 'no key'
		vtopctl topic alter prices --config cleanup.policy=compact,message.timestamp.type=LogAppendTime --yes
		seq 3000 | sed 's/.*/k&:&/; s/:.*0$/:/' | kcat -b $BROKERS -P -t prices -K : -Z -z gzip -H a=1 -H b
		vtopctl topic produce prices -k aborted --value x --partitioner java --transactional-id t --abort
		vtopctl topic produce prices -k aborted --value y --partitioner java --transactional-id t`)
	s.awaitValues("y", "prices --key aborted")
	s.expect(0, `vtopctl topic copy prices prices2`, "(?s)copied 3,002 records.*6 ranges.*both sides are equal", "")
	s.same("prices", "prices2")
	s.expect(1, `vtopctl topic copy absent new`, `\A\z`, "not found")
	s.expect(2, `vtopctl topic copy prices prices`, `\A\z`, "both")
}

// Records at the limit of the size, records that fit only when compressed, and times that no clock shows.
func (s shell) copyOddRecords() {
	const settings, limit = "message.timestamp.after.max.ms=9223372036854775807", 1048588
	s.topic("odd", 1, "--config", settings)
	s.topic("odd-piped", 1, "--config", settings)
	noise := make([]byte, limit)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it never fails
	one := func(codec batch.Codec, r batch.Record) batch.Batch {
		return batch.Build(batch.Spec{Codec: codec, Records: []batch.Record{r}})
	}
	over := len(one(batch.CodecNone, batch.Record{Value: noise[:limit-100]})) - (limit - 100)
	s.store("odd", one(batch.CodecNone, batch.Record{Value: noise[over:]}), 1)
	s.store("odd", one(batch.CodecGzip, batch.Record{Value: make([]byte, 25<<20)}), 1) // 150 MiB as JSON
	s.store("odd", one(batch.CodecZstd, batch.Record{Value: bytes.Repeat(noise[:700_000], 5)}), 1)
	s.store("odd", one(batch.CodecNone, batch.Record{Key: []byte{}, Headers: make([]batch.Header, 20_000)}), 1)
	for _, at := range []int64{-1, 0, -5, 1798500000, 1798500000000000, time.Time{}.UnixMilli(), math.MaxInt64} {
		s.store("odd", one(batch.CodecNone, batch.Record{Timestamp: at}), 1)
	}
	s.expect(0, `vtopctl topic consume odd -o json | vtopctl topic produce odd-piped`, "wrote 11 ", "timestamp")
	s.same("odd", "odd-piped")
	s.do(`vtopctl topic alter odd --config max.message.bytes=1000,message.timestamp.before.max.ms=1s
		vtopctl topic copy odd odd-copied`)
	s.same("odd", "odd-copied")
}

// A quota keeps a copy running, so that it can be interrupted or disturbed.
func (s shell) copyAgain() {
	s.topic("log", 2, "--config", "retention.ms=30d")
	s.do(`for r in 0 1; do seq -f %0999g 10000 | vtopctl topic produce log/$r; done; vtopctl topic trim log --before 7`)
	during := func(target, action string) string {
		return `vtopctl quota set --client-id vtopctl --consume 500KB/s; vtopctl topic copy log ` + target + ` 2>progress &
			until grep -q 'copying: .*%' progress; do kill -0 $!; sleep 0.1; done; ` + action + `
			vtopctl quota delete --client-id vtopctl; trap 'cat progress >&2' EXIT; wait $!`
	}
	s.expect(130, during("log2", `kill -INT $!`), "", "run the command again")
	s.expect(0, `vtopctl topic copy log log2`, "already had .*\ncompared 19,986 ", "")
	s.expect(0, `seq 3 | vtopctl topic produce log; vtopctl topic copy log log2 -o json`, `"records": 3,`, "")
	s.same("log", "log2")
	s.expect(1, during("log3", `echo x | kcat -b $BROKERS -P -t log3 -p 1`), "", "the copy differs.*log3/1")
	s.expect(3, `vtopctl topic copy log log3`, `\A\z`, "range 1 are not the first")
	s.topic("narrow", 1)
	s.expect(3, `vtopctl topic copy log narrow`, `\A\z`, "ranges is 1, not 2")
	s.topic("held", 1)
	s.topic("brief", 1, "--config", "retention.ms=1h")
	s.expect(3, `vtopctl topic copy held brief`, `\A\z`, "settings differ")
	producer, input := s.holdOpen("pending", "open")
	s.expect(1, `vtopctl topic copy held narrow`, "", "open transaction")
	s.ok(input.Close())
	producer.ends(0)
	s.eventually("copied 1 record", "topic copy held narrow")
}
