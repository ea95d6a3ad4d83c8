package queues

import (
	"errors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/share"
)

// envelope fills a Bundle with the letters for the first records of due, in their order.
type envelope struct {
	*letterBundle
	queue *queue
	// source is the name of the records' topic. due has one run for each record.
	source string
	due    []share.Run
	full   bool
}

var errNothingRead = errors.New("the range cannot be read there right now")

// wants reports whether the next letter is for an offset below end.
func (e *envelope) wants(end vtop.Offset) bool {
	return !e.full && e.Len() < len(e.due) && e.due[e.Len()].First < end
}

func (e *envelope) add(of *batch.Record, noCopy string) {
	r := e.due[e.Len()]
	e.full = !e.Add(Letter{Topic: e.source, Range: e.queue.r.Index, Offset: r.First, Group: e.queue.group,
		Deliveries: r.Deliveries, Message: LetterMessage(r.Letter), TopicID: e.queue.r.Topic.String(), NoCopy: noCopy}, of)
}

// skipTo adds the letters for the offsets below end, without copies.
func (e *envelope) skipTo(end vtop.Offset, why string) {
	for e.wants(end) {
		e.add(nil, why)
	}
}

// copyRecords adds letters with copies. As for a fetch, only a batch that was read proves that a record is gone.
func (e *envelope) copyRecords() error {
	const compacted = "compaction has removed the record"
	var decoder batch.Decoder
	var buf []byte
	for e.wants(e.due[len(e.due)-1].End) {
		had := e.Len()
		got, err := e.queue.service.cfg.Ranges.Fetch(e.queue.r, vtop.FetchSpec{Offset: e.due[had].First, MaxBytes: firstRead,
			AtLeastOne: true, ClientEpoch: e.queue.epoch, LastFetchedEpoch: -1, Wait: true}, buf[:0])
		if buf = got.Dst; err != nil {
			return err
		}
		for b := range batch.All(buf) { // Fetch has verified them
			if !e.wants(b.LastOffset() + 1) {
				continue
			}
			if err := decoder.Each(b, func(r batch.Record) error {
				if e.skipTo(r.Offset, compacted); e.wants(r.Offset + 1) {
					e.add(&r, "")
				}
				return nil
			}); err != nil { // that may be why no member could process it
				e.skipTo(b.LastOffset()+1, "the record cannot be decoded")
			}
			e.skipTo(b.LastOffset()+1, compacted)
		}
		if e.Len() == had && !e.full {
			return errNothingRead
		}
	}
	return nil
}
