package survey

import (
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Producers has the client of each transactional id, by the id as JSON shows it.
type Producers map[string]*adminapi.TransactionClient

// Add keeps the client unless a more likely one is known.
func (all Producers) Add(p adminapi.LocalProducer) {
	if id := plain.Valid(p.ID); p.Replaces(all[id]) {
		all[id] = &p.TransactionClient
	}
}

// Producers combines what the nodes know about transactional producers.
func (sv *Survey) Producers() Producers {
	all := Producers{}
	for _, local := range sv.Locals {
		for _, p := range local.Producers {
			all.Add(p)
		}
	}
	return all
}

// TransactionAge returns for how long a transaction has been open.
func TransactionAge(open *fsm.OpenTransaction, now time.Time) time.Duration {
	return max(0, now.Sub(time.UnixMilli(open.At)))
}

// Describe returns the summary of a transactional id.
func (all Producers) Describe(state *fsm.State, t *fsm.Transaction, now time.Time) adminapi.Transaction {
	out := adminapi.Transaction{ID: t.ID, State: t.KafkaState(), Forced: t.Last.Forced, ProducerID: t.Producer.ID,
		ProducerEpoch: t.Producer.Epoch, Number: t.Number, TimeoutMS: int64(t.TimeoutMS),
		Coordinator: string(state.Coordinator(fsm.TransactionSlot(t.ID)).Holder), LastUsed: time.UnixMilli(t.UsedAt).UTC(),
		Client: all[plain.Valid(t.ID)]}
	if t.Open != nil {
		out.Started, out.AgeMS = time.UnixMilli(t.Open.At).UTC(), TransactionAge(t.Open, now).Milliseconds()
		out.Ranges = len(t.Open.Ranges)
	}
	return out
}

// Detail adds the ranges and offsets to Describe.
func (all Producers) Detail(state *fsm.State, t *fsm.Transaction, now time.Time) *adminapi.TransactionDetail {
	out := &adminapi.TransactionDetail{Transaction: all.Describe(state, t, now), RangeList: []string{},
		Offsets: []adminapi.PendingOffset{}}
	if t.Open == nil {
		return out
	}
	for _, r := range t.Open.Ranges {
		out.RangeList = append(out.RangeList, state.RangeName(r))
	}
	for o := range state.PendingOffsetsOf(t.ID) {
		if topic, ok := state.Topic(o.Range.Topic); ok { // a hidden one waits for these offsets
			out.Offsets = append(out.Offsets,
				adminapi.PendingOffset{Group: o.Group, Topic: topic.Name, Range: o.Range.Index, Offset: int64(o.Offset)})
		}
	}
	return out
}
