//go:build cluster

package ecosystem

import (
	"cmp"
	"strconv"
)

var spring = program{
	name: "Spring Kafka", scenario: runSpring,
	done: "A Spring Boot listener with `@RetryableTopic`, which creates the retry and dead-letter topics. One record in " +
		"50 succeeds at the second attempt, and one in 50 fails all three. The leader of the retry topic is killed.",
	settings: []setting{springFromStart},
}

var springExactlyOnce = program{
	name: "Spring Kafka, exactly once", scenario: runSpringExactlyOnce,
	done: "A listener transforms one topic into another, with one transaction for each record. For one record in " +
		"100 it throws an exception after it has sent the result, and succeeds at the second attempt.",
	settings: []setting{
		{"spring.kafka.producer.transaction-id-prefix=upper-", exactlyOnceMode}, springFromStart,
		{"spring.kafka.consumer.properties.session.timeout.ms=10000", shortSession},
	},
}

var springFromStart = setting{"spring.kafka.consumer.auto-offset-reset=earliest",
	"The input starts before the listener has joined."}

func springJars(r *run) string {
	jars := r.jars("spring")
	r.row.version = r.version(jars, "spring-kafka") + ", Spring Boot " + r.version(jars, "spring-boot")
	return jars
}

func runSpringExactlyOnce(r *run) {
	jars := springJars(r)
	r.vtop.create(ranges, nil, "in", "out")
	start := func() {
		r.application("spring-transactions", jars, "spring.kafka.bootstrap-servers="+r.vtop.bootstrap())
	}
	start()
	f := &faults{r: r, topic: "out", group: "upper", perStep: 100, flow: flow{
		write: writeLowerCase(r),
		check: func(n int) error {
			return cmp.Or(r.vtop.holds("out", generate(n, upperCase)), r.vtop.committedAll("upper", "in"))
		},
	}}
	f.killNodes()
	f.killProgram(crash{prepare: named("spring-transactions"), restart: start})
	f.report("records")
}

func runSpring(r *run) {
	jars := springJars(r)
	r.vtop.create(ranges, nil, "jobs", "done")
	r.application("spring", jars, "spring.kafka.bootstrap-servers="+r.vtop.bootstrap())
	var wantDone, wantDead []entry
	var done, dead atLeastOnce
	r.throughFailover("jobs-retry", 0, flow{
		write: func(i int) {
			key, failures := strconv.Itoa(i), "0"
			switch i % 50 {
			case 7:
				failures, wantDone = "1", append(wantDone, entry{key, "attempt 2"})
			case 13:
				failures, wantDead = "3", append(wantDead, entry{key, "3"})
			default:
				wantDone = append(wantDone, entry{key, "attempt 1"})
			}
			r.vtop.write(record("jobs", key, failures))
		},
		check: func(int) error {
			gotDone, errDone := r.vtop.read("done")
			gotDead, errDead := r.vtop.read("jobs-dlt")
			return cmp.Or(errDone, errDead, done.compare(entries(gotDone), wantDone), dead.compare(entries(gotDead), wantDead))
		},
	})
	r.found("%s; in the dead-letter topic, %s", done, dead)
}
