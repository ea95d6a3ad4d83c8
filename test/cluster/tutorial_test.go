//go:build cluster

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/test/harness"
)

// A reader types every block of the tutorial into bash, and must get the output that the page shows. Only the first
// build is replaced, by the binaries under test.
func TestDev_Tutorial(t *testing.T) {
	needs(t, "pkill")
	needsDevPorts(t)
	steps := doctest.Transcript(t, "docs/tutorial.md")
	r := &tutorialReader{t: t, dir: t.TempDir()}
	r.link("bin/vtopd", harness.Binary(t, "vtopd"))
	r.link("bin/vtopctl", harness.Binary(t, "vtopctl"))
	r.link("examples", filepath.Join(doctest.Root(t), "examples"))
	_, example, _ := strings.Cut(steps[0].Commands, "./cmd/vtopctl\n")
	r.run(doctest.Exchange{Commands: example, Shown: "..."})

	defer r.start(steps[1])()
	for _, step := range steps[2:] {
		if strings.Contains(step.Commands, "# until Ctrl-C") {
			r.start(step)()
		} else {
			r.run(step)
		}
	}
}

// tutorialReader types commands in a directory that stands for a clone of the repository.
type tutorialReader struct {
	t   *testing.T
	dir string
	// exports has the variables that earlier blocks have set.
	exports string
}

var (
	exportLine = regexp.MustCompile(`(?m)^export .*\n`)
	// lookingOnly matches the commands that a reader repeats until the cluster has caught up.
	lookingOnly = regexp.MustCompile(`^(export .*\n)*vtopctl (status|lease (list|show)|scrub)\b.*\n$`)
	// byTiming matches the lines that depend on the machine's speed: warnings of the client, and notes on a long wait.
	byTiming = regexp.MustCompile(`(?m)^(\[WARN\]|\[ERROR\]|orders: retrying:) .*\n|` +
		`^note: (still )?waiting for .*\n(note: .*\n)?`)
)

func (r *tutorialReader) link(name, target string) {
	path := filepath.Join(r.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.Symlink(target, path)); err != nil {
		r.t.Fatal(err)
	}
}

func (r *tutorialReader) bash(ctx context.Context, commands string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-eo", "pipefail", "-c", r.exports+commands)
	cmd.Dir, cmd.WaitDelay = r.dir, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	return cmd
}

// run runs commands to their end.
func (r *tutorialReader) run(step doctest.Exchange) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Minute)
	defer cancel()
	once := func() error {
		out, err := r.bash(ctx, step.Commands).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w:\n%s", err, out)
		}
		return step.Check(byTiming.ReplaceAllString(string(out), ""))
	}
	if lookingOnly.MatchString(step.Commands) {
		r.await(step, once)
	} else if err := once(); err != nil {
		r.t.Fatalf("%s%v", step.Commands, err)
	}
	r.exports += strings.Join(exportLine.FindAllString(step.Commands, -1), "")
}

// start runs a command until it has printed the shown output. The result presses Ctrl-C, and checks the output again.
func (r *tutorialReader) start(step doctest.Exchange) (interrupt func()) {
	out, err := os.CreateTemp(r.t.TempDir(), "output")
	if err != nil {
		r.t.Fatal(err)
	}
	defer out.Close()
	check := func() error {
		text, err := os.ReadFile(out.Name())
		return errors.Join(err, step.Check(byTiming.ReplaceAllString(string(text), "")))
	}
	cmd := r.bash(r.t.Context(), "exec "+step.Commands)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, time.Minute
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = cmd.Wait() }) // after a failure, the end of the test's context has stopped it
	r.await(step, check)
	return func() {
		if err := errors.Join(cmd.Cancel(), cmd.Wait(), check()); err != nil {
			r.t.Errorf("%safter Ctrl-C: %v", step.Commands, err)
		}
	}
}

func (r *tutorialReader) await(step doctest.Exchange, check func() error) {
	for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		if err := check(); err == nil {
			return
		} else if time.Now().After(end) {
			r.t.Fatalf("%s%v", step.Commands, err)
		}
	}
}
