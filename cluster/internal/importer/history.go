package importer

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/service/imports"
)

const (
	// emptyBatches is how many batches without records the search for a log's last record passes.
	emptyBatches = 1000
	// comparisonsAtOnce hides the round trips to a distant source.
	comparisonsAtOnce = 8
)

// checkHistory compares the copy's last record with the source's at that offset, and stops the step if they differ.
// Nothing else reveals a topic without an id that was created again. Nor does an epoch reveal every loss: old sources
// ignore it, and a broker on ZooKeeper can keep its epoch through a power cut.
func (f *fetcher) checkHistory(ctx context.Context, s *step) error {
	if s.cursor.log.Committed() < s.at.Offset {
		return failedHere("compare the last records with the source", errNoMajority)
	}
	last, found, err := lastRecord(s.cursor.log, s.at.Offset)
	if err != nil || !found {
		return err
	}
	run, _, err := readAt(ctx, f.client, s.at.SourcePartition, last.Offset, 1)
	if errors.Is(err, errNoRecords) || errors.Is(err, vtop.ErrCorruptBatch) { // it proves nothing, and is copied already
		return nil
	} else if err != nil {
		return err
	}
	same := run.Compacted || len(run.Batches) == 0 // compaction or retention can have removed it
	err = run.Each(func(r batch.Record) {
		if r.Offset == last.Offset {
			same = r.Timestamp == last.Timestamp && bytes.Equal(r.Key, last.Key) && bytes.Equal(r.Value, last.Value)
		}
	})
	if err == nil && !same {
		s.stop(fmt.Sprintf("the source has another record at offset %d than was copied: the topic was created again, or "+
			"has lost records, as after an unclean leader election", last.Offset))
	}
	return err
}

// lastRecord returns the last one below end, without its headers.
func lastRecord(log Log, end vtop.Offset) (last batch.Record, found bool, err error) {
	for i := 0; i < emptyBatches && end > log.Start() && !found && err == nil; i++ {
		var run imports.Run
		if run, err = readLog(log, end-1, 1); err != nil || len(run.Batches) == 0 {
			break
		}
		err = run.Each(func(r batch.Record) {
			last, found = batch.Record{Offset: r.Offset, Timestamp: r.Timestamp, Key: bytes.Clone(r.Key),
				Value: bytes.Clone(r.Value)}, true
		})
		end = run.Batches[0].BaseOffset()
	}
	return last, found, err
}
