package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/pipe"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// recordPrinter is the records.Sink of topic consume.
type recordPrinter struct {
	out *bufio.Writer
	// pipe, unless it is nil, is what out writes to.
	pipe      *pipe.Writer
	format    string
	delimiter []byte
	terminal  bool
	// headless leaves out the first line of a table, so that each line is a record.
	headless bool
	view     *recordview.View
	meter    *meter
	// undecoded counts the records that were printed with the reason why they can't be decoded.
	undecoded int64
	line      []byte
	// The columns of the table only grow, because later records are not known yet. rangeWidth is 0 before the first row.
	rangeWidth, offsetWidth, keyWidth int
}

// newRecordPrinter ends raw values with a line break if delimiter is nil.
func newRecordPrinter(out io.Writer, format string, delimiter []byte, view *recordview.View, m *meter) *recordPrinter {
	if delimiter == nil {
		delimiter = []byte("\n")
	}
	return &recordPrinter{out: bufio.NewWriterSize(out, 64<<10), format: format, delimiter: delimiter,
		terminal: terminal(out), view: view, meter: m}
}

// awaitReader makes Flush wait until the reader has got to the last record, if the output is a pipe. A table in that
// pipe can be headless.
func (p *recordPrinter) awaitReader(ctx context.Context, out *os.File, headless bool) {
	delimiter := []byte("\n")
	if p.format == "raw" {
		delimiter = p.delimiter
	}
	if p.pipe = pipe.NewWriter(ctx, out, delimiter); p.pipe != nil {
		p.out.Reset(p.pipe)
		p.headless = headless
	}
}

// Write implements records.Sink.
func (p *recordPrinter) Write(r *records.Record) (err error) {
	var key, value recordview.Decoded
	if p.format != "raw" || p.view.Decoder == nil || p.view.Searches() {
		if key, value, err = p.view.Decode(r); err != nil {
			return err
		}
	}
	if problem := recordview.ProblemOf(key, value); problem != "" {
		if p.undecoded++; p.undecoded == 1 && p.format != "table" {
			p.meter.observer().Note(fmt.Sprintf("%s at offset %d: %s", display.RangeName(r.Topic, r.Partition), r.Offset,
				problem))
		}
	}
	if p.terminal {
		p.meter.clear()
	}
	switch {
	case p.format == "json":
		p.line = append(recordview.SpillJSON(p.line[:0], r, key, value, p.out), '\n')
	case p.format == "table":
		p.line = p.appendRow(p.line[:0], r, key, value)
	case p.terminal:
		p.line = append(append(p.line[:0], plain.Line(string(r.Value))...), plain.Lines(string(p.delimiter))...)
	default:
		_, _ = p.out.Write(r.Value) // the next write repeats the error
		p.line = append(p.line[:0], p.delimiter...)
	}
	_, err = p.out.Write(p.line)
	return p.explain(err)
}

func (p *recordPrinter) explain(err error) error {
	if err != nil && p.pipe != nil && p.pipe.PartlyRead() {
		return fmt.Errorf("%w: %w", records.ErrPartlyRead, err)
	}
	return err
}

// Flush implements records.Sink.
func (p *recordPrinter) Flush() error {
	if err := p.out.Flush(); err != nil || p.pipe == nil {
		return p.explain(err)
	}
	return p.explain(p.pipe.Flush())
}

const (
	recordTime  = "2006-01-02T15:04:05.000Z"
	maxKeyWidth = 40
	tombstone   = "(tombstone)"
)

