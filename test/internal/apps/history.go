package apps

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// Slowest has the longest times from sending a record.
type Slowest struct{ Acknowledgement, Delivery time.Duration }

func (s Slowest) or(other Slowest) Slowest {
	return Slowest{max(s.Acknowledgement, other.Acknowledgement), max(s.Delivery, other.Delivery)}
}

// Longest returns the longer of both times.
func (s Slowest) Longest() time.Duration { return max(s.Acknowledgement, s.Delivery) }

// Report is what an application has noticed.
type Report struct {
	Slowest
	// Commit is the longest blocking commit, of offsets or of a transaction.
	Commit time.Duration
	// Failure is the longest time from sending a record until it failed.
	Failure time.Duration
	// Errors has the exceptions, the errors of polls and the failed records. Warnings has the errors that a library
	// only logs, unless the application registers a callback: a failed automatic commit, or a lost connection.
	Errors, Warnings []string
	// Repeated counts the deliveries of records that the application had received before.
	Rebalances, Repeated int
	// Stalls describes the slow events, for a search in the logs. Those that end together count once.
	Stalls []string

	byRange map[int32]Slowest
}

// Split returns the longest times on the given ranges, and on all others.
func (r Report) Split(ranges []int32) (given, others Slowest) {
	for index, s := range r.byRange {
		if slices.Contains(ranges, index) {
			given = given.or(s)
		} else {
			others = others.or(s)
		}
	}
	return given, others
}

func (r *Report) add(index int32, s Slowest) {
	r.Slowest, r.byRange[index] = r.or(s), r.byRange[index].or(s)
}

// stall is the time from which an event counts as slow.
const stall = 80 * time.Millisecond

type event struct {
	kind       string
	start, end int64
	index      int32
	line       string
}

func (e event) took() time.Duration { return time.Duration(e.end-e.start) * time.Microsecond }

// history has the events of an application. It is safe for concurrent use.
type history struct {
	// commits is set if the application commits once a second.
	commits bool

	mu     sync.Mutex
	events []event
}

// read adds events until the program's output ends. Any other line counts as an error of the application, except for a
// last line that the end of the program has cut off.
func (h *history) read(output io.Reader) {
	for lines := bufio.NewReader(output); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		e := event{line: strings.TrimSpace(line)}
		if _, err := fmt.Sscan(e.line, &e.kind, &e.start, &e.end, &e.index); err != nil {
			e.kind, e.start = "error", time.Now().UnixMicro()
		}
		h.mu.Lock()
		h.events = append(h.events, e)
		h.mu.Unlock()
	}
}

func (h *history) all() []event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.events
}

// began reports whether an event of a kind began after a time, in microseconds.
func began(events []event, kind string, after int64) bool {
	return slices.ContainsFunc(events, func(e event) bool { return e.kind == kind && e.start > after })
}

// started fails until the application has received a record, and has committed if it commits.
func (h *history) started() error {
	events := h.all()
	if began(events, "got", 0) && (!h.commits || began(events, "commit", 0)) {
		return nil
	}
	if i := slices.IndexFunc(events, func(e event) bool { return e.kind == "error" || e.kind == "failed" }); i >= 0 {
		return fmt.Errorf("it has not started, and reports %q", events[i].line)
	}
	return errors.New("waiting for its first record or commit")
}

// report sums up the events that began between two times, and the first commit after them. It fails while one of them
// is unfinished, and then reports on the others.
func (h *history) report(from, to time.Time) (r Report, _ error) {
	events := h.all()
	r.byRange = map[int32]Slowest{}
	unanswered, got, stalledUntil, lastCommit := 0, map[int64]bool{}, map[string]int64{}, int64(0)
	var acknowledged []int64
	for _, e := range events {
		late := e.start > to.UnixMicro() && (e.kind != "commit" || lastCommit > to.UnixMicro())
		if e.start < from.UnixMicro() || late {
			continue
		}
		switch e.kind {
		case "sent":
			unanswered++
		case "ack":
			unanswered--
			acknowledged = append(acknowledged, e.start)
			r.add(e.index, Slowest{Acknowledgement: e.took()})
		case "got":
			if got[e.start] {
				r.Repeated++
				continue
			}
			got[e.start] = true
			r.add(e.index, Slowest{Delivery: e.took()})
		case "commit":
			r.Commit, lastCommit = max(r.Commit, e.took()), e.start
		case "rebalance":
			r.Rebalances++
		case "warning":
			r.Warnings = append(r.Warnings, e.line)
		case "failed":
			unanswered--
			r.Failure = max(r.Failure, e.took())
			fallthrough
		default:
			r.Errors = append(r.Errors, e.line)
		}
		if e.took() >= stall && e.end-stall.Microseconds() > stalledUntil[e.kind] {
			stalledUntil[e.kind] = e.end
			r.Stalls = append(r.Stalls,
				fmt.Sprint(time.UnixMicro(e.start).Format(LogTime), " ", e.kind, " ", e.took(), " range ", e.index))
		}
	}
	undelivered := slices.DeleteFunc(acknowledged, func(record int64) bool { return got[record] })
	switch {
	case unanswered > 0:
		return r, fmt.Errorf("%d records have no answer", unanswered)
	case len(undelivered) > 0:
		return r, fmt.Errorf("%d records were acknowledged, but not delivered, such as %d", len(undelivered),
			undelivered[0])
	case h.commits && lastCommit <= to.UnixMicro():
		return r, errors.New("waiting for a commit")
	case !began(events, "sent", to.UnixMicro()):
		return r, errors.New("waiting for a later record")
	}
	return r, nil
}

// LogTime is the format of times in the libraries' logs.
const LogTime = "15:04:05.000"
