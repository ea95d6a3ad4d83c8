//go:build cluster

package ecosystem

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

var flink = program{
	name: "Flink", scenario: runFlink,
	done: "A job in a local cluster transforms one topic into another with `KafkaSource` and an at-least-once " +
		"`KafkaSink`. A leader of the output is killed.",
	settings: []setting{{"execution.checkpointing.interval=1s", "At-least-once delivery needs checkpoints."}, twoSubtasks},
}

var twoSubtasks = setting{"parallelism.default=2", "The default depends on the machine."}

// flinkExactlyOnce takes the name of a TransactionNamingStrategy.
func flinkExactlyOnce(naming string) program {
	return program{
		name:     "Flink, exactly once, " + strings.ToLower(naming) + " ids",
		scenario: func(r *run) { runFlinkExactlyOnce(r, naming) },
		done: "The same job with an `EXACTLY_ONCE` sink and the naming strategy `" + naming + "`. It is killed twice, " +
			"and restored from its last checkpoint. The second kill falls between a checkpoint and its commit, so the " +
			"restored job commits the transaction of the killed one.",
		settings: []setting{{"execution.checkpointing.interval=1s", "Each checkpoint commits."}, twoSubtasks},
	}
}

func flinkJars(r *run) string {
	jars := r.jars("flink")
	r.row.version = r.version(jars, "flink-runtime") + ", connector " + r.version(jars, "flink-connector-kafka")
	return jars
}

func runFlink(r *run) {
	runUpperCase(r, "flink", flinkJars(r))
	r.eventually("committed offsets", func() error { return r.vtop.committedAll("flink", "in") })
	r.found("checkpoints committed the group's offsets")
}

func runFlinkExactlyOnce(r *run, naming string) {
	jars, hold := flinkJars(r), r.path("hold")
	r.vtop.create(ranges, nil, "in", "out")
	config := []string{"bootstrap.servers=" + r.vtop.bootstrap(), "naming=" + naming, "hold=" + hold,
		"execution.checkpointing.dir=file://" + r.path("checkpoints")}
	r.application("flink", jars, config...)
	restore := func() {
		r.must(os.RemoveAll(hold))
		r.application("flink", jars, append(config, "execution.state-recovery.path=file://"+lastCheckpoint(r))...)
	}
	f := &faults{r: r, topic: "out", flow: flow{
		write: writeLowerCase(r),
		check: func(n int) error { return r.vtop.holds("out", generate(n, upperCase)) },
	}}
	f.killNodes()
	f.killProgram(crash{prepare: named("flink"), restart: restore})
	f.killProgram(crash{commits: true, restart: restore, prepare: func() string {
		f.more(inputsPerStep)
		r.file("hold")
		r.eventually("a checkpoint without its commit", func() error {
			f.more(100)
			if text, err := os.ReadFile(hold); err != nil || string(text) != "held" {
				return cmp.Or(err, errors.New("no checkpoint has completed"))
			}
			return nil
		})
		return "flink"
	}})
	f.report("records")
}

// lastCheckpoint returns the directory of the latest complete checkpoint. A restored job continues the numbers.
func lastCheckpoint(r *run) string {
	found, err := filepath.Glob(r.path("checkpoints/*/chk-*/_metadata"))
	if len(found) == 0 {
		r.must(cmp.Or(err, errors.New("the job has no complete checkpoint")))
	}
	number := func(file string) int {
		n, _ := strconv.Atoi(strings.TrimPrefix(filepath.Base(filepath.Dir(file)), "chk-"))
		return n
	}
	return filepath.Dir(slices.MaxFunc(found, func(a, b string) int { return number(a) - number(b) }))
}

// lowerCase is the value of input i. It starts with its key.
func lowerCase(i int) string { return fmt.Sprint(word(i), " number ", i) }

func upperCase(i int) entry { return entry{word(i), strings.ToUpper(lowerCase(i))} }

func writeLowerCase(r *run) func(i int) {
	return func(i int) { r.vtop.write(record("in", word(i), lowerCase(i))) }
}

// runUpperCase tests an application that copies the topic "in" to "out", and converts the values to upper case.
func runUpperCase(r *run, name, jars string) {
	r.vtop.create(ranges, nil, "in", "out")
	r.application(name, jars, "bootstrap.servers="+r.vtop.bootstrap())
	var copied atLeastOnce
	r.throughFailover("out", 0, flow{
		write: writeLowerCase(r),
		check: func(n int) error {
			got, err := r.vtop.read("out")
			return cmp.Or(err, copied.compare(entries(got), generate(n, upperCase)))
		},
	})
	r.found("%s", copied)
}