func (p *recordPrinter) appendRow(dst []byte, r *records.Record, decodedKey, value recordview.Decoded) []byte {
	name, offset, key := display.RangeName(r.Topic, r.Partition), fmt.Sprint(r.Offset), string(decodedKey.JSON)
	if key == "" {
		key = recordText(r.Key, "-")
	}
	first := p.rangeWidth == 0
	p.rangeWidth = max(p.rangeWidth, len(name), len("RANGE"))
	p.offsetWidth = max(p.offsetWidth, len(offset), len("OFFSET"))
	p.keyWidth = max(p.keyWidth, min(utf8.RuneCountInString(key), maxKeyWidth), len("KEY"))
	add := func(name, offset, at, key, value string) {
		dst = fmt.Appendf(dst, "%-*s  %-*s  %-*s  %-*s  %s", p.rangeWidth, name, p.offsetWidth, offset, len(recordTime), at,
			p.keyWidth, key, value)
	}
	if first && !p.headless {
		add("RANGE", "OFFSET", "TIME", "KEY", "VALUE  [HEADERS]\n")
	}
	at := "-"
	if r.Timestamp.UnixMilli() >= 0 {
		at = r.Timestamp.UTC().Format(recordTime)
	}
	if value.JSON != nil {
		add(name, offset, at, key, value.Message)
		dst = append(dst, value.JSON...)
	} else if len(r.Value) > quotedPart {
		add(name, offset, at, key, "")
		dst = p.spillValue(dst, r.Value)
	} else {
		add(name, offset, at, key, recordText(r.Value, tombstone))
	}
	if len(r.Headers) > 0 {
		pairs := make([]string, len(r.Headers))
		for i, h := range r.Headers {
			pairs[i] = plain.Text(h.Key) + "=" + recordText(h.Value, "(null)")
		}
		dst = fmt.Appendf(dst, "  [%s]", strings.Join(pairs, ", "))
	}
	if problem := recordview.ProblemOf(decodedKey, value); problem != "" {
		dst = fmt.Appendf(dst, "  (%s)", plain.Line(problem))
	}
	return append(dst, '\n')
}

// quotedPart is how much of a long value is quoted at a time.
const quotedPart = 64 << 10

// spillValue is recordText for a long value, without a copy of it. It writes all except the end of the line. An error
// stays in the writer.
func (p *recordPrinter) spillValue(dst, data []byte) []byte {
	if len(bytes.TrimSpace(data)) == len(data) && utf8.Valid(data) &&
		!bytes.ContainsFunc(data, func(c rune) bool { return !strconv.IsPrint(c) }) {
		_, _ = p.out.Write(dst)
		_, _ = p.out.Write(data)
		return dst[:0]
	}
	_, _ = p.out.Write(append(dst, '"'))
	for len(data) > 0 {
		n := min(quotedPart, len(data))
		for n < min(quotedPart+utf8.UTFMax, len(data)) && !utf8.RuneStart(data[n]) {
			n++
		}
		dst, data = strconv.AppendQuote(dst[:0], string(data[:n])), data[n:]
		_, _ = p.out.Write(dst[1 : len(dst)-1])
	}
	return append(dst[:0], '"')
}

// recordText quotes a text that would be invisible, or look like the word for null.
func recordText(data []byte, null string) string {
	switch text := string(data); {
	case data == nil:
		return null
	case text == "" || text == null || strings.TrimSpace(text) != text:
		return fmt.Sprintf("%q", text)
	default:
		return plain.Text(text)
	}
}

// meter shows notes and the progress of a long read or write on standard error: as one changing line on a terminal, and
// otherwise as a line every few seconds.
type meter struct {
	out      io.Writer
	terminal bool
	// text returns "" if nothing is in progress.
	text func(records.Progress) string

	mu      sync.Mutex
	due     time.Time
	showing bool
}

func newMeter(out io.Writer, text func(records.Progress) string) *meter {
	m := &meter{out: out, terminal: terminal(out), text: text, due: time.Now().Add(linesEvery)}
	if m.terminal {
		m.due = time.Now().Add(time.Second)
	}
	return m
}

func (m *meter) observer() records.Observer {
	var last records.Progress
	return records.Observer{
		Note: func(text string) {
			m.mu.Lock()
			defer m.mu.Unlock()
			m.erase()
			fmt.Fprintln(m.out, "note:", plain.Line(plainWords.Replace(text)))
		},
		Progress: func(p records.Progress) {
			m.mu.Lock()
			defer m.mu.Unlock()
			if p != last && !time.Now().Before(m.due) {
				last = p
				m.show(m.text(p))
			}
		},
	}
}

func (m *meter) show(text string) {
	m.erase()
	switch {
	case text == "":
	case m.terminal:
		m.showing, m.due = true, time.Now().Add(200*time.Millisecond)
		fmt.Fprint(m.out, text, "\r")
	default:
		m.due = time.Now().Add(linesEvery)
		fmt.Fprintln(m.out, text)
	}
}

func (m *meter) clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.erase()
}

func (m *meter) erase() {
	if m.showing {
		m.showing = false
		fmt.Fprint(m.out, "\r\x1b[K")
	}
}
