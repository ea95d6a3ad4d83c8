package textsearch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"regexp"
	"unicode"
	"unicode/utf8"
)

// substring is a plain text to search for.
//
// A search spends most of its time here, and the standard library is too slow for it: bytes.Contains stops at each
// occurrence of the first letter, and a pattern that ignores the case reads a few megabytes a second. substring looks
// for its first and its last character together, at eight positions in one step.
type substring struct {
	text        []byte
	first, last probe
	// equal compares a candidate with the text. contains gives the same result as in, but is slower.
	equal    func(a, b []byte) bool
	contains func([]byte) bool
	// unusual has the characters that the probes can miss: those that equal one of the text but have another length, such
	// as the Kelvin sign for k.
	unusual [][]byte
}

// probe tests one byte of a match. mask has the bits in which all cases agree, and want their values. Both are repeated
// eight times.
type probe struct {
	at         int
	mask, want uint64
}

const lowBits, highBits = 0x0101010101010101, 0x8080808080808080

// newSubstring needs a text that is not empty. With anyCase, characters are equal as in strings.EqualFold.
func newSubstring(text string, anyCase bool) (*substring, error) {
	t := &substring{text: []byte(text), equal: bytes.Equal}
	t.contains = func(data []byte) bool { return bytes.Contains(data, t.text) }
	mask := bytes.Repeat([]byte{0xff}, len(text))
	if anyCase {
		pattern, err := regexp.Compile("(?i)" + regexp.QuoteMeta(text))
		if err != nil {
			return nil, fmt.Errorf("can't ignore the case of %q: %w", text, err)
		}
		t.equal, t.contains = bytes.EqualFold, pattern.Match
		t.foldInto(mask)
	}
	probeAt := func(i int) probe { return probe{i, lowBits * uint64(mask[i]), lowBits * uint64(text[i]&mask[i])} }
	_, size := utf8.DecodeRuneInString(text) // the letters of one script differ in their last byte
	t.first, t.last = probeAt(size-1), probeAt(len(text)-1)
	return t, nil
}

// foldInto clears the bits of mask in which the cases of the text differ, and fills t.unusual.
func (t *substring) foldInto(mask []byte) {
	seen := map[rune]bool{}
	for at, c := range string(t.text) {
		if c == utf8.RuneError { // it equals each byte that is not UTF-8, and all data contains the empty text
			t.unusual = append(t.unusual, nil)
		}
		for other := unicode.SimpleFold(c); other != c; other = unicode.SimpleFold(other) {
			if encoded := utf8.AppendRune(nil, other); len(encoded) == utf8.RuneLen(c) {
				for i, b := range encoded {
					mask[at+i] &^= b ^ t.text[at+i]
				}
			} else if !seen[other] {
				seen[other], t.unusual = true, append(t.unusual, encoded)
			}
		}
	}
}

// in reports whether data contains the text.
func (t *substring) in(data []byte) bool {
	for _, c := range t.unusual {
		if bytes.Contains(data, c) {
			return t.contains(data)
		}
	}
	n, compared := len(t.text), 0
	for at := 0; at+n <= len(data); at++ {
		if at += t.skip(data[at:]); at+n > len(data) {
			break
		}
		if t.equal(data[at:at+n], t.text) {
			return true
		}
		if compared += n; compared > 8*len(data) { // the time must not grow with the product of the lengths
			return t.contains(data)
		}
	}
	return false
}

// skip returns the first position at which both probes pass, or else one at which the text no longer fits.
func (t *substring) skip(data []byte) int {
	second := data[t.last.at:]
	first := data[t.first.at:][:len(second)]
	f, l, at := t.first, t.last, 0
	// passed sets the high bit of the lowest byte for which both probes pass. The bits above it can be wrong.
	passed := func(a, b []byte) uint64 {
		differ := (binary.LittleEndian.Uint64(a)&f.mask ^ f.want) | (binary.LittleEndian.Uint64(b)&l.mask ^ l.want)
		return (differ - lowBits) &^ differ
	}
	for ; at+32 <= len(second); at += 32 {
		a, b := (*[32]byte)(first[at:]), (*[32]byte)(second[at:])
		if (passed(a[:], b[:])|passed(a[8:], b[8:])|passed(a[16:], b[16:])|passed(a[24:], b[24:]))&highBits != 0 {
			break
		}
	}
	for ; at+8 <= len(second); at += 8 {
		if found := passed(first[at:], second[at:]) & highBits; found != 0 {
			return at + bits.TrailingZeros64(found)/8
		}
	}
	for at < len(second) && (first[at]&byte(f.mask) != byte(f.want) || second[at]&byte(l.mask) != byte(l.want)) {
		at++
	}
	return at
}
