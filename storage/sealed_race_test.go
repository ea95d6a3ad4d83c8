package storage

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// sealAndReclaim seals and then deletes all closed segments, like a leader with a very short retention.
func sealAndReclaim(l *Log) error {
	for _, seg := range l.Closed() {
		root, _, err := l.Root(seg.Base)
		if err == nil {
			err = l.Seal(seg.Base, root)
		}
		if err != nil {
			return err
		}
		if err := l.SetLogStart(seg.End); err != nil {
			return err
		}
	}
	return nil
}

// While segments are being sealed and deleted, Sealed always returns a contiguous list that begins at the offset of
// its producer state.
func TestSealed_AgainstRetention(t *testing.T) {
	_, l := newLogOn(t, vfs.NewCrashFS(1))
	mustLead(t, l, 1, plainBatch(1, 100, 1))
	ctx, cancel := context.WithCancelCause(bg)
	var wait sync.WaitGroup
	wait.Go(func() {
		for i := uint64(0); ctx.Err() == nil; i++ {
			_, _, err := l.AppendLead(1, plainBatch(1, 200, i))
			if errors.Is(err, vtop.ErrOverloaded) {
				err = l.Flush(ctx)
			}
			if i%40 == 0 {
				_, closed := l.CloseTail(1)
				err = errors.Join(err, closed, l.Flush(bg), sealAndReclaim(l))
			}
			if err != nil && ctx.Err() == nil {
				cancel(err)
			}
		}
	})
	for l.Start() < 2000 && ctx.Err() == nil {
		segs, base, _, err := l.Sealed()
		if err != nil {
			cancel(err)
		}
		for _, seg := range segs {
			if seg.Base != base {
				cancel(fmt.Errorf("a segment begins at %d, want %d", seg.Base, base))
			}
			base = seg.End
		}
	}
	done := errors.New("done")
	cancel(done)
	wait.Wait()
	wantErr(t, context.Cause(ctx), done)
	checkLog(t, l)
}
