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
	settings: []setting{
		{"auto_offset_reset=earliest", "The input starts before the application has joined."},
		{"commit_interval=0.5", "Commits happen during the failover. The default is 5 s."},
	},
}

func runQuix(r *run) {
	const changelog = "changelog__counter--words--default"
	packages, err := external.PythonPackages("programs/quix/requirements.txt")
	r.must(err)
	script, err := filepath.Abs("programs/quix/app.py")
	r.must(err)
	r.row.version = r.version(packages, "quixstreams")
	r.t.Setenv("PYTHONPATH", packages)
	r.vtop.create(ranges, nil, "words", "counts")
	args := append([]string{script}, r.settings("broker_address="+r.vtop.bootstrap(), "state_dir="+r.path("state"))...)
	r.start("quix", exec.Command("python3", args...))
	r.eventually("settings of the changelog", func() error {
		altered, err := r.vtop.admin.AlterTopicConfigs(r.t.Context(),
			[]kadm.AlterConfig{{Name: "segment.ms", Value: kadm.StringPtr("1000")}}, changelog)
		if err != nil {
			return err
		}
		return altered[0].Err
	})
	f := flow{
		write: func(i int) { r.vtop.write(record("words", word(i), strconv.Itoa(i))) },
		check: func(n int) error { return r.vtop.holds("counts", generate(n, wordCount)) },
	}
	r.throughFailover(changelog, 0, f)

	r.vtop.waitCompacted(changelog)
	r.stop("quix", syscall.SIGTERM)
	r.must(os.RemoveAll(r.path("state")))
	r.start("quix", exec.Command("python3", args...))
	f.feed(inputs, inputs+moreInputs)
	r.eventually("output after the wipe", func() error { return f.check(inputs + moreInputs) })
	r.found("%d counts as expected, none repeated", inputs+moreInputs)
}
