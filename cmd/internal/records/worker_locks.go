package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/internal/base/share"
)

// How a worker keeps its locks while the sink is slow (KIP-1222).

const (
	// renewEvery limits the time between two renewals of a long lock. The Kafka library would otherwise close the idle
	// connection, and its locks would end with it.
	renewEvery = 5 * time.Second
	// blockedGrace is how long an interrupted worker waits for its sink, before it ends its locks anyway.
	blockedGrace = 2 * time.Second
)

var errSlowReader = fmt.Errorf("the reader of the output is too slow for a group that does not renew locks: raise "+
	"share.record.lock.duration.ms, or set %s=true", share.SettingRenew)

// print writes a record to the sink, and keeps the locks for as long as that takes.
func (w *worker) print(ctx context.Context, r *Record) error {
	written := make(chan error, 1)
	go func() {
		err := w.sink.Write(r)
		if err == nil {
			err = w.sink.Flush()
		}
		written <- err
	}()
	interrupted := ctx.Done()
	var abandoned <-chan time.Time
	for {
		select {
		case err := <-written:
			return err
		case <-time.After(w.untilRenewal()):
			_ = w.keepLocks(ctx) // the acknowledgement of this record fails in the same way
		case <-interrupted:
			interrupted, abandoned = nil, time.After(blockedGrace)
		case <-abandoned: // a write to a full pipe can't be cancelled, and the process may exit during it
			w.finish(ctx)
			return cmp.Or(<-written, ctx.Err())
		}
	}
}

// untilRenewal returns the time until keepLocks has work.
func (w *worker) untilRenewal() time.Duration {
	left := renewEvery
	for _, node := range w.nodes {
		if node.holds() > 0 {
			left = min(left, node.untilRenewal())
		}
	}
	return left
}

func (s *shareSession) untilRenewal() time.Duration {
	return max(min(s.lockTime/3, renewEvery)-time.Since(s.renewedAt), 0)
}

// losesLocks reports whether the held records are no longer safe to write.
func (s *shareSession) losesLocks() bool {
	return s.unrenewed != nil && (!forbidsRenewal(s.unrenewed) || time.Since(s.lockedAt) > s.lockTime/2)
}

// keepLocks renews the locks that are due. It first acknowledges the written records, so that they don't wait for the
// rest of their response. It returns an error that ends the read.
func (w *worker) keepLocks(ctx context.Context) (fatal error) {
	for _, node := range w.nodes {
		if node.holds() == 0 || node.untilRenewal() > 0 {
			continue
		}
		if w.query.Ack != Release {
			fatal = cmp.Or(fatal, w.acknowledge(ctx, node))
		}
		node.renew(ctx)
	}
	return fatal
}

// afterLostLocks sees to the records that a session still holds after a response, if their renewal has failed. Other
// members may have them by now. It returns an error that ends the read.
func (w *worker) afterLostLocks(ctx context.Context, node *shareSession) error {
	switch {
	case !node.losesLocks() || node.holds() == 0:
		return nil
	case forbidsRenewal(node.unrenewed):
		return errSlowReader
	case w.query.Ack == Release:
		return explain(node.unrenewed, "renew the locks of "+w.topic)
	}
	node.release(ctx) // it usually fails, because the range has a new leader, where the deliveries have not counted
	return nil
}

// forbidsRenewal reports whether an error is due to the group's settings. Only its text says so.
func forbidsRenewal(err error) bool {
	return errors.Is(err, kerr.InvalidRecordState) && strings.Contains(err.Error(), share.SettingRenew)
}
