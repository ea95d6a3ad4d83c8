package apps

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"
)

// Report is what an application has noticed.
type Report struct {
	// Acknowledgement and Delivery are the longest times from sending a record, and Commit is the longest commit.
	Acknowledgement, Delivery, Commit time.Duration
	Errors                            []string
	// Repeated counts the deliveries of records that the application had received before.
	Rebalances, Repeated int
	// Stalls describes the slow events, for a search in the logs. Those that end together count once.
	Stalls []string
}

// stall is the time from which an event counts as slow.
const stall = 80 * time.Millisecond

type event struct {
	kind       string
	start, end int64
	line       string
}

func (e event) took() time.Duration { return time.Duration(e.end-e.start) * time.Microsecond }

// history has the events of an application. It is safe for concurrent use.
type history struct {
	mu     sync.Mutex
	events []event
	// committed is the start of the last successful commit.
	committed int64
}

// read adds events until the program's output ends. Any other line counts as an error of the application.
func (h *history) read(output io.Reader) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		e := event{line: lines.Text()}
		if _, err := fmt.Sscan(e.line, &e.kind, &e.start, &e.end); err != nil {
			e.kind, e.start = "error", time.Now().UnixMicro()
		}
		h.mu.Lock()
		if h.events = append(h.events, e); e.kind == "commit" {
			h.committed = e.start
		}
		h.mu.Unlock()
	}
}

// report sums up the events that began between two times, and the first commit after them. It fails while one of them
// is unfinished.
func (h *history) report(from, to time.Time) (r Report, _ error) {
	h.mu.Lock()
	events, committed := h.events, h.committed
	h.mu.Unlock()
	if committed < to.UnixMicro() {
		return r, errors.New("waiting for a commit")
	}
	unanswered, got, stalledUntil := 0, map[int64]bool{}, map[string]int64{}
	var acknowledged []int64
	for _, e := range events {
		if e.start < from.UnixMicro() || e.start > to.UnixMicro() && e.kind != "commit" {
			continue
		}
		switch e.kind {
		case "sent":
			unanswered++
		case "ack":
			unanswered--
			acknowledged, r.Acknowledgement = append(acknowledged, e.start), max(r.Acknowledgement, e.took())
		case "got":
			if got[e.start] {
				r.Repeated++
				continue
			}
			got[e.start], r.Delivery = true, max(r.Delivery, e.took())
		case "commit":
			r.Commit = max(r.Commit, e.took())
		case "rebalance":
			r.Rebalances++
		case "failed":
			unanswered--
			fallthrough
		default:
			r.Errors = append(r.Errors, e.line)
		}
		if e.took() >= stall && e.end-stall.Microseconds() > stalledUntil[e.kind] {
			stalledUntil[e.kind] = e.end
			r.Stalls = append(r.Stalls, fmt.Sprint(time.UnixMicro(e.start).Format(logTime), " ", e.kind, " ", e.took()))
		}
	}
	if unanswered > 0 {
		return r, fmt.Errorf("%d records have no answer", unanswered)
	}
	for _, record := range acknowledged {
		if !got[record] {
			return r, fmt.Errorf("record %d was acknowledged, but not delivered", record)
		}
	}
	return r, nil
}

const logTime = "15:04:05.000"
