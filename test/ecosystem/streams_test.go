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
)

var streams = program{
	name: "Kafka Streams", short: true, scenario: runStreams,
	done: "`count()` after a repartition, and a windowed join. The leader of a changelog is killed. When vtop has " +
		"compacted the changelog of the counts, the application is stopped, wiped and restored from its changelogs. " +
		"It then counts on, and joins new records with restored ones.",
	settings: []setting{
		{"statestore.cache.max.bytes=0", "Every input yields an output that can be compared."},
		{"commit.interval.ms=1000", "Commits happen during the failover. The default is 30 s."},
		{"topic.segment.ms=1000 topic.min.cleanable.dirty.ratio=0.01", "The changelog is compacted within the test."},
	},
}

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

func runStreams(r *run) {
	const changelog = "shop-counts-changelog"
	jars := r.kafkaJars()
	r.row.version = r.version(jars, "kafka-streams")
	r.vtop.create(ranges, nil, "words", "counts", "orders", "payments", "paid")
	config := []string{"bootstrap.servers=" + r.vtop.bootstrap(), "application.id=shop", "state.dir=" + r.path("state")}
	r.application("streams", jars, config...)

	began := time.Now().Add(-10 * time.Minute)
	event := func(topic string, order int, after time.Duration) {
		rec := record(topic, strconv.Itoa(order), fmt.Sprint(topic, "-", order))
		rec.Timestamp = began.Add(after)
		r.vtop.write(rec)
	}
	var joined []entry
	pay := func(order int) {
		event("payments", order, 30*time.Second)
		joined = append(joined, entry{strconv.Itoa(order), fmt.Sprintf("orders-%d+payments-%d", order, order)})
	}
	f := flow{
		write: func(i int) {
			r.vtop.write(record("words", strconv.Itoa(i), word(i)))
			event("orders", i, 0)
			switch i % 3 {
			case paidInWindow:
				pay(i)
			case paidTooLate:
				event("payments", i, 5*time.Minute)
			}
		},
		check: func(n int) error {
			return errors.Join(r.vtop.holds("counts", generate(n, wordCount)), r.vtop.holds("paid", joined))
		},
	}
	r.throughFailover(changelog, 0, f)

	r.vtop.waitCompacted(changelog)
	r.stop("streams", syscall.SIGTERM)
	r.must(errors.Join(os.RemoveAll(r.path("state")), os.Rename(r.path("streams.log"), r.path("before-wipe.log"))))
	app := r.application("streams", jars, config...)
	for order := paidAfterWipe; order < inputs; order += 3 {
		pay(order)
	}
	f.feed(inputs, inputs+moreInputs)
	r.eventually("output after the wipe", func() error { return f.check(inputs + moreInputs) })

	restored := 0
	for _, match := range regexp.MustCompile(`store counts restored (\d+)`).FindAllStringSubmatch(app.Log(), -1) {
		n, _ := strconv.Atoi(match[1])
		restored += n
	}
	if restored < words || restored >= inputs {
		r.must(fmt.Errorf("restored %d records, want at least %d and fewer than %d", restored, words, inputs))
	}
	r.found("%d counts and %d joined records as expected, none repeated", inputs+moreInputs, len(joined))
	r.found("the restore read %d records for %d updates of %d keys", restored, inputs, words)
}
