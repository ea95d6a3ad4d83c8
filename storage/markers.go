package storage

import (
	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/storage/producers"
)

// maxAborts is the number of aborted spans at which a leader closes a segment. With that many, the producer state
// still fits the 4 MiB of a message to a follower (I13).
const maxAborts = 30_000

// Admit decides whether a transactional batch may be appended, after it has written the markers that must precede the
// batch. It runs under the lease and the append lock, so it must not wait or call the Log.
//
// It must load the state of the transactions itself. Markers are written under the same lock, after their decision is
// published, so a late batch is either in front of its marker or refused.
type Admit func(Markers) error

// AppendTransactional is like AppendLead for a transactional batch that has passed batch.CheckUncompacted. It also
// returns the errors of admit. Markers may have been appended even if the batch was not.
func (l *Log) AppendTransactional(e vtop.Epoch, b batch.Batch,
	admit Admit) (base vtop.Offset, dup *producers.Duplicate, err error) {
	return l.AppendInOrder(e, b, admit, true)
}

// Mark lets write append markers as the leader of epoch e, and returns the log end after them. The rules of Admit apply
// to write.
//
// Errors: vtop.ErrFenced, ErrNotReady (an exclusive operation is running), ErrStorage, ErrReplicaLost.
func (l *Log) Mark(e vtop.Epoch, write func(Markers)) (end vtop.Offset, err error) {
	err = l.underLease(e, vtop.FenceLead, func() error {
		if err := l.leadableLocked(e); err != nil {
			return err
		}
		write(Markers{l, e})
		end = l.end
		return nil
	})
	return end, err
}

// Markers appends markers to a log whose append lock is held. It is valid only during the call that receives it.
type Markers struct {
	log   *Log
	epoch vtop.Epoch
}

// Write appends a marker with a time in Unix milliseconds, unless the log has it or a later one of its producer. It
// reports whether it did.
//
// A marker is exempt from the disk's reserve and the limits of the write buffer, because readers wait for it. The
// metadata limits the number of markers that can be due.
func (w Markers) Write(m batch.Marker, ms int64) bool {
	if w.log.producers.HasMarker(m) {
		return false
	}
	w.put(m, ms)
	return true
}

// Abort ends an open span that no decision covers. Its marker repeats the producer's last number, so that it does not
// count as the marker of any later transaction.
func (w Markers) Abort(span producers.Info, ms int64) {
	w.put(batch.Marker{ProducerID: span.ID, ProducerEpoch: span.Epoch, Number: span.MarkerNumber}, ms)
}

func (w Markers) put(m batch.Marker, ms int64) {
	w.log.buffer.force(batch.MarkerSize)
	w.log.assignLocked(w.epoch, m.Batch(ms))
}

// OpenSpans lists the producers that have an open span, oldest span first.
func (w Markers) OpenSpans() []producers.Info { return w.log.producers.OpenSpans() }

// HasBatch reports whether the log remembers a batch of this producer and epoch.
func (w Markers) HasBatch(id int64, epoch int16) bool { return w.log.producers.HasBatch(id, epoch) }
