//go:build cluster

package compat

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// comparisons lists the parts of the public surface. Each function returns what old offers and next lacks. planted is
// something that 0.2 offers and 0.1 lacks; both have the same exit codes.
var comparisons = []struct {
	name    string
	missing func(t *testing.T, old, next *build) []string
	planted string
}{
	{"go", missingGoAPI, "./transport/adminapi.GetStatus: removed"},
	{"flags", lacking(flags), "vtopctl repair --add"},
	{"variables", lacking(variables), "vtopd VTOP_REPAIR_HOLD"},
	{"keys", lacking(keys), `repair-hold = "10s"`},
	{"routes", lacking(routes), "GET /v1/acls"},
	{"responses", lacking(responses), "GET /v1/status .summary string"},
	{"fields", lacking(fields), "transport/adminapi.Status summary"},
	{"problems", lacking(problemKinds), "under_replicated"},
	{"commands", lacking(commandResults), "vtopctl status: .summary string"},
	{"exits", lacking(exitCodes), ""},
	{"metrics", lacking(metrics), "vtop_audit_events_total counter"},
	{"metric-names", lacking(metricNames), "vtop_audit_topic_dropped_total"},
}

func TestCompat(t *testing.T) {
	current := &build{owner: t, source: root(t), bin: filepath.Dir(harness.Binary(t, "vtopd"))}
	released := map[string]*build{}
	for _, r := range release.All {
		released[r.Commit] = &build{owner: t, commit: r.Commit, source: r.Source(t), bin: r.Binaries(t)}
	}
	for _, c := range comparisons {
		for _, r := range release.All {
			t.Run(c.name+"/"+r.Commit, func(t *testing.T) {
				checkExceptions(t, r.Commit, c.name, c.missing(t, released[r.Commit], current))
			})
		}
		// Going back by one release removes what that release added, and the comparison must notice.
		if c.planted != "" {
			t.Run(c.name+"/finds a removal", func(t *testing.T) {
				if got := c.missing(t, released["617dbfb"], released["991e954"]); !slices.Contains(got, c.planted) {
					t.Errorf("%q is not among the removals:\n%s", c.planted, strings.Join(got, "\n"))
				}
			})
		}
	}
	t.Run("program", func(t *testing.T) { checkProgram(t, released["991e954"], current) })
}

// build is the source and the binaries of a release, or of this tree.
type build struct {
	owner       *testing.T // stops the node
	commit      string     // empty for this tree
	source, bin string

	node    *harness.Node // see running
	results set           // see commandResults
	api     string        // see goAPI
}

// set holds the things that a build offers, each as a line of text.
type set map[string]bool

// lacking makes a comparison from a function that lists what b offers. If it has to probe b, it takes the candidates
// from the release old.
func lacking(offers func(t *testing.T, b, old *build) set) func(t *testing.T, old, next *build) []string {
	offered := map[*build]set{}
	return func(t *testing.T, old, next *build) []string {
		if offered[old] == nil {
			offered[old] = offers(t, old, old)
		}
		want, got := offered[old], offers(t, next, old)
		if len(want) == 0 {
			t.Fatalf("found nothing in release %s, so nothing was compared", old.commit)
		}
		t.Logf("release %s offers %d", old.commit, len(want))
		return slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(item string) bool { return got[item] })
	}
}

// run runs one of the build's programs, with no VTOP variables other than those in env.
func (b *build) run(t *testing.T, env []string, program string, args ...string) (output string, code int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(b.bin, program), args...)
	cmd.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "VTOP") }), env...)
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited || ctx.Err() != nil {
		t.Fatalf("%s %q: %v\n%s", cmd.Path, args, err, out)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// mustRun runs a command in dir, and returns its standard output without the last newline.
func mustRun(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(append(cmd.Environ(), "CGO_ENABLED=0"), env...) // like make build
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q in %s: %v\n%s%s", name, args, dir, err, out, &stderr)
	}
	return strings.TrimSuffix(string(out), "\n")
}

func root(t *testing.T) string {
	dir, err := filepath.Abs("../..")
	must(t, err)
	return dir
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
