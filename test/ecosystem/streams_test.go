//go:build cluster

package ecosystem

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"syscall"
	"time"

	"github.com/vtop-log/vtop/test/external"
)

var streams = program{
	name: "Kafka Streams", scenario: runStreams,
	done: "`count()` after a repartition, and a windowed join. The leader of a changelog is killed. When vtop has " +
		"compacted the changelog of the counts, the application is stopped, wiped and restored from its changelogs. " +
		"It then counts on, and joins new records with restored ones.",
	settings: []setting{
		noCache, quickCompaction, {"commit.interval.ms=1000", "Commits happen during the failover. The default is 30 s."},
	},
}

var streamsExactlyOnce = program{
	name: "Kafka Streams, exactly once", short: true, scenario: runStreamsExactlyOnce,
	done: "The same application. It is killed when vtop has compacted the changelog of the counts, and restarts with " +
		"wiped state stores.",
	settings: []setting{
		{"processing.guarantee=exactly_once_v2", exactlyOnceMode}, noCache, quickCompaction,
		{"commit.interval.ms=1000", "A transaction is open long enough for a kill. The default is 100 ms."},
		{"consumer.session.timeout.ms=10000", shortSession},
	},
}

var (
	noCache         = setting{"statestore.cache.max.bytes=0", "Every input yields an output that can be compared."}
	quickCompaction = setting{"topic.segment.ms=1000 topic.min.cleanable.dirty.ratio=0.01",
		"The changelog is compacted within the test."}
)

const words = 100

func word(i int) string { return fmt.Sprint("word-", i%words) }

// wordCount is the output of a counting application for input i.
func wordCount(i int) entry { return entry{word(i), strconv.Itoa(i/words + 1)} }

// The number of an order modulo 3 determines when it is paid.
const (
	paidInWindow = iota
	paidTooLate
	paidAfterWipe
)

// shop is the Streams application with its input and its expected output.
type shop struct {
	r      *run
	began  time.Time
	joined []entry
	app    *external.Process
}

const shopChangelog = "shop-counts-changelog"

func startShop(r *run) *shop {
	r.row.version = r.version(r.kafkaJars(), "kafka-streams")
	r.vtop.create(ranges, nil, "words", "counts", "orders", "payments", "paid")
	s := &shop{r: r, began: time.Now().Add(-10 * time.Minute)}
	s.start()
	return s
}

func (s *shop) start() {
	s.app = s.r.application("streams", s.r.kafkaJars(), "bootstrap.servers="+s.r.vtop.bootstrap(), "application.id=shop",
		"state.dir="+s.r.path("state"))
}

// startWiped starts the stopped application with an empty state directory and a new log.
func (s *shop) startWiped() {
	r := s.r
	r.must(errors.Join(os.RemoveAll(r.path("state")), os.Rename(r.path("streams.log"), r.path("before-wipe.log"))))
	s.start()
}

func (s *shop) event(topic string, order int, after time.Duration) {
	rec := record(topic, strconv.Itoa(order), fmt.Sprint(topic, "-", order))
	rec.Timestamp = s.began.Add(after)
	s.r.vtop.write(rec)
}

func (s *shop) pay(order int) {
	s.event("payments", order, 30*time.Second)
	s.joined = append(s.joined, entry{strconv.Itoa(order), fmt.Sprintf("orders-%d+payments-%d", order, order)})
}

// payRestored pays the open orders among the first n inputs.
func (s *shop) payRestored(n int) {
	for order := paidAfterWipe; order < n; order += 3 {
		s.pay(order)
	}
}

func (s *shop) flow() flow {
	return flow{
		write: func(i int) {
			s.r.vtop.write(record("words", strconv.Itoa(i), word(i)))
			s.event("orders", i, 0)
			switch i % 3 {
			case paidInWindow:
				s.pay(i)
			case paidTooLate:
				s.event("payments", i, 5*time.Minute)
			}
		},
		check: func(n int) error {
			return errors.Join(s.r.vtop.holds("counts", generate(n, wordCount)), s.r.vtop.holds("paid", s.joined))
		},
	}
}

// checkRestore fails unless the counts were restored from a compacted changelog that had this many updates.
func (s *shop) checkRestore(updates int) {
	restored := 0
	for _, match := range regexp.MustCompile(`store counts restored (\d+)`).FindAllStringSubmatch(s.app.Log(), -1) {
		n, _ := strconv.Atoi(match[1])
		restored += n
	}
	if restored < words || restored >= updates {
		s.r.must(fmt.Errorf("restored %d records, want at least %d and fewer than %d", restored, words, updates))
	}
	s.r.found("the restore read %d records for %d updates of %d keys", restored, updates, words)
}

func runStreams(r *run) {
	s := startShop(r)
	f := s.flow()
	r.throughFailover(shopChangelog, 0, f)

	r.vtop.waitCompacted(shopChangelog)
	r.stop("streams", syscall.SIGTERM)
	s.startWiped()
	s.payRestored(inputs)
	f.feed(inputs, inputs+moreInputs)
	r.eventually("output after the wipe", func() error { return f.check(inputs + moreInputs) })
	r.found("%d counts and %d joined records as expected, none repeated", inputs+moreInputs, len(s.joined))
	s.checkRestore(inputs)
}

func runStreamsExactlyOnce(r *run) {
	s := startShop(r)
	f := &faults{r: r, flow: s.flow(), topic: "counts", group: "shop"}
	f.killNodes()

	r.vtop.waitCompacted(shopChangelog)
	var updates int
	f.killProgram(crash{
		prepare: func() string { updates = f.fed; return "streams" },
		restart: s.startWiped,
	})
	s.payRestored(updates)
	f.step("with restored orders")
	f.report(fmt.Sprintf("counts and %d joined records", len(s.joined)))
	s.checkRestore(updates)
}
