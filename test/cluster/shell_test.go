//go:build cluster

package cluster

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

// topic produce, consume and copy in the loops and pipes of a real shell. kcat checks what is stored.
func TestShell_Records(t *testing.T) {
	start := func(t *testing.T) daily {
		return daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady})}
	}
	// These jobs mostly wait for the commands' own time limits. They run next to the others, each on its own cluster.
	var waiting sync.WaitGroup
	defer waiting.Wait()
	for name, job := range map[string]func(shell){"quota": shell.quota, "node hangs": shell.nodeHangs,
		"node down": shell.nodeDown} {
		waiting.Go(func() { t.Run(name, func(t *testing.T) { job(newShell(start(t))) }) })
	}

	d := start(t)
	for _, job := range []struct {
		name string
		run  func(shell)
	}{{"tombstones", shell.tombstones}, {"exports", shell.exports}, {"flags", shell.flags},
		{"dumps", shell.dumps}, {"long line", shell.longLine}, {"slow reader", shell.slowReader},
		{"refused line", shell.refusedLine}, {"commits", shell.commits}, {"shares", shell.shares},
		{"malformed", shell.malformed}, {"memory", shell.memory},
		{"copy", shell.copy}, {"copy of odd records", shell.copyOddRecords}, {"copy again", shell.copyAgain},
		{"failover", shell.failover}} {
		d.run(job.name, func(d daily) { job.run(newShell(d)) })
	}
}

// shell runs scripts in one directory.
type shell struct {
	daily
	dir string
}

func newShell(d daily) shell {
	for _, program := range []string{"bash", "jq", "kcat", "time"} {
		if _, err := exec.LookPath(program); err != nil {
			d.t.Skipf("%s is not installed: run .ci/install all", program)
		}
	}
	return shell{d, d.t.TempDir()}
}

// prelude defines stored TOPIC FORMAT, and whole TOPIC, which prints all but the offsets, range by range.
const prelude = `set -eo pipefail
stored() { kcat -b $BROKERS -C -e -q -Z -X fetch.wait.max.ms=10 -t "$1" -f "$2"; }
whole() { stored "$1" '%p %T %K %k %S %s %h\n' | sort -s -n -k1,1; }
`

func (s shell) script(text string) *exec.Cmd {
	var endpoints []string
	for _, n := range s.c.Running() {
		endpoints = append(endpoints, n.Admin)
	}
	cmd := exec.CommandContext(s.context(), "timeout", "5m", "bash", "-c", prelude+text)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), "LC_ALL=C", "TMPDIR="+s.dir,
		"PATH="+filepath.Dir(harness.Binary(s.t, "vtopctl"))+":"+os.Getenv("PATH"),
		"VTOPCTL_ENDPOINT="+strings.Join(endpoints, ","), "BROKERS="+strings.Join(s.c.Bootstrap(), ","))
	return cmd
}

// expect checks the exit code of a script, and that its output and its errors match patterns. It returns the errors.
func (s shell) expect(code int, text, stdout, stderr string) string {
	s.t.Helper()
	var out, errs strings.Builder
	cmd := s.script(text)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); cmd.ProcessState.ExitCode() != code || !regexp.MustCompile(stdout).MatchString(out.String()) ||
		!regexp.MustCompile(stderr).MatchString(errs.String()) {
		s.t.Errorf("%s\n%v, want exit code %d\nstdout, want %s:\n%.1000s\nstderr, want %s:\n%.2000s", text, err, code,
			stdout, &out, stderr, &errs)
	}
	return errs.String()
}

func (s shell) do(text string) {
	s.t.Helper()
	s.expect(0, text, "", "")
}

// prints checks the exact output of a script.
func (s shell) prints(text, want string) {
	s.t.Helper()
	s.expect(0, text, `\A`+regexp.QuoteMeta(want)+`\z`, "")
}

// store writes a batch to range 0 as it is.
func (s shell) store(topic string, b batch.Batch, times int) {
	s.t.Helper()
	leader, _ := s.c.Holder(topic, 0)
	raw, req := harness.DialRaw(s.t, leader.Kafka), harness.ProduceRequest(topic, 0, -1, 0)
	req.Topics[0].Partitions[0].Records = b
	for range times {
		resp, err := raw.Ask(req, 0)
		s.ok(err)
		code, _, err := harness.Produced(resp)
		s.ok(errors.Join(err, kerr.ErrorForCode(code)))
	}
}
