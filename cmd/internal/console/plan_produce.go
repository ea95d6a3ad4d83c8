package console

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/byteform"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/partitioner"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/internal/base/input"
)

// autoFormat reads "hex 00 ff" and a dump as bytes, and all else as text.
const autoFormat = "auto"

var formats = []string{autoFormat, string(byteform.Text), string(byteform.Hex), string(byteform.Base64),
	string(byteform.Escaped)}

var produceFields = fields{{Name: "key", Label: "Key", Hint: "empty for none", Formats: formats},
	{Name: "value", Label: "Value", Lines: true, Formats: formats},
	{Name: "tombstone", Label: "Tombstone", Hint: "no value, which deletes the key of a compacted topic", Check: true},
	{Name: "headers", Label: "Headers", Hint: "NAME=VALUE on each line", Lines: true, Formats: formats},
	{Name: "range", Label: "Range", Hint: "the partition; empty to let the key choose"},
	{Name: "partitioner", Label: "Partitioner", Hint: "the client whose range a key chooses; the default is java",
		Choices: []string{"", string(partitioner.Java), string(partitioner.Librdkafka), string(partitioner.Sarama)}},
}

// checkWrite is the dry run of a record.
func (k *kafkaClient) checkWrite(ctx context.Context, r *records.Record) error {
	if r.Topic == audit.Topic {
		return invalid("topic %s is read-only: only the nodes write the audit trail", r.Topic)
	}
	cluster, err := k.kafka()
	if err != nil {
		return err
	}
	return k.explain(records.Check(ctx, cluster, r))
}

// written returns the page of the record that a plan has written.
func (k *kafkaClient) written(done records.Produced, err error) (string, error) {
	if len(done.Ranges) > 0 { // an open transaction of another producer must not hide the record
		w := done.Ranges[0]
		return link("/record", "topic", done.Topic, "range", w.Range, "offset", w.First, "uncommitted", "on"), nil
	} else if err != nil && done.Unconfirmed > 0 {
		err = fmt.Errorf("%w; the record is possibly written: look for it before you try again", err)
	}
	return "", k.explain(cmp.Or(err, errors.New("no record was written")))
}

// draft is the record of the form.
type draft struct {
	records.Target
	key records.TypedKey
	// value is nil for a tombstone.
	value   []byte
	headers []records.Header
}

func (pl *planner) planProduce(ctx context.Context, form url.Values) (*plan, error) {
	p := &plan{}
	d, err := p.readDraft(form)
	if err == nil {
		err = pl.client.checkWrite(ctx, &records.Record{Topic: d.Topic, Partition: d.Range, Offset: -1, Key: d.key.Bytes,
			Value: d.value, Headers: d.headers})
	}
	if err != nil {
		return nil, err
	}
	t, err := pl.source.topicOf(form)
	if err != nil {
		return nil, err
	}
	cluster, err := pl.client.kafka()
	if err != nil {
		return nil, err
	}
	compacted, to := display.OrUnknown(t.Usage).Compacted, d.Target
	found := records.KeyReport{Range: d.Range}
	if d.key.Bytes != nil && (compacted || d.key.Other.Likely) {
		found, err = records.LookUpKey(ctx, cluster, to, d.key, compacted, d.value == nil)
		if errors.Is(err, records.ErrInput) {
			return nil, invalid("%s", keyVariant.ReplaceAllString(err.Error(), "the format “$1”"))
		} else if errors.As(err, new(*records.Misplaced)) {
			return nil, err
		} else if err != nil {
			return nil, pl.client.explain(err)
		}
		to.Range = found.Range
		p.Basis = fmt.Sprintf("%d %x", found.Range, d.key.Bytes)
		if d.value == nil && found.Known && found.Replaces != nil { // a tombstone must not delete a value unseen
			p.Basis += fmt.Sprint(" ", found.Replaces.Offset)
		}
	}
	p.sayDraft(d, found, compacted)
	pl.client.sayFraming(ctx, p, cluster, d)
	p.Command = pl.shell.produceCommand(d)
	p.apply = func(ctx context.Context) (string, error) {
		in := records.Input{Format: records.Raw, Key: d.key.Bytes, Headers: d.headers, Tombstones: d.value == nil}
		return pl.client.written(records.Produce(ctx, cluster, to, in.Open(bytes.NewReader(d.value)), records.Observer{}))
	}
	return p, nil
}

