package drill

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/drill/audit"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func run(t *testing.T, f *fakeAdmin, cfg Config) *Report {
	t.Helper()
	r, err := Run(context.Background(), cfg, f)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// drillUntil runs longer and longer drills until enough returns true, because a busy machine injects fewer faults per
// second. edit, if not nil, changes the fake and the configuration.
func drillUntil(t *testing.T, kind string, edit func(*fakeAdmin, *Config),
	enough func(*fakeAdmin, *Report) bool) (*fakeAdmin, *Report) {
	t.Helper()
	for d := time.Second; ; d *= 4 {
		f := newFake(t)
		cfg := f.config(kind)
		if cfg.Duration = d; edit != nil {
			edit(f, &cfg)
		}
		if r := run(t, f, cfg); enough(f, r) || d > time.Minute {
			return f, r
		}
	}
}

func faults(n int) func(*fakeAdmin, *Report) bool {
	return func(_ *fakeAdmin, r *Report) bool { return len(r.Faults) >= n }
}

func checkNamed(r *Report, name string) Check {
	return r.Checks[slices.IndexFunc(r.Checks, func(c Check) bool { return c.Name == name })]
}

func TestRun_PassesAndLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"leader-kill", "leader-transfer", "node-restart", "leader-pause", "cut-off"} {
		t.Run(kind, func(t *testing.T) {
			f, r := drillUntil(t, kind, nil, faults(2))
			if !r.Held() || len(r.Faults) < 2 || r.Load.Acked < warmUp || r.Load.Read != r.Load.Acked {
				t.Errorf("held %v: %s; %d faults, load %+v, failures %v, checks %+v", r.Held(), r.Verdict(), len(r.Faults), r.Load,
					r.Failures, r.Checks)
			}
			if f.most > 1 {
				t.Errorf("%d nodes had a fault at the same time, want 1", f.most)
			}
			if len(f.topics) > 0 || f.count("delete") != 1 || r.Kept {
				t.Errorf("left behind: %v", f.topics)
			}
			for i, b := range r.Faults {
				last := i == len(r.Faults)-1 // the load may stop before any record is acknowledged after the last fault
				if b.HealthyMS < 0 || b.DownMS < 0 && !last {
					t.Errorf("fault %+v", b)
				}
			}
		})
	}
}

func TestRun_RefusedWhereNoNodeAllowsIt(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	f.allow = false
	_, err := Run(context.Background(), f.config("leader-kill"), f)
	var refusal *adminapi.Error
	if !errors.As(err, &refusal) || refusal.Code != adminapi.CodeNotAllowed ||
		!strings.Contains(refusal.Message, "--allow-drills") {
		t.Fatalf("got %v", err)
	}
	if f.count("create") > 0 {
		t.Error("a refused drill created a topic")
	}
	if _, r := drillUntil(t, "leader-transfer", func(f *fakeAdmin, _ *Config) { f.allow = false }, faults(1)); !r.Held() {
		t.Errorf("a drill that works without --allow-drills: %s", r.Verdict())
	}
}

// A missing topic or too few nodes are refused immediately, because waiting would not help.
func TestRun_RefusesMissingTopicOrNodes(t *testing.T) {
	t.Parallel()
	for name, ask := range map[string]func(*Config){
		"no topic":      func(c *Config) { c.Topic = "nope" },
		"too few nodes": func(c *Config) { c.Replicas = len(fakeNames) + 1 },
	} {
		f := newFake(t)
		cfg := f.config("leader-transfer")
		cfg.Patience = 2 * time.Second
		ask(&cfg)
		_, err := Run(context.Background(), cfg, f)
		var refusal *adminapi.Error
		if !errors.As(err, &refusal) || refusal.Code != adminapi.CodeConflict || refusal.Hint == "" {
			t.Errorf("%s: got %v, want a refusal with a hint", name, err)
		}
		if f.count("create") > 0 {
			t.Errorf("%s: a refused drill created a topic", name)
		}
	}
}

