package restore

import (
	"math"
	"slices"
	"testing"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage/producers"
)

// logOf returns the end of a range with some batches of producer 1.
func logOf(batches ...batch.Batch) rangeEnd {
	end := rangeEnd{table: producers.New(anyProducers)}
	for _, b := range batches {
		end.table.Add(b)
	}
	return end
}

func (e rangeEnd) withDue(number uint64, epoch int16) rangeEnd {
	e.due = append(e.due, fsm.DueMarker{ProducerID: 1, Number: number, Epoch: epoch})
	return e
}

func written(epoch int16, transactional bool) batch.Batch {
	b := batch.Build(batch.Spec{Producer: &batch.Producer{ID: 1, Epoch: epoch}, Records: []batch.Record{{}}})
	b.SetTransactional(transactional)
	return b
}

func marker(number int32, epoch int16) batch.Batch {
	return batch.Marker{ProducerID: 1, ProducerEpoch: epoch, Number: number}.Batch(0)
}

func TestIsAhead(t *testing.T) {
	idle := fsm.Transaction{Producer: fsm.Producer{ID: 1, Epoch: 3}, Number: 5}
	open, wrapped := idle, idle
	open.Open, wrapped.Number = new(fsm.OpenTransaction), math.MaxInt32+3
	for name, row := range map[string]struct {
		end   rangeEnd
		owner fsm.Transaction
		want  bool
	}{
		"the id's last marker":                  {logOf(written(2, true), marker(5, 3)), idle, false},
		"its next marker":                       {logOf(marker(6, 3)), idle, true},
		"the marker before its open one":        {logOf(marker(4, 3), written(3, true)), open, false},
		"the marker of its open transaction":    {logOf(marker(5, 3)), open, true},
		"a marker from before the numbers wrap": {logOf(marker(math.MaxInt32, 3)), wrapped, false},
		"a marker with a higher epoch":          {logOf(written(3, true), marker(2, 4)), idle, true},
		"batches with a higher epoch":           {logOf(written(4, true), marker(2, 4)), idle, false},
		"an open span with a higher epoch":      {logOf(written(4, true)), idle, false},
		"an idempotent producer":                {logOf(written(9, false)), idle, false},
		"its last marker is due":                {logOf(written(2, true)).withDue(5, 3), idle, false},
		"a later marker is due":                 {logOf().withDue(6, 3), idle, true},
		"a marker with a higher epoch is due":   {logOf(written(4, true)).withDue(2, 4), idle, true},
	} {
		got := slices.ContainsFunc(row.end.transactional(), func(p producers.Info) bool { return isAhead(p, &row.owner) })
		if got != row.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestRangeEnd_HasUndecided(t *testing.T) {
	for name, row := range map[string]struct {
		end  rangeEnd
		want bool
	}{
		"an ended span":                   {logOf(written(0, true), marker(1, 0)), false},
		"an open span":                    {logOf(written(0, true)), true},
		"its marker is due":               {logOf(written(0, true)).withDue(1, 0), false},
		"only the previous marker is due": {logOf(marker(1, 0), written(0, true)).withDue(1, 0), true},
	} {
		if got := row.end.hasUndecided(); got != row.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
