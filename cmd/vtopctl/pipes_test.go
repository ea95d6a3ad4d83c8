package main

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/records"
)

func newPipe(t *testing.T) (r, w *os.File) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close(); w.Close() })
	return r, w
}

// On Linux, "echo 1 | vtopctl topic produce t --key k --tombstone" writes the value. On macOS, it must not delete k.
func TestProduce_DoesNotGuessATombstoneWithoutProc(t *testing.T) {
	defer func(in *os.File, sees bool) { os.Stdin, seesParents = in, sees }(os.Stdin, seesParents)
	os.Stdin, _ = newPipe(t)
	seesParents = false
	f := produceFlags{in: records.Input{Format: records.Auto, Key: []byte("k"), Tombstones: true}}
	if _, err := f.open(new(cobra.Command)); err == nil || !strings.Contains(err.Error(), "--file -") {
		t.Errorf("got %v, want a refusal that names --file -", err)
	}
	f.files = []string{"-"}
	if _, err := f.open(new(cobra.Command)); err != nil || f.single {
		t.Errorf("with --file -: error %v, one tombstone %t; want neither", err, f.single)
	}
}

func TestReaderLeft_OnlyAfterItHasClosed(t *testing.T) {
	r, w := newPipe(t)
	if _, err := w.WriteString("unread"); err != nil || readerLeft(w) {
		t.Errorf("an open pipe counts as closed (%v)", err)
	}
	if r.Close(); !readerLeft(w) {
		t.Error("a closed pipe counts as open")
	}
}
