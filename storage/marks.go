package storage

import (
	"fmt"
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/journal"
)

// writeMarks writes each log's durable end and sealed end to the journal, if they have changed. The values are
// collected under the journal's lock. A truncation lowers the durable end first and the journal's mark second, so a
// stale, higher mark can never overwrite the lowered one.
func (s *Store) writeMarks(logs []*Log) error {
	return s.journal.WriteCollected(func() (entries []journal.Entry) {
		for _, l := range logs {
			l.mu.Lock()
			epochs := l.epochsBelowLocked(l.durable)
			changed := l.durable != l.marked || epochs != l.markedEpochs && !l.unrecovered
			if changed && l.replicaID != 0 && l.state != StateLost {
				l.marked, l.markedEpochs = l.durable, epochs
				entries = append(entries, l.key().Mark(l.durable), l.key().Epochs(epochs))
			}
			if l.sealedEnd != l.markedSealed && l.replicaID != 0 && l.state != StateLost {
				l.markedSealed = l.sealedEnd
				entries = append(entries, l.key().Sealed(l.sealedEnd))
			}
			l.mu.Unlock()
		}
		return entries
	})
}

// epochsBelowLocked returns the checksum that is written with a durable mark. It protects the epochs of the unsealed
// records, which neither a batch's CRC nor a manifest covers.
func (l *Log) epochsBelowLocked(mark vtop.Offset) journal.Epochs {
	records := min(max(mark-l.segs.unsealed().base(), 0), math.MaxUint32)
	return journal.Epochs{Records: uint32(records), Sum: l.runs.checksum(mark-records, mark)}
}

// checkEpochs compares the recovered epochs with the mark's checksum. A damaged epoch would make acknowledged records
// look divergent, so the replica would truncate them and still vote (I10).
func (r *recovery) checkEpochs(known journal.State) {
	from := known.Mark - vtop.Offset(known.Epochs.Records)
	if from < r.segs.unsealed().base() {
		return // segments were sealed, replaced or deleted after the mark was written
	}
	if sum := r.runs.checksum(from, known.Mark); sum != known.Epochs.Sum {
		r.lost = fmt.Sprintf("the epochs of records %d to %d have CRC32C %08x, want %08x", from, known.Mark-1, sum,
			known.Epochs.Sum)
	}
}
