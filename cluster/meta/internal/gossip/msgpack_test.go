package gossip

import (
	"bytes"
	"testing"
)

// The library encodes numbers and strings of every size. readStruct must take exactly those bytes, and need them all.
func TestReadStruct_AgreesWithTheLibrary(t *testing.T) {
	for n := range 600 {
		want := pack(struct {
			Unsigned           uint64
			Positive, Negative int64
			Flag               bool
			Text               string
			Bytes, None        []byte
		}{1 << (n % 64), 1 << (n % 63), -1 << (n % 64), n%2 == 0, string(make([]byte, n)), make([]byte, n), nil})
		r := bytes.NewReader(append(want, 0))
		if got, err := readStruct(r); err != nil || !bytes.Equal(got, want) || r.Len() != 1 {
			t.Fatalf("size %d: read %x with error %v and left %d bytes, want %x and 1", n, got, err, r.Len(), want)
		}
		if _, err := readStruct(bytes.NewReader(want[:len(want)-1])); err == nil {
			t.Fatalf("size %d: a struct without its last byte was accepted", n)
		}
	}
}