func (p *plan) readDraft(form url.Values) (d draft, _ error) {
	to, err := rangeOf(form)
	if d.Topic, d.Range = to.Topic, to.Range; err == nil && form.Get("partitioner") != "" {
		d.Partitioner, err = partitioner.Parse(form.Get("partitioner"))
	}
	if err != nil {
		return d, err
	}
	if text := form.Get("key"); text != "" {
		if d.key.Bytes, d.key.Other, err = p.readBytes("key", text, form.Get("key-format")); err != nil {
			return d, err
		}
	}
	text := strings.ReplaceAll(form.Get("value"), "\r\n", "\n") // browsers send every line end as CRLF
	switch tombstone := form.Get("tombstone") != ""; {
	case tombstone && d.key.Bytes == nil:
		return d, invalid("a tombstone deletes a key: fill in --key")
	case tombstone && text != "":
		return d, invalid("a tombstone has no value: clear --value or --tombstone")
	case !tombstone:
		if d.value, err = p.readValue("value", text, form.Get("value-format")); err != nil {
			return d, err
		}
	}
	d.headers, err = p.readHeaders(form)
	return d, err
}

func (p *plan) readHeaders(form url.Values) (headers []records.Header, _ error) {
	for _, text := range linesOf(form.Get("headers")) {
		h, warning, err := records.ParseHeader(text)
		if err != nil {
			return nil, invalid("%v", strings.TrimPrefix(err.Error(), "--"))
		} else if h.Value == nil {
			return nil, invalid("header %q: want NAME=VALUE", text)
		}
		if warning != "" {
			p.say("A header %s.", warning)
		}
		if h.Value, err = p.readValue("header "+h.Key, string(h.Value), form.Get("headers-format")); err != nil {
			return nil, err
		}
		headers = append(headers, h)
	}
	return headers, nil
}

// readBytes returns the bytes of a field, and its second meaning if the format leaves that open.
func (p *plan) readBytes(what, text, format string) (data []byte, other byteform.Reading, err error) {
	if format, err = input.Choice(cmp.Or(format, autoFormat), formats...); err != nil {
		return nil, other, invalid("the format of the %s %v", what, err)
	} else if format != autoFormat {
		if data, err = byteform.Form(format).Decode(text); err != nil {
			err = invalid("the %s %v", what, err)
		}
		return data, other, err
	}
	if other = byteform.Guess(text); byteform.SaysHex(text) {
		if _, err := byteform.Hex.Decode(text); err != nil {
			return nil, other, invalid("the %s %v; the format “text” keeps it as it is", what, err)
		}
		p.say("The %s is read as %s in hexadecimal. The format “text” keeps it as it is.", what,
			display.Counted(int64(len(other.Bytes)), "byte"))
		return other.Bytes, byteform.Reading{}, nil
	}
	return []byte(text), other, nil
}

// readValue is readBytes for a field whose meaning the topic can't settle.
func (p *plan) readValue(what, text, format string) ([]byte, error) {
	data, other, err := p.readBytes(what, text, format)
	if other.Likely {
		p.say("The %s is written as the text that it is. For the bytes %s, choose the format “%s”.", what,
			byteform.Show(other.Bytes), other.Form)
	}
	return data, err
}

// keyVariant matches the flags for which the form has formats.
var keyVariant = regexp.MustCompile(`--key-(hex|base64|escaped)`)

