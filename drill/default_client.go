package drill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/internal/app"
)

// This file runs the default client: a producer and a consumer with the library's default settings.

const (
	// The default client writes defaultPerRange records per second to each range, but at most defaultPerSecond in all.
	defaultPerRange, defaultPerSecond = 10, 100
	// connectLimit is how long the drill waits for the default client before the load starts.
	connectLimit = 10 * time.Second
)

// startDefaultClient starts the default client if this kind of drill has one, and waits for its first record in each
// range. A client that does not work gets a note, and does not stop the drill.
func (r *runner) startDefaultClient(ctx context.Context) {
	if !r.kind.silent {
		return
	}
	ranges := len(r.began)
	var err error
	r.app, err = app.Start(app.Config{
		Connection: append([]kgo.Opt{kgo.SeedBrokers(r.seeds...)}, r.cfg.Client...),
		Topic:      r.topic, From: r.began,
		// The drill's rate is a limit too, because maxRecords relies on it.
		PerSecond: max(1, min(defaultPerRange*ranges, defaultPerSecond, r.cfg.PerSecond)),
	})
	if err == nil {
		err = r.await(ctx, connectLimit, func(context.Context) error { return r.gotThrough(r.app.Records()[:ranges]) })
	}
	if err != nil {
		r.note("the default client was not ready before the first fault: %v", err)
	}
}

// stopDefaultClient waits for the last records of the default client, closes it, and adds its figures to the report.
func (r *runner) stopDefaultClient(ctx context.Context) {
	if r.app == nil {
		return
	}
	r.enter("waiting for the default client")
	r.app.StopWriting()
	// Ranges that were added during the drill have no consumer.
	records := func() []app.Record {
		return slices.DeleteFunc(r.app.Records(), func(rec app.Record) bool { return int(rec.Range) >= len(r.began) })
	}
	err := r.await(ctx, min(r.cfg.Patience, endLimit), func(context.Context) error { return r.gotThrough(records()) })
	if err != nil {
		r.note("the default client did not finish: %v", err)
	}
	r.app.Close()
	r.report.DefaultClient = defaultClientOf(records(), r.silences, r.cfg.Pause)
	r.report.DefaultClient.Errors = r.app.Errors()
}

// gotThrough returns nil if each record has failed, or was acknowledged and delivered.
func (r *runner) gotThrough(records []app.Record) error {
	if i := slices.IndexFunc(records, app.Record.Waiting); i >= 0 {
		return fmt.Errorf("a record for %s/%d was not acknowledged or not delivered", r.topic, records[i].Range)
	}
	return nil
}

// readOfDefaultClient returns the number of the default client's records that the observer has read.
func (r *runner) readOfDefaultClient() (n int64) {
	if r.app == nil {
		return 0
	}
	next := r.observer.Positions()
	for _, rec := range r.app.Records() {
		if rec.Acked() && rec.Offset < next[rec.Range] {
			n++
		}
	}
	return n
}