func TestRun_InjectsNothingWhereItIsNotSafe(t *testing.T) {
	t.Parallel()
	f, r := drillUntil(t, "leader-kill", func(f *fakeAdmin, cfg *Config) {
		f.unsafe = true
		cfg.Patience = 100 * time.Millisecond
	}, func(_ *fakeAdmin, r *Report) bool { return len(r.Notes) > 0 })
	if f.count(adminapi.DrillKill) > 0 || len(r.Faults) > 0 || r.Held() {
		t.Errorf("%d kills, held %v", f.count(adminapi.DrillKill), r.Held())
	}
	if !slices.ContainsFunc(r.Notes, func(n string) bool { return strings.Contains(n, "orders/0: n3 is behind") }) {
		t.Errorf("the notes lack the reason: %v", r.Notes)
	}
}

// By default, the patience is as long as the drill.
func TestRun_SaysWhyNothingWasInjectedWhenTheTimeEnds(t *testing.T) {
	t.Parallel()
	_, r := drillUntil(t, "leader-kill", func(f *fakeAdmin, cfg *Config) { f.unsafe, cfg.Patience = true, time.Hour },
		func(f *fakeAdmin, _ *Report) bool { return f.count("safe") > 1 })
	if !slices.ContainsFunc(r.Notes, func(n string) bool { return strings.Contains(n, "orders/0: n3 is behind") }) {
		t.Errorf("the notes lack the reason: %v", r.Notes)
	}
}

func TestRun_InjectsSimultaneousFaultsOnRequest(t *testing.T) {
	t.Parallel()
	f, r := drillUntil(t, "leader-kill", func(_ *fakeAdmin, cfg *Config) { cfg.Parallel = 2 }, faults(2))
	if f.most != 2 || !r.Held() {
		t.Errorf("%d simultaneous faults, want 2: %s", f.most, r.Verdict())
	}
}

// Cancelling the context acts as Ctrl-C: the drill injects no more faults, waits for recovery, and runs the checks.
func TestRun_InterruptHealsAndChecks(t *testing.T) {
	t.Parallel()
	f := newFake(t)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	f.absent, f.onDrill = 10, cancel
	cfg := f.config("leader-kill")
	cfg.Duration = time.Minute // the interrupt comes much earlier
	r, err := Run(ctx, cfg, f)
	if err != nil {
		t.Fatal(err)
	}
	if !r.Interrupted || !r.Held() || len(r.Faults) != 1 || r.Faults[0].HealthyMS < 0 || f.count(adminapi.DrillKill) != 1 {
		t.Errorf("interrupted %v, held %v (%s), faults %+v", r.Interrupted, r.Held(), r.Verdict(), r.Faults)
	}
	if len(f.topics) > 0 {
		t.Errorf("left behind: %v", f.topics)
	}
}

// A node may still respond because its pause has not begun. The next fault must wait until the pause is over.
func TestRun_WaitsForTheEndOfAPause(t *testing.T) {
	t.Parallel()
	_, r := drillUntil(t, "leader-pause", func(f *fakeAdmin, cfg *Config) {
		f.absent = 0
		cfg.Pause = 300 * time.Millisecond
	}, faults(1))
	for _, b := range r.Faults {
		if b.HealthyMS < 350 {
			t.Errorf("healthy after %d ms, but the pause of 300 ms begins 50 ms after the response", b.HealthyMS)
		}
	}
	if !r.Held() {
		t.Error(r.Verdict())
	}
}

func TestRun_NodeThatStaysAwayFailsTheDrill(t *testing.T) {
	t.Parallel()
	_, r := drillUntil(t, "leader-kill", func(f *fakeAdmin, cfg *Config) {
		f.absent = 1 << 30
		cfg.Patience, cfg.Pause = 300*time.Millisecond, time.Millisecond
	}, faults(1))
	if r.Held() || len(r.Faults) != 1 || !strings.Contains(strings.Join(r.Failures, ""), "has not come back") {
		t.Errorf("held %v, faults %+v, failures %v", r.Held(), r.Faults, r.Failures)
	}
}

