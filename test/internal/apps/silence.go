package apps

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
)

const (
	// settle covers the first automatic commit. After it, franz-go may also ask for metadata again, as in an
	// application that has run for long.
	settle = 6 * time.Second
	// inFlight is how long before a fault a record counts as affected by it.
	inFlight = time.Second
	// window is how long after a fault the measured records are sent.
	window = 8 * time.Second
	// afterReturn is how long the applications go on after the server has returned.
	afterReturn = 2 * time.Second
)

// Witnesses returns an application with default settings for each client. Java gets a second one whose producer has
// short timeouts, because its default producer waits for so long that it hides what its consumer does.
func Witnesses(clients []Client) (all []Options) {
	for _, client := range clients {
		if all = append(all, Options{Client: client}); client == Java {
			all = append(all, Options{Client: client, ImpatientWriter: true})
		}
	}
	return all
}

// Name is different for each of the Witnesses.
func (o Options) Name() string {
	if o.ImpatientWriter {
		return string(o.Client) + "-timeout"
	}
	return string(o.Client)
}

// Silence is a fault that makes one server silent under running applications. The server may be vtop or Apache Kafka.
type Silence struct {
	// Server is the Kafka address of the victim.
	Server string
	// Begin makes it silent, and End undoes that.
	Begin, End func()
	// Length is how long it stays silent. With 0, it returns once the records of the first 8 s have their results, or
	// after Limit. The default of Limit is five minutes.
	Length, Limit time.Duration
}

// Outcome is what a Silence has done to one application.
type Outcome struct {
	Options
	// Report covers all records until shortly after the server's return.
	Report
	// Silent and Others cover the records of the first 8 s: on the ranges that the server led, and on the others.
	Silent, Others Slowest
	// Waited is set if some of those records had no result when the server returned.
	Waited bool
	// SilentFlaws and OtherFlaws are the flaws in the topic.
	SilentFlaws, OtherFlaws Flaws
	// SilentRanges are the ranges that the server led.
	SilentRanges []int32
	// Coordinated lists what the server coordinated for the application: group, transaction, both or nothing.
	Coordinated []string
}

// Run lets the applications settle, injects the fault and undoes it. It then stops them, and checks their topics.
func (s Silence) Run(t testing.TB, running []*App) []Outcome {
	t.Helper()
	time.Sleep(settle)
	outcomes := make([]Outcome, len(running))
	for i, a := range running {
		outcomes[i] = a.dependsOn(s.Server)
	}
	s.Begin()
	began := time.Now()
	from, to := began.Add(-inFlight), began.Add(window)
	time.Sleep(cmp.Or(s.Length, window))
	limit := harness.NewLimit(cmp.Or(s.Limit, patience) - window)
	for i, a := range running {
		for {
			_, err := a.history.report(from, to)
			if outcomes[i].Waited = err != nil; err == nil || s.Length > 0 || limit.Over() {
				break
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
	s.End()
	time.Sleep(max(afterReturn, time.Until(to)))
	ended := time.Now()
	for i, a := range running {
		o := &outcomes[i]
		o.Silent, o.Others = a.Between(from, to).Split(o.SilentRanges)
		o.Report = a.Between(from, ended)
		a.stopWith(o.Report)
	}
	for i, a := range running {
		outcomes[i].SilentFlaws, outcomes[i].OtherFlaws = a.Stored(outcomes[i].SilentRanges)
	}
	return outcomes
}

// dependsOn returns an outcome with only what the server does for the application.
func (a *App) dependsOn(server string) Outcome {
	a.t.Helper()
	o := Outcome{Options: a.Options}
	o.SilentRanges, _ = a.servers.RangesOf(a.t, a.Topic, server)
	if a.servers.coordinator(a.t, findGroup, cmp.Or(a.Group, a.Topic)) == server {
		o.Coordinated = append(o.Coordinated, "group")
	}
	if a.Transactions && a.servers.coordinator(a.t, findTransaction, cmp.Or(a.TransactionalID, a.Topic)) == server {
		o.Coordinated = append(o.Coordinated, "transaction")
	}
	return o
}

// Check returns what must not happen, however long the records take. Only a producer without idempotence may repeat or
// reorder records, and only on the ranges of the silent server.
func (o Outcome) Check() error {
	var errs []error
	if len(o.Errors) > 0 {
		errs = append(errs, fmt.Errorf("got %d errors, want none; the first is %q", len(o.Errors), o.Errors[0]))
	}
	if o.SilentFlaws.Lost > 0 || o.Idempotent() && o.SilentFlaws != (Flaws{}) {
		errs = append(errs, fmt.Errorf("the ranges of the silent server have the flaws %+v", o.SilentFlaws))
	}
	if o.OtherFlaws != (Flaws{}) {
		errs = append(errs, fmt.Errorf("the ranges of the other servers have the flaws %+v", o.OtherFlaws))
	}
	return errors.Join(errs...)
}

// String returns one line. Times are in seconds, and each pair is for the silent server's ranges and for the others.
func (o Outcome) String() string {
	line := fmt.Sprintf("ack %5.2f/%5.2f  delivery %5.2f/%5.2f  commit %5.2f  errors %d  warnings %d  "+
		"duplicates %d/%d  reordered %d/%d  repeated %d  rebalances %d  victim had %d ranges",
		o.Silent.Acknowledgement.Seconds(), o.Others.Acknowledgement.Seconds(), o.Silent.Delivery.Seconds(),
		o.Others.Delivery.Seconds(), o.Commit.Seconds(), len(o.Errors), len(o.Warnings), o.SilentFlaws.Duplicates,
		o.OtherFlaws.Duplicates, o.SilentFlaws.Reordered, o.OtherFlaws.Reordered, o.Repeated, o.Rebalances,
		len(o.SilentRanges))
	line = strings.Join(append([]string{line}, o.Coordinated...), ", ")
	if o.Longest() > max(o.Silent.or(o.Others).Longest(), time.Second) {
		line += fmt.Sprintf("  LATER ack %.2f delivery %.2f", o.Acknowledgement.Seconds(), o.Delivery.Seconds())
	}
	return line
}
