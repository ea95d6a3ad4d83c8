package console

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"net/url"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/cmd/internal/textsearch"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/queues"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The limits of what is shown of one key, value or header, in bytes.
const (
	rowBytes    = 200
	textBytes   = 64 << 10
	binaryBytes = 4 << 10
	maxHeaders  = 100
	// maxDepth limits the JSON that is indented, because its size grows with the square of its depth.
	maxDepth = 16
)

// content is a key, a value or a header as it is shown.
type content struct {
	// Kind is null, empty, text, JSON or binary.
	Kind, Text string
	Size       int64
	Cut        bool
	// Schema names the format and the id, if Text is a decoded form. Message is that of recordview.Decoded.
	Schema, Message string
}

// head returns the start of data without a broken character at its end, and whether that is text.
func head(data []byte, limit int) (_ []byte, isText bool) {
	n := min(len(data), limit)
	for back := 0; n < len(data) && back < utf8.UTFMax-1 && !utf8.RuneStart(data[n]); back++ {
		n--
	}
	return data[:n], utf8.Valid(data[:n]) && !bytes.ContainsFunc(data[:n], func(c rune) bool {
		return c < ' ' && !strings.ContainsRune("\t\n\r\x1b", c)
	})
}

// brief returns one line of data, with JSON as people read it.
func brief(data []byte) content {
	const enough = 2 * len(`\u0041`) * rowBytes // more than a row, however it is escaped
	start := data[:min(len(data), enough)]
	c := briefExact(textsearch.Readable(start, len(start) < len(data)))
	if c.Kind == "binary" { // hexadecimal digits are always the stored bytes
		return briefExact(data)
	}
	c.Size = int64(len(data))
	return c
}

// briefExact returns one line of data as it is stored.
func briefExact(data []byte) content {
	start, isText := head(data, rowBytes)
	c := content{Kind: "text", Size: int64(len(data))}
	switch {
	case data == nil:
		c.Kind = "null"
	case len(data) == 0:
		c.Kind = "empty"
	case isText:
		c.Text = plain.Line(string(start))
	default:
		start = start[:min(len(start), rowBytes/4)]
		c.Kind, c.Text = "binary", fmt.Sprintf("% x", start)
	}
	c.Cut = len(start) < len(data)
	return c
}

// full formats data for the page of its record.
func full(data []byte) content {
	c := briefExact(data)
	start, isText := head(data, textBytes)
	var indented bytes.Buffer
	switch depth := depthOf(start); {
	case len(data) == 0:
	case !isText:
		start = start[:min(len(start), binaryBytes)]
		c.Kind, c.Text = "binary", hex.Dump(start)
	case len(start) == len(data) && depth > 0 && depth <= maxDepth && json.Indent(&indented, data, "", "  ") == nil:
		c.Kind, c.Text = "JSON", indented.String()
	default:
		c.Text = string(start)
	}
	c.Cut = len(start) < len(data)
	return c
}

// depthOf returns how deep the brackets of a JSON text are nested.
func depthOf(text []byte) (most int) {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
			most = max(most, depth)
		case c == ']' || c == '}':
			depth--
		}
	}
	return most
}

// recordRow is a record in a list. It keeps none of the record's memory.
type recordRow struct {
	Topic       string
	Range       int32
	Offset      int64
	Time        time.Time
	Key, Value  content
	Uncommitted string
	// Keys is the parameter that decodes keys. Problem says why the key or the value is not decoded.
	Keys, Problem string
	// InTransaction marks a record that may be aborted or open.
	InTransaction bool
	// Event is set for a record of the audit trail.
	Event audit.Event
}

func rowOf(r *records.Record, uncommitted, isEvent bool) recordRow {
	row := recordRow{Topic: r.Topic, Range: r.Partition, Offset: r.Offset, Time: r.Timestamp, Key: brief(r.Key),
		Value: brief(r.Value)}
	if uncommitted {
		row.Uncommitted, row.InTransaction = "on", r.Attrs.IsTransactional()
	}
	if isEvent && (len(r.Value) > textBytes || json.Unmarshal(r.Value, &row.Event) != nil) {
		row.Event = audit.Event{Detail: row.Value.Text}
	}
	row.Event.Detail = string(textsearch.Readable([]byte(row.Event.Detail), false))
	return row
}

// visitor is a records.Sink. A record is valid only during the call, and counts in the budget of memory for as long.
type visitor func(*records.Record) error

// Write implements records.Sink.
func (v visitor) Write(r *records.Record) error { return v(r) }

// Flush implements records.Sink.
func (visitor) Flush() error { return nil }

