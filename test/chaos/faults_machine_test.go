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
	// recordGoal is the time of the slowest record while a machine is silent. A Java producer that picks the silent
	// address again waits for its connection attempt, or for its request timeout if the machine accepts connections.
	recordGoal, javaDropGoal, javaFreezeGoal = 6 * time.Second, 17 * time.Second, 30 * time.Second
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
		what, begin, end = "loses all packets", func() { b.w.net.Silence(n.Index) }, func() { b.w.net.Unsilence(n.Index) }
	}
	length, stalled := f.least+time.Duration(b.rng.Int64N(int64(f.most-f.least))), harness.Stalled()
	outcomes := apps.Silence{Server: n.Kafka, Length: length, End: end, Begin: func() {
		b.inject("%s, %s, %s for %s", n.Name, as, what, short(length))
		begin()
	}}.Run(b.w.t, running)
	margin := goalMargin + harness.Stalled() - stalled
	errs, affected := []error{b.ready(n)}, false
	for _, o := range outcomes {
		b.w.t.Logf("%s: %-10s %s", b.name, o.Client, o)
		name := fmt.Sprint(b.name, ", ", o.Client)
		b.w.report.slowest[name] = max(b.w.report.slowest[name], o.Longest())
		if err := errors.Join(o.Check(), f.checkSpeed(b, o, margin)); err != nil {
			errs = append(errs, fmt.Errorf("the application on %s: %w", o.Client, err))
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
	for _, client := range apps.Clients {
		o := apps.Options{Client: client, Topic: fmt.Sprint(b.name, ".", client), Rate: appRate}
		err := o.Install()
		if errors.Is(err, external.ErrNotInstalled) {
			b.w.report.skipped["applications on "+string(client)] = err.Error()
			continue
		}
		if err = errors.Join(err, b.createTopicOf(ctx, o.Topic, appRanges)); err != nil {
			return nil, err
		}
		options = append(options, o)
	}
	return apps.StartAll(b.w.t, apps.Servers{Seeds: b.w.c.Bootstrap()}, options...), nil
}

// checkSpeed covers all records until shortly after the node's return. A Java consumer has no allowance of its own: it
// may only wait for its producer.
func (f machineFault) checkSpeed(b *injection, o apps.Outcome, margin time.Duration) error {
	goal := apps.Slowest{Acknowledgement: recordGoal, Delivery: recordGoal}
	if o.Client == apps.Java {
		goal = apps.Slowest{Acknowledgement: javaDropGoal, Delivery: max(recordGoal, o.Acknowledgement)}
		if f.freeze {
			goal.Acknowledgement = javaFreezeGoal
		}
	}
	switch {
	case o.Acknowledgement <= goal.Acknowledgement+margin && o.Delivery <= goal.Delivery+margin:
	case b.w.release != "":
		b.w.t.Logf("%s: the limit for %s is not checked: the release may lack the remedy", b.name, o.Client)
	default:
		return fmt.Errorf("the slowest acknowledgement took %s and the slowest delivery %s, want at most %s and %s",
			short(o.Acknowledgement), short(o.Delivery), short(goal.Acknowledgement+margin), short(goal.Delivery+margin))
	}
	return nil
}
