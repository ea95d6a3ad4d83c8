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

// comparisons lists the parts of the public surface. Each function returns what old offers and next lacks. added is
// something that this build offers and the release earlier lacks. All releases have the same exit codes.
var comparisons = []struct {
	name           string
	missing        func(t *testing.T, old, next *build) []string
	earlier, added string
}{
	{"go", missingGoAPI, "0.6", "./transport/adminapi.InitCluster: removed"},
	{"flags", lacking(flags), "0.6", "vtopctl cluster init"},
	{"variables", lacking(variables), "0.6", "vtopd VTOP_THROWAWAY"},
	{"keys", lacking(keys), "0.6", "throwaway = true"},
	{"routes", lacking(routes), "0.6", "POST /v1/cluster"},
	{"responses", lacking(responses), "0.6", "GET /v1/local .passwords object"},
	{"fields", lacking(fields), "0.6", "transport/adminapi.Lease gaps"},
	{"problems", lacking(problemKinds), "0.6", "backup_lacks_passwords"},
	{"commands", lacking(commandResults), "0.1", "vtopctl status: .summary string"},
	{"exits", lacking(exitCodes), "", ""},
	{"metrics", lacking(metrics), "0.1", "vtop_audit_events_total counter"},
	{"metric-names", lacking(metricNames), "0.1", "vtop_audit_topic_dropped_total"},
}

func TestCompat(t *testing.T) {
	current, latest := thisBuild(t), released(t, release.Latest())
	for _, c := range comparisons {
		t.Run(c.name, func(t *testing.T) { checkRemovals(t, c.name, c.missing(t, latest, current)) })
	}
}

// Going back to an earlier release removes what was added since, and each comparison must notice.
func TestComparisons_FindARemoval(t *testing.T) {
	current, earlier := thisBuild(t), map[string]*build{}
	for _, c := range comparisons {
		if c.added == "" {
			continue
		}
		if earlier[c.earlier] == nil {
			earlier[c.earlier] = released(t, release.Numbered(c.earlier))
		}
		t.Run(c.name, func(t *testing.T) {
			if got := c.missing(t, current, earlier[c.earlier]); !slices.Contains(got, c.added) {
				t.Errorf("%q is not among the removals:\n%s", c.added, strings.Join(got, "\n"))
			}
		})
	}
}

func thisBuild(t *testing.T) *build {
	return &build{owner: t, source: root(t), bin: filepath.Dir(harness.Binary(t, "vtopd"))}
}

func released(t *testing.T, r release.Release) *build {
	return &build{owner: t, commit: r.Commit, source: r.Source(t), bin: r.Binaries(t)}
}

// build is the source and the binaries of a release, or of this tree.
type build struct {
	owner       *testing.T // stops the node
	commit      string     // empty for this tree
	source, bin string

	node    *harness.Node     // see running
	results set               // see commandResults
	api     string            // see goAPI
	helps   map[string]string // see help
}

// set holds the things that a build offers, each as a line of text.
type set map[string]bool

// lacking makes a comparison from a function that lists what b offers. If it has to probe b, it takes the candidates
// from the release old.
func lacking(offers func(t *testing.T, b, old *build) set) func(t *testing.T, old, next *build) []string {
	return func(t *testing.T, old, next *build) []string {
		want, got := offers(t, old, old), offers(t, next, old)
		if len(want) == 0 {
			t.Fatalf("found nothing in %s, so nothing was compared", old.source)
		}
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