func (p *plan) sayDraft(d draft, found records.KeyReport, compacted bool) {
	what, to := "One record with a value of "+display.Size(int64(len(d.value))), d.Topic
	if d.value == nil {
		what = "A tombstone"
	}
	if d.key.Bytes != nil {
		what += " for the key " + byteform.Show(d.key.Bytes)
	}
	if found.Range != records.AnyRange {
		to = display.RangeName(d.Topic, found.Range)
	}
	p.say("%s is written to %s.", what, to)
	switch old := found.Replaces; {
	case !compacted && d.value == nil:
		p.say("The topic is not compacted, so the key's older records stay.")
	case !compacted, !found.Known: // a note says why it is not known
	case old != nil && old.Doubtful:
		p.say("The key's latest record is at offset %d, in a transaction that is open or aborted: %s", old.Offset,
			showValue(*old))
	case old != nil && old.Value != nil:
		p.say("It replaces the value at offset %d: %s", old.Offset, showValue(*old))
	case old != nil:
		p.say("The key was deleted at offset %d.", old.Offset)
	default:
		p.say("The key has no value in that range.")
	}
	p.sayNotes(found)
}

func (p *plan) sayNotes(found records.KeyReport) {
	for _, note := range found.Notes {
		p.quote(produceFields.inTheirWords(keyVariant.ReplaceAllString(note, "the format “$1”")))
	}
}

// showValue describes the value of a key in one line.
func showValue(p records.Place) string {
	c := brief(p.Value)
	switch {
	case p.Value == nil:
		return "(tombstone)"
	case c.Text == "":
		return "(empty)"
	case c.Kind == "binary":
		c.Text = "hex " + c.Text
	}
	if c.Cut {
		c.Text += "… (" + display.Size(int64(p.Size)) + ")"
	}
	return c.Text
}

func (sh shell) produceCommand(d draft) string {
	verb, flags := "topic produce --tombstone --value=''", []string{}
	if d.value != nil {
		name, text := byteFlag("value", d.value)
		verb = "topic produce --" + name + "=" + display.ShellWord(text)
	}
	if len(d.key.Bytes) > 0 {
		name, text := byteFlag("key", d.key.Bytes)
		flags = append(flags, name, text)
	} else if d.key.Bytes != nil {
		flags = append(flags, "key-escaped", `""`)
	}
	// Headers keep their order only if they all have the same flag.
	escaped := slices.ContainsFunc(d.headers, func(h records.Header) bool {
		name, _ := byteFlag("header", h.Value)
		return name != "header" || strings.Contains(h.Key, ":")
	})
	for _, h := range d.headers {
		if escaped {
			flags = append(flags, "header-escaped", h.Key+"="+strconv.Quote(string(h.Value)))
		} else {
			flags = append(flags, "header", h.Key+"="+string(h.Value))
		}
	}
	if d.Range != records.AnyRange {
		return sh.command(verb, []string{display.RangeName(d.Topic, d.Range)}, flags...)
	}
	return sh.command(verb, []string{d.Topic}, append(flags, "partitioner", string(d.Partitioner))...)
}

// byteFlag returns the variant of a flag, and the text with which it means these bytes and no others.
func byteFlag(flag string, data []byte) (variant, text string) {
	if !utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0 {
		return flag + "-hex", hex.EncodeToString(data)
	} else if other := byteform.Guess(string(data)); other.Likely || flag == "key" && other.Bytes != nil {
		return flag + "-escaped", strconv.Quote(string(data))
	}
	return flag, string(data)
}

// offer is a button that repeats a dry run with other values.
type offer struct{ Label, Values string }

// offersFor returns the ways past a refusal: to the range of a misplaced key, or to a forced deletion.
func offersFor(err error) (offers []offer) {
	if _, ok := errors.AsType[backlogLoss](err); ok {
		return []offer{{"Show a dry run anyway", "force=on"}}
	}
	m, ok := errors.AsType[*records.Misplaced](err)
	if !ok {
		return nil
	}
	const most = 5
	ranges := slices.Clone(m.Ranges[:min(len(m.Ranges), most)])
	if m.Also {
		ranges = append(ranges, m.To)
	}
	for _, index := range ranges {
		offers = append(offers, offer{"Use " + display.RangeName(m.Topic, index), fmt.Sprint("range=", index)})
	}
	if name := string(m.Partitioner); name != "" {
		offers = append(offers, offer{"Use " + name + "'s partitioner", "partitioner=" + name})
	}
	return offers
}