// readRecord visits the record that the parameters topic, range and offset name.
func (k *kafkaClient) readRecord(ctx context.Context, params url.Values, visit visitor) error {
	r, err := oneRangeOf(params)
	if err != nil {
		return err
	}
	offset, err := number("offset", params.Get("offset"), 0, math.MaxInt64-1)
	if err != nil {
		return err
	}
	done, err := k.consume(ctx, records.Query{Topic: r.Topic, Range: r.Range, From: records.AtOffset(offset),
		Until: records.AtOffset(offset + 1), Committed: params.Get("uncommitted") == ""}, visit, records.Observer{})
	if err == nil && done.Matched == 0 {
		err = adminapi.Errorf(adminapi.CodeNotFound, "%s has no record at offset %d", display.RangeName(r.Topic, r.Range),
			offset).WithHint("it is deleted, compacted, not committed, or the marker of a transaction")
	}
	return err
}

// hidden reports whether the readers of committed records don't get the record that readRecord has found for params.
func (k *kafkaClient) hidden(ctx context.Context, params url.Values, transactional bool) (bool, error) {
	if !transactional || params.Get("uncommitted") == "" {
		return false, nil
	}
	params = maps.Clone(params)
	params.Del("uncommitted")
	err := k.readRecord(ctx, params, func(*records.Record) error { return nil })
	if fleet.HasCode(err, adminapi.CodeNotFound) {
		return true, nil
	}
	return false, err
}

const hiddenText = "Readers of committed records don't get this record: its transaction is aborted or open, or an " +
	"earlier one is open."

// header has an Exact value only if Value shows it in another form.
type header struct {
	Name, Value content
	Exact       *content
}

func headerOf(h records.Header) header {
	out := header{Name: briefExact(append([]byte{}, h.Key...)), Value: brief(h.Value)}
	if exact := briefExact(h.Value); exact != out.Value {
		out.Exact = &exact
	}
	return out
}

type recordPage struct {
	recordRow
	Warning, Hint string
	// RawKey and RawValue are set if Key and Value are decoded.
	RawKey, RawValue *content
	Headers          []header
	MoreHeaders      int
	// TypedKey is the key as a field takes it, and KeyFormat its format. It is empty if the key is too long for a link.
	TypedKey, KeyFormat string
	ClusterID           string
	// Letter is set for a dead letter.
	Letter *queues.Letter
}

func (rp recordPages) record(s *source, r *http.Request) (p recordPage, _ error) {
	var hidden bool
	view := rp.client.newView(r.Context(), r.URL.Query(), func(text string) { p.Hint = inConsole.Replace(text) })
	defer view.Close()
	err := rp.client.readRecord(r.Context(), r.URL.Query(), func(found *records.Record) (err error) {
		if p.recordRow, err = decodedRow(view, found, r.FormValue("uncommitted") != "", false); err != nil {
			return err
		}
		key, value, _ := view.Decode(found) // the view remembers them
		p.Key, p.RawKey = bothForms(found.Key, key)
		p.Value, p.RawValue = bothForms(found.Value, value)
		p.MoreHeaders = max(0, len(found.Headers)-maxHeaders)
		for _, h := range found.Headers[:len(found.Headers)-p.MoreHeaders] {
			p.Headers = append(p.Headers, headerOf(h))
		}
		p.TypedKey, p.KeyFormat = typed(found.Key)
		p.Letter = letterIn(found)
		return nil
	})
	if err == nil {
		hidden, err = rp.client.hidden(r.Context(), r.URL.Query(), p.InTransaction)
	}
	if p.ClusterID = s.identity.clusterName().ID; hidden {
		p.Warning = hiddenText
	} else if p.Letter != nil {
		if t, err := s.topicOf(url.Values{"topic": {p.Letter.Topic}}); err == nil { // its link shows an error
			p.Warning = otherTopic(p.Letter, t)
		}
	}
	return p, err
}

// bothForms returns the decoded form and the bytes, or only the bytes.
func bothForms(data []byte, d recordview.Decoded) (first content, second *content) {
	raw := full(data)
	if d.JSON == nil {
		return raw, nil
	}
	return decodedOr(raw, d, full), &raw
}

// typed returns the text and the format with which a field means a key.
func typed(key []byte) (text, format string) {
	switch {
	case key == nil || len(key) > binaryBytes:
		return "", ""
	case len(key) == 0:
		return `""`, string(byteform.Escaped)
	case plain.Safe(string(key)):
		return string(key), string(byteform.Text)
	}
	return fmt.Sprintf("hex % x", key), string(byteform.Hex)
}
