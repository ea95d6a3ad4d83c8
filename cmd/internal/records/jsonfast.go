package records

import (
	"bytes"
	"encoding/base64"
	"strconv"
)

// decodePrinted reads a line that has exactly the form of AppendJSON, several times faster than encoding/json. It
// returns false for any other line, also for a valid one.
func decodePrinted(line []byte) (in jsonRecord, ok bool) {
	p := printed{rest: bytes.Clone(line), ok: true} // the record keeps parts of it
	p.want(`{"topic":`)
	topic := p.quoted()
	p.want(`,"range":`)
	in.Range = new(int32(p.number(32)))
	p.want(`,"offset":`)
	in.Offset = new(p.number(64))
	p.want(`,"timestamp":`)
	in.Timestamp = new(p.number(64))
	p.want(`,`)
	in.jsonPair = p.pair()
	p.want(`,"headers":[`)
	for p.ok && !p.skip(`]}`) {
		if len(in.Headers) > 0 {
			p.want(`,`)
		}
		p.want(`{`)
		in.Headers = append(in.Headers, p.pair())
		p.want(`}`)
	}
	if !p.ok || len(p.rest) > 0 || bytes.IndexByte(topic, '\\') >= 0 {
		return jsonRecord{}, false
	}
	in.Topic = string(topic[1 : len(topic)-1])
	return in, true
}

// printed is the unread part of a line. ok turns false at the first byte that does not fit.
type printed struct {
	rest []byte
	ok   bool
}

func (p *printed) skip(text string) bool {
	if len(p.rest) < len(text) || string(p.rest[:len(text)]) != text {
		return false
	}
	p.rest = p.rest[len(text):]
	return true
}

func (p *printed) want(text string) { p.ok = p.skip(text) && p.ok }

func (p *printed) number(bits int) int64 {
	digits := p.rest[:max(0, bytes.IndexByte(p.rest, ','))]
	n, err := strconv.ParseInt(string(digits), 10, bits)
	unsigned := bytes.TrimPrefix(digits, []byte("-"))
	p.ok = p.ok && err == nil && (unsigned[0] > '0' || len(digits) == 1) // JSON has no leading plus or zero
	p.rest = p.rest[len(digits):]
	return n
}

// quoted returns a string with its quotes. decodeField checks its escapes.
func (p *printed) quoted() (raw []byte) {
	for i := 1 + simplePrefix(p.rest[min(1, len(p.rest)):]); i < len(p.rest) && p.rest[0] == '"' && p.rest[i] >= ' '; i++ {
		switch p.rest[i] {
		case '\\':
			i++
		case '"':
			raw, p.rest = p.rest[:i+1], p.rest[i+1:]
			return raw
		}
	}
	p.ok = false
	return []byte(`""`)
}

// simple has the ASCII characters that stand for themselves in a JSON string.
var simple = func() (set [256]bool) {
	for c := ' '; c <= '~'; c++ {
		set[c] = c != '"' && c != '\\'
	}
	return set
}()

// simplePrefix returns the number of simple characters at the start of a text.
func simplePrefix(text []byte) int {
	for i, c := range text {
		if !simple[c] {
			return i
		}
	}
	return len(text)
}

func (p *printed) pair() (out jsonPair) {
	p.want(`"key`)
	out.Key, out.KeyBase64 = p.field()
	p.want(`,"value`)
	out.Value, out.ValueBase64 = p.field()
	return out
}

// field reads what follows the word key or value.
func (p *printed) field() (raw, binary []byte) {
	if p.skip(`":null`) {
		return []byte("null"), nil
	}
	if p.skip(`":`) {
		return p.quoted(), nil
	}
	p.want(`_base64":`)
	text := p.quoted()
	binary, err := base64.StdEncoding.AppendDecode([]byte{}, text[1:len(text)-1])
	p.ok = p.ok && err == nil
	return nil, binary
}
