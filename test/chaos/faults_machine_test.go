//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
)

const (
	appRanges, appRate = 12, 100
	// recordGoal is the time of the slowest record while a machine is silent. Java's default producer is not redirected,
	// and waits for its request timeout.
	recordGoal, javaTimeout = 6 * time.Second, 30 * time.Second
	// goalMargin allows for a busy machine. The clients' own timeouts take 15 to 62 s.
	goalMargin = 6 * time.Second
)

// machineFault makes a node silent for its peers and its clients, for a time between least and most.
type machineFault struct {
	freeze      bool
	least, most time.Duration
}

// machineFaults are judged by what applications with default settings get. They have a check of speed, so they are
// injected alone. The brief ones end around the verdict on the node, which comes after 3 s.
func machineFaults() []fault {
	machine := func(name string, needs need, f machineFault) fault {
		return fault{name: name, needs: needs, alone: true, settled: true, run: f.run}
	}
	return []fault{
		machine("silent-drop", needNetwork, machineFault{false, 14 * time.Second, 35 * time.Second}),
		machine("silent-drop-brief", needNetwork, machineFault{false, 2500 * time.Millisecond, 5 * time.Second}),
		machine("silent-freeze", "", machineFault{true, 14 * time.Second, 35 * time.Second}),
		machine("silent-freeze-brief", "", machineFault{true, 2500 * time.Millisecond, 5 * time.Second}),
	}
}

func (f machineFault) run(b *injection) error {
	ctx, cancel := harness.WithLimit(context.Background(), 4*waitLimit)
	defer cancel()
	running, err := b.startApps(ctx)
	if err != nil {
		return err
	}
	as := []role{raftLeader, holder}[b.rng.IntN(2)]
	n, release, err := b.claim(as)
	if err != nil {
		return err
	}
	defer release()
	what, begin, end := "frozen", n.Pause, n.Resume
	if !f.freeze {
		net := b.w.net
		what, begin, end = "loses all packets", func() { net.Silence(n.Index) }, func() { net.Unsilence(n.Index) }
	}
	length, stalled := f.least+time.Duration(b.rng.Int64N(int64(f.most-f.least))), harness.Stalled()
	outcomes := apps.Silence{Server: n.Kafka, Length: length, End: end, Begin: func() {
		b.inject("%s, %s, %s for %s", n.Name, as, what, short(length))
		begin()
	}}.Run(b.w.t, running)
	margin := goalMargin + harness.Stalled() - stalled
	errs, affected := []error{b.ready(n)}, false
	for _, o := range outcomes {
		b.w.t.Logf("%s: %-12s %s", b.name, o.Name(), o)
		name := fmt.Sprint(b.name, ", ", o.Name())
		b.w.report.slowest[name] = max(b.w.report.slowest[name], o.Longest())
		if err := errors.Join(o.Check(), checkSpeed(b, o, margin)); err != nil {
			errs = append(errs, fmt.Errorf("the application on %s: %w", o.Name(), err))
		}
		errs, affected = append(errs, b.deleteTopic(ctx, o.Topic)), affected || len(o.SilentRanges) > 0
	}
	if err := errors.Join(errs...); err != nil || affected {
		return err
	}
	return didNotRun(fmt.Errorf("%s led no range of the applications", n.Name))
}

// startApps starts an application for each client library that the machine can run, each with a new topic.
func (b *injection) startApps(ctx context.Context) ([]*apps.App, error) {
	var options []apps.Options
	for _, o := range apps.Witnesses(apps.Clients) {
		o.Topic, o.Rate = b.name+"."+o.Name(), appRate
		err := o.Install()
		if errors.Is(err, external.ErrNotInstalled) {
			b.w.report.skipped["applications on "+string(o.Client)] = err.Error()
			continue
		}
		if err = errors.Join(err, b.createTopicOf(ctx, o.Topic, appRanges)); err != nil {
			return nil, err
		}
		options = append(options, o)
	}
	return apps.StartAll(b.w.t, apps.Servers{Seeds: b.w.c.Bootstrap()}, options...), nil
}

// checkSpeed covers all records until shortly after the node's return.
func checkSpeed(b *injection, o apps.Outcome, margin time.Duration) error {
	limit := recordGoal + margin
	if o.Client == apps.Java && !o.ImpatientWriter {
		limit = javaTimeout + margin
	}
	switch {
	case o.Longest() <= limit:
	case b.w.release != "":
		b.w.t.Logf("%s: the limit for %s is not checked: the release may lack the remedy", b.name, o.Name())
	default:
		return fmt.Errorf("the slowest acknowledgement took %s and the slowest delivery %s, want at most %s",
			short(o.Acknowledgement), short(o.Delivery), short(limit))
	}
	return nil
}
