package console

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// message is one line of a stream. Rows and Problem are HTML; the other fields are text.
type message struct {
	// Clear removes the rows of earlier messages.
	Clear   bool     `json:"clear,omitempty"`
	Rows    []string `json:"rows,omitempty"`
	Status  string   `json:"status"`
	Note    string   `json:"note,omitempty"`
	Problem string   `json:"problem,omitempty"`
	// Next links to the records after these.
	Next string `json:"next,omitempty"`
	Done bool   `json:"done,omitempty"`
}

// stream is a records.Sink that sends rows to a page. If a tail gets more records for one message than the page keeps,
// it leaves out the older ones, and says so.
type stream struct {
	// mu protects all fields, because a records.Observer must be safe for concurrent use.
	mu        sync.Mutex
	renderer  *renderer
	w         http.ResponseWriter
	query     records.Query
	view      *recordview.View
	template  string
	rows      []recordRow
	next      message
	notes     []string
	sentAt    time.Time
	skipped   int64
	undecoded int64
	offset    int64 // of the last record
	// candidates counts the rows that are shown until a search of all ranges, or from the end, has its result.
	candidates int
	err        error
}

// rowOf may add a note, so its caller must not hold mu.
func (st *stream) rowOf(r *records.Record) (recordRow, error) {
	return decodedRow(st.view, r, !st.query.Committed, st.template == "auditRow")
}

// candidate shows a match early, so that the operator need not wait for the end of a long search.
func (st *stream) candidate(r *records.Record) {
	st.mu.Lock()
	full := st.candidates >= shownRecords
	st.mu.Unlock()
	if full {
		return
	}
	row, err := st.rowOf(r) // an error comes again if the record is part of the result
	st.mu.Lock()
	defer st.mu.Unlock()
	if err == nil {
		st.rows, st.candidates = append(st.rows, row), st.candidates+1
	}
}

// Write implements records.Sink.
func (st *stream) Write(r *records.Record) error { return st.Keep(r)() }

// Keep implements records.Keeper.
func (st *stream) Keep(r *records.Record) func() error {
	row, err := st.rowOf(r)
	if err != nil {
		return func() error { return err }
	}
	return func() error { return st.add(row) }
}

func (st *stream) add(row recordRow) error {
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.candidates > 0 {
		st.rows, st.candidates, st.next.Clear = nil, 0, true
	}
	if len(st.rows) == keptRows {
		st.rows, st.skipped = st.rows[1:], st.skipped+1
	}
	if row.Problem != "" {
		st.undecoded++
	}
	st.rows, st.offset = append(st.rows, row), row.Offset
	return nil
}

// Flush implements records.Sink.
func (st *stream) Flush() error {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.err
}

// note is sent immediately, because it may say why the search does not move. The page shows the last keptNotes.
func (st *stream) note(text string) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.notes = append(st.notes[max(0, len(st.notes)+1-keptNotes):], plain.Line(inConsole.Replace(text)))
	st.write(message{Note: strings.Join(st.notes, "\n")})
}

func (st *stream) progress(p records.Progress) {
	st.mu.Lock()
	defer st.mu.Unlock()
	if time.Since(st.sentAt) < sendEvery {
		return
	}
	if st.next.Status = display.SearchText(p); st.next.Status == "" && st.query.Follow {
		st.next.Status = "following: " + display.Counted(p.Matched, "record")
	}
	if st.candidates > 0 && p.Remaining > 0 {
		st.next.Status += "; not sorted yet"
	}
	st.send()
}

func (st *stream) send() {
	for _, row := range st.rows {
		text, err := st.renderer.execute("parts", st.template, row)
		st.next.Rows, st.err = append(st.next.Rows, text), cmp.Or(st.err, err)
	}
	if st.skipped > 0 {
		st.next.Status += "; " + count(st.skipped) + " came too fast to be shown"
	}
	st.write(st.next)
	st.rows, st.next, st.sentAt = nil, message{}, time.Now()
}

func (st *stream) write(m message) {
	control := http.NewResponseController(st.w)
	st.err = cmp.Or(st.err, control.SetWriteDeadline(time.Now().Add(writeTime)), json.NewEncoder(st.w).Encode(m),
		control.Flush(), control.SetWriteDeadline(time.Time{}))
}

// streamRecords runs a search until it is complete, or the browser closes the connection.
func (rp recordPages) streamRecords(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	st, path := &stream{renderer: rp.renderer, w: w, template: "recordRow"}, "/records"
	if r.FormValue("view") == "audit" {
		st.template, path = "auditRow", "/audit"
	}
	var done records.Progress
	var page []int64
	var err error
	st.view = rp.client.newView(r.Context(), r.URL.Query(), st.note)
	defer st.view.Close()
	if st.query, err = parseSearch(r.URL.Query(), time.Now()); err == nil {
		st.view.Attach(&st.query.Filter)
		done, err = rp.client.consume(r.Context(), st.query, st, records.Observer{Progress: st.progress,
			Candidate: st.candidate, Note: st.note, Page: func(offsets []int64) { page = offsets }})
	}
	for _, text := range st.view.Caveats(done, st.undecoded) {
		st.note(text)
	}
	if err == nil {
		err = st.view.Failure(done)
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	st.next.Done, st.next.Status = true, display.Counted(done.Matched, "record")
	switch {
	case err != nil:
		st.next.Problem, _ = rp.renderer.execute("parts", "problem", problemOf(err)) // it has only two texts
		st.next.Status = strings.TrimSuffix("failed after "+st.next.Status, " after 0 records")
	case done.Matched == 0:
		st.next.Status = display.NothingFound(done)
		st.next.Note = strings.Join(append(st.notes, whyNoMatch(r.URL.Query(), st.query.Filter)...), "\n")
	case done.Matched < shownRecords:
	case st.query.Limit > 0:
		st.next.Next = with(r, path, "from", strconv.FormatInt(st.offset+1, 10))
	case st.query.Page != nil:
	case st.query.Last > 0:
		st.next.Status = "the newest " + st.next.Status
	default:
		st.next.Status = "the first " + st.next.Status + " of all ranges"
	}
	if err == nil && page != nil {
		st.next.Next = with(r, path, "page", pageText(page))
	}
	st.send()
}
