// Package audit records who changed the cluster, and whose requests were refused.
//
// Every change is one event, except in a flood of those that consumers can make. Any client can cause refusals, so
// those are summed (limiter.go) and kept in a bounded table (recent.go). Events go to the log, and optionally to a
// topic (export.go).
package audit

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
)

// Result is the outcome of a request.
type Result string

// The results. OK and Failed describe a change that the client was allowed to ask for. The others are refusals.
const (
	OK     Result = "ok"
	Failed Result = "failed"
	// Denied: the client lacks a permission. WouldDeny: the client lacks a permission, but a dry run allowed the request.
	Denied    Result = "denied"
	WouldDeny Result = "would_deny"
	// Unauthenticated: the client failed to log in, or its password is no longer valid.
	Unauthenticated Result = "unauthenticated"
	// Expired: the node closed a connection whose session or certificate had expired. That is normal for idle clients.
	Expired Result = "expired"
	// Dropped is not the result of a request. It reports how many changes and refusals are missing from the topic.
	Dropped Result = "dropped"
)

// Event is one change or one refused request. It must not contain a secret.
type Event struct {
	// The trail sets Time, Node and Count. An event with a Count above 1 is a sum, and has the time, the detail and the
	// reason of the last one.
	Time  time.Time `json:"time"`
	Node  string    `json:"node"`
	Count int64     `json:"count"`

	// Principal is "User:NAME" for a Kafka client. After a failed login, it is the name that the client claimed.
	Principal string `json:"principal"`
	// Address is the client's IP address.
	Address string `json:"address"`
	// Request names the Kafka API or the call of the admin API.
	Request string `json:"request"`
	// Operation is the ACL operation that a refused request needs.
	Operation string `json:"operation,omitempty"`
	// OrCluster is an operation on the cluster that would also allow the request.
	OrCluster string `json:"or_cluster,omitempty"`
	// Resource is a type and a name, such as "Topic:orders".
	Resource string `json:"resource,omitempty"`
	// Detail describes the change.
	Detail string `json:"detail,omitempty"`
	Result Result `json:"result"`
	// Reason explains a result other than OK.
	Reason string `json:"reason,omitempty"`
}

// The longest texts of an event, in bytes. Clients choose most of them.
const (
	maxWord   = 64
	maxName   = 300
	maxReason = 500
	maxDetail = 8 << 10
)

// mapTexts returns the event with f applied to each text and its limit.
func (e Event) mapTexts(f func(text string, limit int) string) Event {
	e.Address, e.Request, e.Operation = f(e.Address, maxWord), f(e.Request, maxWord), f(e.Operation, maxWord)
	e.Principal, e.Resource = f(e.Principal, maxName), f(e.Resource, maxName)
	e.Reason, e.Detail = f(e.Reason, maxReason), f(e.Detail, maxDetail)
	return e
}

// clipped returns the event with texts that are within their limits.
func (e Event) clipped() Event { return e.mapTexts(clip) }

// cloned returns a copy that is safe to keep. A text of the original may be part of a large request buffer.
func (e Event) cloned() Event {
	return e.mapTexts(func(text string, _ int) string { return strings.Clone(text) })
}

func clip(text string, limit int) string {
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit], "") + "..."
}

// Trail is the audit trail of one node. It is safe for concurrent use, and no method that records an event waits for
// the network.
type Trail struct {
	log    hclog.Logger
	node   string
	events *prometheus.CounterVec // by result
	// The times in recent are measured from started.
	started time.Time

	export  atomic.Pointer[Export]
	queued  prometheus.Gauge
	dropped prometheus.Counter

	// reporting is held while sums are written, so that Flush waits for a report that the timer has begun.
	reporting sync.Mutex

	mu      sync.Mutex
	limiter limiter
	// changes is separate from limiter, so that a flood of refusals can't displace a change.
	changes limiter
	recent  recent
	timer   *time.Timer // set while a limiter is not empty
}

// New returns a trail that writes to the logger "audit" below log, at the level info. Its events name no node.
func New(log hclog.Logger) *Trail { return ForNode("", log) }

