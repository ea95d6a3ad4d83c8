package console

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// maxReads limits the searches, tails and downloads in progress. Each holds one response of each leader.
	maxReads = 16
	// shownRecords is the number of records that a search finds, and keptRows the number that a page keeps.
	shownRecords = 100
	keptRows     = 500
	// sendEvery is the time between two messages of a stream, and writeTime how long a browser may take to accept one.
	sendEvery = 200 * time.Millisecond
	writeTime = 30 * time.Second
)

// parseSearch reads the form of the records page. Without a start, it selects the newest records.
func parseSearch(params url.Values, now time.Time) (q records.Query, _ error) {
	r, err := rangeOf(params)
	if err != nil {
		return q, err
	}
	q = records.Query{Topic: r.Topic, Range: r.Range, Follow: params.Get("follow") != "",
		Committed: params.Get("uncommitted") == ""}
	if q.Filter.Text, err = records.NewSubstring(params.Get("text"), params.Get("anycase") != ""); err != nil {
		return q, invalid("text: %v", err)
	}
	if key := params.Get("key"); key != "" {
		q.Filter.Key = []byte(key)
	}
	if text := params.Get("header"); input.Clean(text) != "" {
		h, err := records.ParseHeader(text)
		if err != nil {
			return q, invalidField(err)
		}
		q.Filter.Headers = []records.Header{h}
	}
	switch from := input.Clean(params.Get("from")); {
	case from == "":
		q.Last = shownRecords
	case !q.Follow:
		q.Limit = shownRecords
		fallthrough
	default:
		if q.From, err = records.ParsePosition("from", withZone(from), now); err != nil {
			return q, invalidField(err)
		}
	}
	return q, nil
}

// invalidField converts an error about a flag to one about the field of the same name.
func invalidField(err error) error { return invalid("%s", strings.TrimPrefix(err.Error(), "--")) }

// withZone makes a time as the pages show it valid for vtopctl, which wants the zone. Other texts stay as they are.
func withZone(text string) string {
	if t, err := time.Parse(time.DateTime, input.Clean(text)); err == nil {
		return t.Format(time.RFC3339)
	}
	return text
}

// searchPage has no records: its script gets them from Stream.
type searchPage struct {
	Form             url.Values
	Topic            string
	Problem          *adminapi.Error
	Stream, Download string
	// NewestFirst puts each record above the earlier ones.
	NewestFirst bool
}

func newSearchPage(params url.Values) searchPage {
	q, err := parseSearch(params, time.Now())
	return searchPage{Form: params, Topic: params.Get("topic"), Problem: problemOf(err), NewestFirst: q.Limit == 0,
		Stream: "/records/stream?" + params.Encode(), Download: "/records/download?" + params.Encode()}
}

func (s *Server) search(r *http.Request) (searchPage, error) {
	_, err := required(r, "topic")
	return newSearchPage(r.URL.Query()), err
}

// kafka returns the addresses and the login of the Kafka ports.
func (s *Server) kafka() (records.Cluster, error) {
	c := s.cfg.Kafka
	c.Options = append(slices.Clip(c.Options), kgo.ClientID("vtop-console"))
	if len(c.Bootstrap) > 0 {
		return c, nil
	}
	nodes, err := query(s, adminapi.ListNodes, adminapi.None{})
	c.Bootstrap = fleet.KafkaAddrs(nodes)
	return c, err
}

// explain gives an error of package records its hint and its code.
func (s *Server) explain(err error) error {
	if err == nil {
		return nil
	}
	out := problemOf(err)
	if s.cfg.Explain != nil {
		out.Hint = problemOf(s.cfg.Explain(err)).Hint
	}
	switch {
	case errors.Is(err, records.ErrUnreachable):
		out.Hint = cmp.Or(s.outage(), out.Hint)
	case errors.Is(err, records.ErrNotFound):
		out.Code = adminapi.CodeNotFound
	case errors.Is(err, records.ErrInput):
		out.Code = adminapi.CodeInvalid
	case errors.Is(err, records.ErrDenied), errors.Is(err, records.ErrReadOnly), errors.Is(err, records.ErrLogin):
		out.Code = adminapi.CodeNotAllowed
	}
	return out
}

// consume is the only way to read records.
func (s *Server) consume(ctx context.Context, q records.Query, sink records.Sink,
	observer records.Observer) (none records.Progress, _ error) {
	select {
	case s.reads <- struct{}{}:
		defer func() { <-s.reads }()
	default:
		return none, adminapi.Errorf(adminapi.CodeUnavailable, "%d searches, tails and downloads are running", maxReads).
			WithHint("stop one, or close its page")
	}
	cluster, err := s.kafka()
	if err != nil {
		return none, err
	}
	done, err := records.Consume(ctx, cluster, q, sink, observer)
	return done, s.explain(err)
}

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
	server   *Server
	w        http.ResponseWriter
	query    records.Query
	template string
	rows     []recordRow
	next     message
	sentAt   time.Time
	skipped  int64
	offset   int64 // of the last record
	// candidates counts the rows that are shown until a search from the end has its result.
	candidates int
	err        error
}

