package console

import (
	"bufio"
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
)

// download is a records.Sink that writes JSON lines, as vtopctl topic consume -o json does.
type download struct {
	w    http.ResponseWriter
	view *recordview.View
	name string
	line []byte
	// out is nil until the response has started.
	out *bufio.Writer
}

// start begins the response, unless that is done.
func (d *download) start() *bufio.Writer {
	if d.out == nil {
		d.w.Header().Set("Content-Type", "application/octet-stream")
		d.w.Header().Set("Content-Disposition", `attachment; filename="`+d.name+`"`) // the names of topics need no escapes
		d.out = bufio.NewWriterSize(steadyWriter{d.w}, pieceBytes)
	}
	return d.out
}

// Write implements records.Sink.
func (d *download) Write(r *records.Record) error {
	key, value, err := d.view.Decode(r)
	if err != nil {
		return err
	}
	d.line = append(recordview.SpillJSON(d.line[:0], r, key, value, d.start()), '\n')
	_, err = d.out.Write(d.line)
	return err
}

// Flush implements records.Sink.
func (d *download) Flush() error {
	if d.out == nil {
		return nil
	}
	return d.out.Flush()
}

const pieceBytes = 64 << 10

// steadyWriter fails if the browser accepts nothing for writeTime, so that a paused download ends its read.
type steadyWriter struct{ w http.ResponseWriter }

func (s steadyWriter) Write(data []byte) (n int, _ error) {
	control := http.NewResponseController(s.w)
	for piece := range slices.Chunk(data, pieceBytes) {
		if err := control.SetWriteDeadline(time.Now().Add(writeTime)); err != nil {
			return n, err
		}
		if _, err := s.w.Write(piece); err != nil {
			return n, err
		}
		n += len(piece)
	}
	return n, control.SetWriteDeadline(time.Time{})
}

// finish ends a download with the error of its read.
func (re *renderer) finish(d *download, err error) {
	if err == nil {
		err = d.start().Flush()
	}
	if err != nil && d.out != nil {
		panic(http.ErrAbortHandler) // so that the browser does not keep a part of the file as complete
	} else if err != nil {
		re.failDownload(d.w, err)
	}
}

// downloadRecords writes all records that match a search, from its start or else from the oldest record.
func (rp recordPages) downloadRecords(w http.ResponseWriter, r *http.Request) {
	q, err := parseSearch(r.URL.Query(), time.Now())
	d := &download{w: w, view: rp.client.newView(r.Context(), r.URL.Query(), nil)}
	defer d.view.Close()
	d.name, d.view.ShowsUnchecked = q.Topic+".jsonl", true
	d.view.Attach(&q.Filter)
	q.First, q.Last, q.Limit, q.Follow, q.Page = 0, 0, 0, false, nil
	if err = cmp.Or(err, rp.client.source.checkDownload(r.URL.Query())); err == nil {
		_, err = rp.client.consume(r.Context(), q, d, records.Observer{})
	}
	rp.renderer.finish(d, err)
}

// downloadRecord writes one record as a JSON line, or only the bytes of its value.
func (rp recordPages) downloadRecord(w http.ResponseWriter, r *http.Request) {
	d := &download{w: w, view: rp.client.newView(r.Context(), r.URL.Query(), nil)}
	defer d.view.Close()
	err := rp.client.source.checkDownload(r.URL.Query())
	if err == nil {
		err = rp.client.readRecord(r.Context(), r.URL.Query(), func(found *records.Record) error {
			name := fmt.Sprintf("%s-%d-%d", found.Topic, found.Partition, found.Offset)
			if d.name = name + ".jsonl"; r.FormValue("part") != "value" {
				return d.Write(found)
			}
			d.name = name + ".bin"
			_, err := d.start().Write(found.Value)
			return err
		})
	}
	rp.renderer.finish(d, err)
}
