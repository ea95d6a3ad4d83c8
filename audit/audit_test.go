package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// logged collects the events of a log in JSON format.
type logged struct {
	mu     sync.Mutex
	events []Event
}

func (l *logged) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var e Event
	err := json.Unmarshal(line, &e)
	l.events = append(l.events, e)
	return len(line), err
}

// take returns the events since the last call.
func (l *logged) take() (events []Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	events, l.events = l.events, nil
	return events
}

func newTrail() (*Trail, *logged) {
	out := new(logged)
	return ForNode("n1", hclog.New(&hclog.LoggerOptions{Output: out, JSONFormat: true})), out
}

func total(events []Event) (n int64) {
	for _, e := range events {
		n += e.Count
	}
	return n
}

func denied(address, topic string) Event {
	return Event{Principal: "User:eve", Address: address, Request: "Produce", Operation: "Write",
		Resource: "Topic:" + topic, Result: Denied}
}

func TestTrail_WritesEveryChange(t *testing.T) {
	trail, out := newTrail()
	for range 2 * maxKinds {
		trail.Change(Event{Principal: "User:ann", Request: "DeleteTopics"}, errors.New("not found"))
	}
	events := out.take()
	if len(events) != 2*maxKinds {
		t.Fatalf("%d events, want %d", len(events), 2*maxKinds)
	}
	if e := events[0]; e.Node != "n1" || e.Time.IsZero() || e.Result != Failed || e.Reason != "not found" {
		t.Errorf("got %+v", e)
	}
}

func TestTrail_SumsRepeatedRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trail, out := newTrail()
		expect := func(when string, count int64) {
			t.Helper()
			if events := out.take(); len(events) != 1 || events[0].Count != count || events[0].Resource != "Topic:a" {
				t.Fatalf("%s: got %+v, want one event with count %d", when, events, count)
			}
		}
		refuse := func(times int) {
			for range times {
				trail.Refusal(denied("10.0.0.1", "a"))
			}
		}
		refuse(10)
		expect("immediately", 1)
		time.Sleep(reportEvery + time.Second)
		expect("after a minute", 9)
		refuse(5)
		time.Sleep(3 * reportEvery)
		expect("after the next minute", 5)
		refuse(3)
		expect("after a pause", 1)
		trail.Flush()
		expect("at shutdown", 2)
		if got := trail.Refusals().Kinds; len(got) != 1 || got[0].Count != 18 || !got[0].Time.Equal(time.Now()) {
			t.Errorf("recent refusals: %+v, want one with count 18 and the current time", got)
		}
		time.Sleep(keepFor + time.Second)
		if got := trail.Refusals().Kinds; len(got) != 0 {
			t.Errorf("after a day: %+v, want none", got)
		}
	})
}

func TestTrail_InventedNamesAreBoundedAndCounted(t *testing.T) {
	for _, addresses := range []int{1, 5000} {
		synctest.Test(t, func(t *testing.T) {
			const refusals = 10_000
			trail, out := newTrail()
			dry := denied("10.0.0.9", "orders")
			dry.Result = WouldDeny
			trail.Refusal(dry)
			for i := range refusals {
				trail.Refusal(denied(strconv.Itoa(i%addresses), strconv.Itoa(i)))
			}
			trail.Flush()
			events, limit := out.take(), min(addresses*maxKindsPerAddress+2, maxKinds+maxClients+1)
			if len(events) > limit || total(events) != refusals+1 {
				t.Errorf("%d events count %d refusals, want at most %d that count %d", len(events), total(events), limit,
					refusals+1)
			}
			got := trail.Refusals()
			if len(got.Kinds) != maxRecent+1 || got.Omitted[Denied] != refusals-maxRecent || got.Omitted[WouldDeny] != 0 {
				t.Errorf("%d kinds, omitted %v", len(got.Kinds), got.Omitted)
			}
		})
	}
}

func TestTrail_ClientsCannotForgeOrFloodTheLog(t *testing.T) {
	var out bytes.Buffer
	trail := New(hclog.New(&hclog.LoggerOptions{Output: &out}))
	defer trail.Flush()
	name := "x\\\" result=ok\n[INFO] audit: change:\r\x1b[2J\xff"
	trail.Refusal(Event{Principal: name, Resource: strings.Repeat("é", 1<<20), Result: Unauthenticated})
	line := out.String()
	if strings.Count(line, "\n") != 1 || len(line) > 1000 || !strings.Contains(line, fmt.Sprintf("principal=%q", name)) {
		t.Errorf("got %.2000s", line)
	}
}

// "vtopctl acl enforce" relies on the refusals of the dry run, so a wrong clock must not remove them.
func TestRecent_IgnoresStepsOfTheWallClock(t *testing.T) {
	var r recent
	now := time.Now()
	r.add(Event{Time: now, Result: WouldDeny, Principal: "User:a"}, 0)
	r.add(Event{Time: now.Add(2 * keepFor), Result: WouldDeny, Principal: "User:b"}, time.Second)
	if got := r.list(time.Minute).Kinds; len(got) != 2 {
		t.Errorf("after a minute: %+v, want both refusals", got)
	}
	if got := r.list(keepFor + time.Minute).Kinds; len(got) != 0 {
		t.Errorf("after a day: %+v, want none", got)
	}
}
