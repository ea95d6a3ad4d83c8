package console

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The limits of what is kept of a drill while it runs. Its report has everything.
const (
	keptEvents = 50
	keptTicks  = 600
)

// reportPolicy is for the report of a drill, which is one file with its styles, and has no script.
const reportPolicy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; sandbox"

// drills has the running drill of this console, or its last one. It implements drill.Progress.
type drills struct {
	// out receives the result of a drill that no page can show any more.
	out io.Writer

	mu   sync.Mutex
	run  drillRun
	stop context.CancelFunc
}

type drillRun struct {
	// Kind is empty before the first drill.
	Kind, Topic string
	Running     bool
	// Events has the newest first.
	Events  []string
	Now     drill.Snapshot
	Report  *drill.Report
	Problem *adminapi.Error
	ticks   []drill.Snapshot
}

func (d *drills) update(change func(*drillRun)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(&d.run)
}

// current may share its slices, because updates never change their items.
func (d *drills) current() (run drillRun) {
	d.update(func(r *drillRun) { run = *r })
	return run
}

// Event implements drill.Progress.
func (d *drills) Event(text string) {
	d.update(func(r *drillRun) { r.Events = append([]string{text}, r.Events[:min(len(r.Events), keptEvents)]...) })
}

// Tick implements drill.Progress.
func (d *drills) Tick(now drill.Snapshot) {
	d.update(func(r *drillRun) { r.Now, r.ticks = now, append(r.ticks[max(0, len(r.ticks)-keptTicks):], now) })
}

// drillAdmin notes the topic that a drill creates, so that the page can show its leases.
type drillAdmin struct {
	drill.Admin
	drills *drills
}

// CreateTopic implements drill.Admin.
func (a drillAdmin) CreateTopic(ctx context.Context, req adminapi.CreateTopicRequest) (*adminapi.TopicDetail, error) {
	a.drills.update(func(r *drillRun) { r.Topic = req.Name })
	return a.Admin.CreateTopic(ctx, req)
}

func (d *drills) start(s *source, cfg drill.Config) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.run.Running {
		return adminapi.Errorf(adminapi.CodeConflict, "the drill %s is still running", d.run.Kind)
	}
	ctx, stop := context.WithCancel(s.life)
	d.run, d.stop, cfg.Progress = drillRun{Kind: cfg.Kind, Running: true}, stop, d
	s.work.Go(func() {
		defer stop()
		s.fleet.Learn(ctx)
		report, err := drill.Run(ctx, cfg, drillAdmin{s.fleet.DrillAdmin(), d})
		if s.life.Err() != nil { // no page can show the result any more
			fmt.Fprintf(d.out, "drill %s: %s\n", cfg.Kind, plain.Line(verdict(report, err)))
		}
		d.update(func(r *drillRun) { r.Running, r.Report, r.Problem = false, report, problemOf(err) })
	})
	return nil
}

func verdict(report *drill.Report, err error) string {
	if report == nil {
		return fmt.Sprint(err)
	} else if err != nil {
		return report.Verdict() + "; " + err.Error()
	}
	return report.Verdict()
}

func (pl *planner) planDrill(_ context.Context, form url.Values) (*plan, error) {
	cfg := drill.Config{Kind: form.Get("kind"), Bootstrap: pl.client.login.Bootstrap, Client: pl.client.login.Options}
	for name, into := range map[string]*time.Duration{"duration": &cfg.Duration, "interval": &cfg.Interval} {
		if text := input.Clean(form.Get(name)); text != "" {
			var err error
			if *into, err = input.Duration(text); err != nil {
				return nil, invalid("%s: %v", name, err)
			}
		}
	}
	if err := cfg.Check(); err != nil {
		return nil, err
	}
	if drill.NeedsAllowDrills(cfg.Kind) {
		nodes, err := query(pl.source, adminapi.ListNodes, adminapi.None{})
		if !slices.ContainsFunc(nodes, func(n adminapi.Node) bool { return n.AllowsDrills }) {
			return nil, cmp.Or(err, invalid("drill %s needs nodes that were started with --allow-drills", cfg.Kind))
		}
	}
	p := &plan{Confirm: cfg.Kind, Command: pl.shell.command("drill", []string{cfg.Kind},
		"duration", cfg.Duration.String(), "interval", cfg.Interval.String())}
	p.apply = func(context.Context) (string, error) { return "/drills", pl.drills.start(pl.source, cfg) }
	p.say("Drill: %s.", drill.About(cfg.Kind))
	p.say("It writes %s a second to a temporary topic, and injects faults for %s, at least %s apart.",
		display.Counted(int64(cfg.PerSecond), "record"), cfg.Duration, cfg.Interval)
	p.say("The faults are real, so clients of other topics may pause too.")
	return p, nil
}

func (pl *planner) planStopDrill(context.Context, url.Values) (*plan, error) {
	if !pl.drills.current().Running {
		return nil, invalid("no drill is running")
	}
	p := &plan{apply: func(context.Context) (string, error) {
		pl.drills.update(func(*drillRun) { pl.drills.stop() })
		return "/drills", nil
	}}
	p.say("The drill injects no more faults, waits for the cluster to recover, and runs its checks.")
	return p, nil
}

type drillsPage struct {
	drillRun
	// Kinds has the name and the description of each drill.
	Kinds    [][2]string
	Charts   loadCharts
	Timeline timeline
}

func (d *drills) show(s *source, _ *http.Request) (drillsPage, error) {
	p := drillsPage{drillRun: d.current()}
	for _, kind := range drill.Kinds() {
		p.Kinds = append(p.Kinds, [2]string{kind, drill.About(kind)})
	}
	a := axis{step: time.Second, window: time.Minute}
	var acked, p99 []float64
	for _, tick := range p.ticks {
		a.now = time.Time{}.Add(tick.Elapsed)
		a.window = (tick.Elapsed - p.ticks[0].Elapsed).Truncate(time.Minute) + time.Minute
		a.points = append(a.points, point{end: a.now, known: true})
		acked, p99 = append(acked, float64(tick.Acked)), append(p99, tick.P99MS)
	}
	p.Charts.Charts = []chart{a.chart("Records", 125, display.RecordsPerSecond, series{"acknowledged", acked}),
		a.chart("Latency of writes", 2, millis, series{"p99", p99})}
	if p.Running && p.Topic != "" {
		// While a fault keeps the cluster from answering, the page has no timeline.
		leases, _ := watchLeases(s, adminapi.GetTopicLeases, adminapi.TopicRequest{Topic: p.Topic}, allLeases)
		p.Timeline = newTimeline(leases, &s.writes, 0, time.Now())
	}
	return p, nil
}

func (s *Server) drillReport(w http.ResponseWriter, r *http.Request) {
	report := s.drills.current().Report
	if report == nil {
		s.renderer.fail(w, "drills", adminapi.Errorf(adminapi.CodeNotFound, "this console has no report of a drill"))
		return
	}
	w.Header().Set("Content-Security-Policy", reportPolicy)
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_ = report.HTML(w) // fails only if the browser has disconnected
}
