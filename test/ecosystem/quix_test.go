//go:build cluster

package ecosystem

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/external"
)

var quix = program{
	name: "Quix Streams", scenario: runQuix,
	done: "Counts records per key in its state store. The leader of the changelog is killed. The test sets " +
		"`segment.ms=1000` on the changelog. When vtop has compacted it, the application is stopped, wiped and " +
		"restored, and counts on.",
	settings: []setting{quixFromStart, {"commit_interval=0.5", "Commits happen during the failover. The default is 5 s."}},
}

var quixExactlyOnce = program{
	name: "Quix Streams, exactly once", scenario: runQuixExactlyOnce,
	done: "The same application. It is killed when vtop has compacted the changelog, and restarts with a wiped state " +
		"store. The new process has another transactional id, so the open transaction ends by its timeout of 60 s.",
	settings: []setting{
		{"processing_guarantee=exactly-once", exactlyOnceMode}, quixFromStart,
		{"commit_interval=1", "The test is shorter. The default is 5 s."},
		{"producer.metadata.recovery.strategy=none producer.connections.max.idle.ms=3000", "Otherwise librdkafka " +
			"[can hang](../../docs/transactions.md#frameworks) once it has seen each node down. They are passed in " +
			"`producer_extra_config`."},
	},
}

var quixFromStart = setting{"auto_offset_reset=earliest", "The input starts before the application has joined."}

const quixChangelog = "changelog__counter--words--default"

// startQuix starts the application. startWiped starts it again with an empty state directory.
func startQuix(r *run) (f flow, startWiped func()) {
	packages, err := external.PythonPackages("programs/quix/requirements.txt")
	r.must(err)
	script, err := filepath.Abs("programs/quix/app.py")
	r.must(err)
	r.row.version = r.version(packages, "quixstreams")
	r.t.Setenv("PYTHONPATH", packages)
	r.vtop.create(ranges, nil, "words", "counts")
	args := append([]string{script}, r.settings("broker_address="+r.vtop.bootstrap(), "state_dir="+r.path("state"))...)
	startWiped = func() {
		r.must(os.RemoveAll(r.path("state")))
		r.start("quix", exec.Command("python3", args...))
	}
	startWiped()
	r.eventually("settings of the changelog", func() error {
		altered, err := r.vtop.admin.AlterTopicConfigs(r.t.Context(),
			[]kadm.AlterConfig{{Name: "segment.ms", Value: kadm.StringPtr("1000")}}, quixChangelog)
		if err != nil {
			return err
		}
		return altered[0].Err
	})
	return flow{
		write: func(i int) { r.vtop.write(record("words", word(i), strconv.Itoa(i))) },
		check: func(n int) error { return r.vtop.holds("counts", generate(n, wordCount)) },
	}, startWiped
}

func runQuix(r *run) {
	f, startWiped := startQuix(r)
	r.throughFailover(quixChangelog, 0, f)

	r.vtop.waitCompacted(quixChangelog)
	r.stop("quix", syscall.SIGTERM)
	startWiped()
	f.feed(inputs, inputs+moreInputs)
	r.eventually("output after the wipe", func() error { return f.check(inputs + moreInputs) })
	r.found("%d counts as expected, none repeated", inputs+moreInputs)
}

func runQuixExactlyOnce(r *run) {
	counting, startWiped := startQuix(r)
	f := &faults{r: r, flow: counting, topic: "counts", group: "counter"}
	f.killNodes()
	r.vtop.waitCompacted(quixChangelog)
	f.killProgram(crash{prepare: named("quix"), restart: startWiped})
	f.report("counts")
}
