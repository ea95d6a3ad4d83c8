package console

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/records"
)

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
	return writeSteadily(d.w, d.line)
}

// writeSteadily fails if the browser accepts nothing for writeTime, so that a paused download ends its read.
func writeSteadily(w http.ResponseWriter, data []byte) error {
	const pieceBytes = 64 << 10
	control := http.NewResponseController(w)
	for piece := range slices.Chunk(data, pieceBytes) {
		if err := control.SetWriteDeadline(time.Now().Add(writeTime)); err != nil {
			return err
		}
		if _, err := w.Write(piece); err != nil {
			return err
		}
	}
	return control.SetWriteDeadline(time.Time{})
}

// Flush implements records.Sink.
func (d *download) Flush() error { return nil }

// downloadRecords writes all records that match a search, from its start or else from the oldest record.
func (s *Server) downloadRecords(w http.ResponseWriter, r *http.Request) {
	q, err := parseSearch(r.URL.Query(), time.Now())
	d := &download{w: w, name: q.Topic + ".jsonl"}
	if q.First, q.Last, q.Limit, q.Follow = 0, 0, 0, false; err == nil {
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

// downloadRecord writes one record as a JSON line, or only the bytes of its value.
func (s *Server) downloadRecord(w http.ResponseWriter, r *http.Request) {
	found, err := s.readRecord(r.Context(), r.URL.Query())
	if err != nil {
		s.failDownload(w, err)
		return
	}
	name := fmt.Sprintf("%s-%d-%d", found.Topic, found.Partition, found.Offset)
	if r.FormValue("part") == "value" {
		attach(w, name+".bin")
		_ = writeSteadily(w, found.Value) // fails only if the browser has disconnected
	} else {
		_ = (&download{w: w, name: name + ".jsonl"}).Write(found)
	}
}