func (st *stream) rowOf(r *records.Record) recordRow {
	return rowOf(r, !st.query.Committed, st.template == "auditRow")
}

// candidate shows a match early, so that the operator need not wait for the end of a long search.
func (st *stream) candidate(r *records.Record) {
	if st.candidates < shownRecords {
		st.rows, st.candidates = append(st.rows, st.rowOf(r)), st.candidates+1
	}
}

// Write implements records.Sink.
func (st *stream) Write(r *records.Record) error {
	if st.candidates > 0 {
		st.rows, st.candidates, st.next.Clear = nil, 0, true
	}
	if len(st.rows) == keptRows {
		st.rows, st.skipped = st.rows[1:], st.skipped+1
	}
	st.rows, st.offset = append(st.rows, st.rowOf(r)), r.Offset
	return nil
}

// Flush implements records.Sink.
func (st *stream) Flush() error { return st.err }

func (st *stream) progress(p records.Progress) {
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
		text, err := st.server.execute("parts", st.template, row)
		st.next.Rows, st.err = append(st.next.Rows, text), cmp.Or(st.err, err)
	}
	if st.skipped > 0 {
		st.next.Status += "; " + count(st.skipped) + " came too fast to be shown"
	}
	control := http.NewResponseController(st.w)
	st.err = cmp.Or(st.err, control.SetWriteDeadline(time.Now().Add(writeTime)), json.NewEncoder(st.w).Encode(st.next),
		control.Flush(), control.SetWriteDeadline(time.Time{}))
	st.rows, st.next, st.sentAt = nil, message{}, time.Now()
}

// streamRecords runs a search until it is complete, or the browser closes the connection.
func (s *Server) streamRecords(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/x-ndjson")
	st := &stream{server: s, w: w, template: "recordRow"}
	if r.FormValue("view") == "audit" {
		st.template = "auditRow"
	}
	var done records.Progress
	var err error
	if st.query, err = parseSearch(r.URL.Query(), time.Now()); err == nil {
		done, err = s.consume(r.Context(), st.query, st, records.Observer{Progress: st.progress, Candidate: st.candidate,
			Note: func(text string) { st.next.Note = plain.Line(text) }})
	}
	st.next.Done, st.next.Status = true, display.Counted(done.Matched, "record")
	switch {
	case err != nil:
		st.next.Problem, _ = s.execute("parts", "problem", problemOf(err)) // it has only two texts
		st.next.Status = "failed after " + st.next.Status
	case done.Matched == 0:
		st.next.Status = display.NothingFound(done)
	case done.Matched < shownRecords:
	case st.query.Last > 0:
		st.next.Status = "the newest " + st.next.Status
	case st.query.Range == records.AnyRange:
		st.next.Status = "the first " + st.next.Status + "; choose a range to read on"
	default:
		st.next.Next = with(r, "/records", "from", strconv.FormatInt(st.offset+1, 10))
	}
	st.send()
}

// download is a records.Sink that writes JSON lines, as vtopctl topic consume -o json does.
type download struct {
	w       http.ResponseWriter
	name    string
	line    []byte
	started bool
}

func attach(w http.ResponseWriter, name string) {
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`) // the names of topics need no escapes
}

// Write implements records.Sink.
func (d *download) Write(r *records.Record) error {
	if !d.started {
		d.started = true
		attach(d.w, d.name)
	}
	d.line = append(records.AppendJSON(d.line[:0], r), '\n')
	_, err := d.w.Write(d.line)
	return err
}

// Flush implements records.Sink.
func (d *download) Flush() error { return nil }

// downloadRecords writes all records that match a search, from its start or else from the oldest record.
func (s *Server) downloadRecords(w http.ResponseWriter, r *http.Request) {
	q, err := parseSearch(r.URL.Query(), time.Now())
	d := &download{w: w, name: q.Topic + ".jsonl"}
	if q.Last, q.Limit, q.Follow = 0, 0, false; err == nil {
		_, err = s.consume(r.Context(), q, d, records.Observer{})
	}
	switch {
	case err != nil && d.started:
		panic(http.ErrAbortHandler) // so that the browser does not keep a part of the file as complete
	case err != nil:
		s.failDownload(w, err)
	case !d.started:
		attach(w, d.name)
	}
}
