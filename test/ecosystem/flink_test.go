//go:build cluster

package ecosystem

import (
	"cmp"
	"fmt"
	"strings"
)

var flink = program{
	name: "Flink", scenario: runFlink,
	done: "A job in a local cluster transforms one topic into another with `KafkaSource` and an at-least-once " +
		"`KafkaSink`. A leader of the output is killed.",
	settings: []setting{
		{"execution.checkpointing.interval=1s", "At-least-once delivery needs checkpoints."},
		{"parallelism.default=2", "The default depends on the machine."},
	},
}

func runFlink(r *run) {
	jars := r.jars("flink")
	r.row.version = r.version(jars, "flink-runtime") + ", connector " + r.version(jars, "flink-connector-kafka")
	runUpperCase(r, "flink", jars)
	r.eventually("committed offsets", func() error { return r.vtop.committedAll("flink", "in") })
	r.found("checkpoints committed the group's offsets")
}

// runUpperCase tests an application that copies the topic "in" to "out", and converts the values to upper case. Each
// value starts with its key.
func runUpperCase(r *run, name, jars string) {
	r.vtop.create(ranges, nil, "in", "out")
	r.application(name, jars, "bootstrap.servers="+r.vtop.bootstrap())
	value := func(i int) string { return fmt.Sprint(word(i), " number ", i) }
	var copied atLeastOnce
	r.throughFailover("out", 0, flow{
		write: func(i int) { r.vtop.write(record("in", word(i), value(i))) },
		check: func(n int) error {
			got, err := r.vtop.read("out")
			want := generate(n, func(i int) entry { return entry{word(i), strings.ToUpper(value(i))} })
			return cmp.Or(err, copied.compare(entries(got), want))
		},
	})
	r.found("%s", copied)
}
