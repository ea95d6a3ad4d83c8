package staging

import (
	"bytes"
	"testing"

	"github.com/vtop-log/vtop"
)

// A stage file that decodes must encode to the same bytes. The other tests of this package need real logs to copy from,
// so they are in package storage.
func FuzzStageFile(f *testing.F) {
	f.Add(stageMeta{vtop.UUID{1}, vtop.Range{Topic: vtop.UUID{2}, Index: 3}}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, err := decodeStageMeta(data); err == nil && !bytes.Equal(m.encode(), data) {
			t.Fatalf("%+v encodes to different bytes", m)
		}
	})
}