// The drill detects a cluster that violates a guarantee, and keeps the topic.
func TestRun_FindsPlantedBreaches(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		plant func(*fakeAdmin)
		check string
	}{
		"acknowledged and not written": {func(f *fakeAdmin) { f.loseOneBatch() }, audit.K1},
		"two holders":                  {func(f *fakeAdmin) { f.twoHold = true }, audit.K6},
		"a replica differs":            {func(f *fakeAdmin) { f.verdict = adminapi.ScrubBad }, audit.K5},
	} {
		t.Run(name, func(t *testing.T) {
			f, r := drillUntil(t, "leader-transfer", func(f *fakeAdmin, cfg *Config) {
				c.plant(f)
				cfg.Patience = 5 * time.Second // don't wait long for records that are lost
			}, func(_ *fakeAdmin, r *Report) bool { return !r.Held() })
			if got := checkNamed(r, c.check); got.Held || got.Count == 0 || r.Held() {
				t.Errorf("%s: %+v", c.check, got)
			}
			if len(f.topics) != 1 || !r.Kept {
				t.Error("the topic with the evidence was deleted")
			}
		})
	}
}

// loseOneBatch makes kfake acknowledge one batch without writing it. The batches before and after it are handled
// normally.
func (f *fakeAdmin) loseOneBatch() {
	seen := 0
	f.kafka.ControlKey(0, func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.kafka.KeepControl()
		if seen++; seen != 20 {
			return nil, nil, false
		}
		preq := req.(*kmsg.ProduceRequest)
		resp := preq.ResponseKind().(*kmsg.ProduceResponse)
		for _, t := range preq.Topics {
			rt := kmsg.NewProduceResponseTopic()
			rt.Topic, rt.TopicID = t.Topic, t.TopicID
			for _, p := range t.Partitions {
				rp := kmsg.NewProduceResponseTopicPartition()
				rp.Partition, rp.BaseOffset = p.Partition, 1_000_000
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp, nil, true
	})
}

func TestConfig_RejectsInvalidValues(t *testing.T) {
	for want, cfg := range map[string]Config{
		"unknown drill":          {Kind: "nonsense"},
		"up to 1m0s":             {Kind: "repair", Pause: time.Hour},
		"simultaneous faults":    {Kind: "repair", Parallel: -1},
		"ranges":                 {Kind: "repair", Ranges: 1000},
		"records of":             {Kind: "repair", Size: 3},
		"per second: want":       {Kind: "repair", PerSecond: -1},
		"that a drill can track": {Kind: "repair", Duration: 100 * time.Hour},
		"must be positive":       {Kind: "repair", Interval: -1},
	} {
		if err := cfg.Check(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", want, err)
		}
	}
	cfg := Config{Kind: "repair"}
	if err := cfg.Check(); err != nil || cfg.Duration != 2*time.Minute || cfg.Interval != 10*time.Second ||
		cfg.Parallel != 1 {
		t.Errorf("defaults: %+v, %v", cfg, err)
	}
}

func TestRun_WithTransactions(t *testing.T) {
	t.Parallel()
	_, r := drillUntil(t, "leader-transfer", func(_ *fakeAdmin, cfg *Config) { cfg.Transactions = true },
		func(_ *fakeAdmin, r *Report) bool { return len(r.Faults) > 0 && r.Load.Sent > r.Load.Acked })
	if !r.Held() || checkNamed(r, audit.K7).Looked < 5 || r.Load.Read != r.Load.Acked || r.Load.GivenUp > 0 {
		t.Errorf("%s; load %+v, checks %+v", r.Verdict(), r.Load, r.Checks)
	}
}
