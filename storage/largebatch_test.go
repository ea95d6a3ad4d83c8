package storage

import (
	"bytes"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Release 0.2 takes a batch of more than 16 MiB for damage.
func TestAppendLead_ALargeBatchWaitsForItsLevel(t *testing.T) {
	s, l := newLogOn(t, vfs.NewCrashFS(1), func(o *Options) { o.MaxBatchBytes = 0 })
	large := plainBatch(1, 16<<20, 1)
	_, _, err := l.AppendLead(1, large)
	if wantErr(t, err, vtop.ErrBatchTooLarge); !strings.Contains(err.Error(), "vtopctl upgrade finalize") {
		t.Errorf("the error does not name the next step: %v", err)
	}
	ok(t, s.SetLevel(feature.LargeBatches.Level()))
	mustLead(t, l, 1, large)
	mustFlush(t, l)
	if !bytes.Equal(mustRead(t, l, 0, 1), large) {
		t.Error("the batch that was read differs")
	}
}