// ForNode is New for a node. log must write every line of the level info.
func ForNode(node string, log hclog.Logger) *Trail {
	t := &Trail{log: log.Named("audit"), node: node, events: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "vtop_audit_events_total", Help: "Changes and refused requests on this node, by result.",
	}, []string{"result"}), started: time.Now()}
	t.queued = prometheus.NewGauge(prometheus.GaugeOpts{
		Name: "vtop_audit_topic_queued_records", Help: "Records that wait to be appended to the audit topic."})
	t.dropped = prometheus.NewCounter(prometheus.CounterOpts{Name: "vtop_audit_topic_dropped_total",
		Help: "Changes and refusals that are missing from the audit topic because the queue was full."})
	for _, r := range []Result{OK, Failed, Denied, WouldDeny, Unauthenticated, Expired} {
		t.events.WithLabelValues(string(r)) // a series that starts at 0 shows its first increase
	}
	return t
}

// Metrics returns the trail's collectors.
func (t *Trail) Metrics() []prometheus.Collector {
	return []prometheus.Collector{t.events, t.queued, t.dropped}
}

// Change records an attempt to change the cluster. It sets the event's result and reason from err.
func (t *Trail) Change(e Event, err error) {
	if e.Result = OK; err != nil {
		e.Result, e.Reason = Failed, err.Error()
	}
	t.write("change", t.admit(e))
}

// FrequentChange is Change for a request that ordinary clients may send all the time. It writes the first ten of a kind
// in each minute immediately, and sums the others like refusals.
func (t *Trail) FrequentChange(e Event, err error) {
	if e.Result = OK; err != nil {
		e.Result, e.Reason = Failed, err.Error()
	}
	e = t.admit(e)
	t.mu.Lock()
	now := t.changes.addFrequent(e)
	t.startTimerLocked()
	t.mu.Unlock()
	if now {
		t.write("change", e)
	}
}

func (t *Trail) startTimerLocked() {
	if t.timer == nil {
		t.timer = time.AfterFunc(reportEvery, func() { t.report(false) })
	}
}

// Refusal records a refused request. It writes the first refusal of a kind immediately, and the sum of its repeats
// within a minute.
func (t *Trail) Refusal(e Event) {
	e.Detail = clip(e.Detail, maxReason) // thousands of refusals are kept in memory
	e = t.admit(e)
	t.mu.Lock()
	t.recent.add(e, time.Since(t.started))
	first := t.limiter.add(e)
	t.startTimerLocked()
	t.mu.Unlock()
	if first {
		t.write("refusal", e)
	}
}

// Refusals returns this node's recent refusals.
func (t *Trail) Refusals() Refusals {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.recent.list(time.Since(t.started))
}

// Flush writes the sums that are outstanding, and stops the timer. The trail remains usable.
func (t *Trail) Flush() { t.report(true) }

func (t *Trail) report(final bool) {
	t.reporting.Lock()
	defer t.reporting.Unlock()
	t.mu.Lock()
	sums, changes := t.limiter.takeSums(), t.changes.takeSums()
	switch {
	case t.timer == nil:
	case final || t.limiter.empty() && t.changes.empty():
		t.timer.Stop()
		t.timer, t.limiter, t.changes = nil, limiter{}, limiter{}
	default:
		t.timer.Reset(reportEvery)
	}
	t.mu.Unlock()
	for _, e := range sums {
		t.write("refusal", e)
	}
	for _, e := range changes {
		t.write("change", e)
	}
}

// admit completes, clips and counts a new event.
func (t *Trail) admit(e Event) Event {
	e.Time, e.Node, e.Count = time.Now().UTC(), t.node, 1
	t.events.WithLabelValues(string(e.Result)).Inc()
	return e.clipped()
}

func (t *Trail) write(message string, e Event) {
	t.logEvent(message, e)
	if x := t.export.Load(); x != nil {
		x.add(e)
	}
}

func (t *Trail) logEvent(message string, e Event) {
	fields := []any{"time", e.Time.Format("2006-01-02T15:04:05.000Z"), "result", string(e.Result), "count", e.Count}
	for _, f := range [...]struct{ name, text string }{
		{"node", e.Node}, {"principal", e.Principal}, {"address", e.Address}, {"request", e.Request},
		{"operation", e.Operation}, {"resource", e.Resource}, {"or_cluster", e.OrCluster}, {"detail", e.Detail},
		{"reason", e.Reason},
	} {
		// Without Quote, hclog writes line breaks and backslashes unchanged, so a client could forge lines and fields.
		if f.text != "" {
			fields = append(fields, f.name, hclog.Quote(f.text))
		}
	}
	t.log.Info(message, fields...)
}
