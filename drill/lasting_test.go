package drill

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// The first slow disk is the Raft leader's. The status names only that one, and has another problem on the second node.
func TestRun_SlowDiskReportsWhetherTheStatusNamedTheNode(t *testing.T) {
	t.Parallel()
	_, r := drillUntil(t, "slow-disk", func(f *fakeAdmin, cfg *Config) {
		f.problems = []adminapi.Problem{{Kind: "slow_disk", Node: "n3"}, {Kind: "disk_full", Node: "n1"}}
		cfg.Pause, cfg.Duration = cfg.Duration, cfg.Duration*3/2
	}, func(_ *fakeAdmin, r *Report) bool { return len(r.Faults) >= 2 && r.Faults[0].NamedMS > 0 })
	var text, page strings.Builder
	r.Draw(&text)
	if err := r.HTML(&page); err != nil || !r.Held() || len(r.Faults) < 2 {
		t.Fatalf("%v: %s", err, text.String())
	}
	for _, want := range []string{"slow disk on n3, the Raft leader", "slow disk on n1, which leads",
		"named in the status after", "not named in the status"} {
		if !strings.Contains(text.String(), want) || !strings.Contains(page.String(), want) {
			t.Errorf("the text or the page lacks %q: %s", want, text.String())
		}
	}
	if r.Faults[0].NamedMS <= 0 || r.Faults[1].NamedMS != -1 {
		t.Errorf("got %+v, want only the first named", r.Faults)
	}
}

func TestRun_LeavesOutNodesThatDoNotKnowTheFault(t *testing.T) {
	t.Parallel()
	_, r := drillUntil(t, "cut-off", func(f *fakeAdmin, _ *Config) { f.old = []string{"n3"} }, faults(1))
	if !r.Held() || slices.ContainsFunc(r.Faults, func(f Fault) bool { return f.Node == "n3" || f.Unconfirmed }) ||
		!strings.Contains(strings.Join(r.Notes, "\n"), "n3: its vtopd (-) does not know the fault cut-off: upgrade it") {
		t.Errorf("%s: faults %+v, notes %q", r.Verdict(), r.Faults, r.Notes)
	}
	f := newFake(t)
	f.old = fakeNames
	cfg := f.config("slow-disk")
	cfg.Duration = time.Hour
	_, err := Run(context.Background(), cfg, f)
	if !hasCode(err, adminapi.CodeNotAllowed) || !strings.Contains(err.Error(), "upgrade it") || len(f.topics) > 0 {
		t.Errorf("on an old cluster, got %v, and the topics %v", err, f.topics)
	}
}

func TestConfig_FaultsLastLongEnoughForTheRemedy(t *testing.T) {
	for kind, want := range map[string]time.Duration{"leader-pause": 5, "slow-disk": 30, "cut-off": 15} {
		if cfg := (Config{Kind: kind}); cfg.Check() != nil || cfg.Pause != want*time.Second {
			t.Errorf("%s: got %s, want %d s", kind, cfg.Pause, want)
		}
	}
}
