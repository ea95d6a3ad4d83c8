package audit

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// topic is a Sink that fails until a given time.
type topic struct {
	upAt   time.Time
	events []Event
}

func (s *topic) append(_ context.Context, records []Record) error {
	if time.Now().Before(s.upAt) {
		return errors.New("no leader")
	}
	for _, r := range records {
		var e Event
		if err := json.Unmarshal(r.Value, &e); err != nil {
			return err
		}
		s.events = append(s.events, e)
	}
	return nil
}

func TestExport_OverflowIsRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trail, _ := newTrail()
		export, sink := trail.Export(), &topic{upAt: time.Now().Add(10 * time.Second)}
		export.Start(sink.append)
		const changes = maxQueued/maxDetail + 100
		for i := range changes {
			trail.Change(Event{Resource: strconv.Itoa(i), Detail: strings.Repeat("x", maxDetail)}, nil)
			if i == changes*3/4 {
				trail.Refusal(denied("10.0.0.1", "a")) // the queue is over half full
			}
		}
		export.Close(t.Context())
		kept, last := sink.events[:len(sink.events)-1], sink.events[len(sink.events)-1]
		for i, e := range kept {
			if e.Resource != strconv.Itoa(i) {
				t.Fatalf("record %d is about %s", i, e.Resource)
			}
		}
		if len(kept) < changes*4/5 || last.Result != Dropped || total(sink.events) != changes+1 {
			t.Errorf("%d of %d changes, then %+v", len(kept), changes, last)
		}
	})
}

func TestExport_Close(t *testing.T) {
	for name, row := range map[string]struct {
		down             time.Duration
		stored, reported int64
	}{
		"appends the sums of refusals":         {time.Second, 3, 0},
		"logs what the topic has not received": {time.Hour, 0, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			trail, out := newTrail()
			export, sink := trail.Export(), &topic{upAt: time.Now().Add(row.down)}
			export.Start(sink.append)
			for range 3 {
				trail.Refusal(denied("10.0.0.1", "a"))
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			export.Close(ctx)
			if stored, reported := total(sink.events), total(out.take()[2:]); stored != row.stored || reported != row.reported {
				t.Errorf("%s: %d stored and %d reported as dropped, want %+v", name, stored, reported, row)
			}
		})
	}
}
