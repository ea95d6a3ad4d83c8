// Package rangename turns the ids of ranges in a message into their names.
//
// Most packages know a topic only by its id, so their logs and errors have vtop.Range.String. A node replaces that
// where text leaves it: in its log, its admin API and its Kafka errors. The metadata and the peer protocol keep the id.
package rangename

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop"
)

// Lookup returns the name of a range, as fsm.State.RangeName does.
type Lookup func(vtop.Range) string

// InProse replaces the ids in sentences. An id that is all of a quoted string stays, because a client may have chosen
// that text, for example as the name of a group.
func (name Lookup) InProse(text []byte) []byte { return name.replace(text, false) }

// InLog also replaces an id that is the value of a field, in both of hclog's formats.
func (name Lookup) InLog(line []byte) []byte { return name.replace(line, true) }

// replace returns text itself if it has no id.
func (name Lookup) replace(text []byte, fields bool) []byte {
	var out []byte
	copied := 0
	for slash := 0; ; slash++ {
		next := bytes.IndexByte(text[slash:], '/')
		if next < 0 {
			break
		}
		slash += next
		r, from, to, found := idAround(text, slash)
		if !found || !fields && isQuoted(text, from, to) {
			continue
		}
		named := name(r)
		if fields && bytes.HasSuffix(text[:from], []byte("range=")) && strings.Contains(named, " ") {
			named = strconv.Quote(named)
		}
		out, copied = append(append(out, text[copied:from]...), named...), to
	}
	if copied == 0 {
		return text
	}
	return append(out, text[copied:]...)
}

const uuidLength = 36

// idAround finds the id that has a slash at some position. It skips those that are a part of a path or a longer word.
func idAround(text []byte, slash int) (r vtop.Range, from, to int, found bool) {
	from, to = slash-uuidLength, slash+1
	if from < 0 || text[from+8] != '-' || from > 0 && !isOneOf(text[from-1], " \t\n\"'=,([{") {
		return r, 0, 0, false
	}
	for to < len(text) && isOneOf(text[to], "0123456789") {
		to++
	}
	topic, badTopic := vtop.ParseUUID(string(text[from:slash]))
	index, badIndex := strconv.ParseInt(string(text[slash+1:to]), 10, 32)
	r = vtop.Range{Topic: topic, Index: int32(index)}
	ends := to == len(text) || isOneOf(text[to], " \t\n\"\\.,:;')]}")
	return r, from, to, badTopic == nil && badIndex == nil && ends && r.String() == string(text[from:to])
}

func isQuoted(text []byte, from, to int) bool {
	return from > 0 && text[from-1] == '"' && to < len(text) && isOneOf(text[to], `"\`)
}

func isOneOf(b byte, set string) bool { return strings.IndexByte(set, b) >= 0 }
