package verify

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

const (
	// askTimeout limits one call.
	askTimeout = 2 * time.Second
	// maxAsks is the number of replicas in one call.
	maxAsks = 4096
	// forgetAfter is how long an Asker remembers a question that is not repeated.
	forgetAfter = 20 * time.Second
	// stateDamaged is replica.StateDamaged.
	stateDamaged = "damaged"
)

// Call calls LogEnds on a node, which may be this one.
type Call func(context.Context, vtop.NodeName, *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error)

// Question is for some voters of one range.
type Question struct {
	Range  *fsm.Range
	Voters []fsm.Replica
	// Files has the voters look for missing and short files first.
	Files bool
	// Read reports whether only the reads are missing for the caller to act. The voters read only while it is true, so
	// that no result grows old while the caller waits for something else. If Read is nil, they read nothing.
	Read func(Answers) bool
	// HasCopy offers the replica that this node has set aside to a voter with damaged segments.
	HasCopy bool
}

// Answer is what one voter has measured (I12).
type Answer struct {
	Node vtop.NodeName
	// End is the offset below which the voter has synced the range's records.
	End vtop.Offset
	// Damaged is true if the voter has holes. DiskFull is true if it has no room to fill them.
	Damaged, DiskFull bool
	// Reading is true until the voter has read all its records, and Verified afterwards if they are intact. Both are
	// false if it was not asked to read, or if its release cannot.
	Reading, Verified bool
}

// Answers are ordered by node. They omit the voters that are silent or unusable.
type Answers []Answer

// WhyWait returns a reason if a voter is still reading or must be repaired first, and otherwise "".
func (as Answers) WhyWait() string {
	if why := as.whyMend(); why != "" {
		return why
	}
	if i := slices.IndexFunc(as, func(a Answer) bool { return a.Reading }); i >= 0 {
		return fmt.Sprintf("the voter on %s is still verifying its records", as[i].Node)
	}
	return ""
}

// whyMend names a voter that must be repaired first. A voter with a full disk need not be, if another one is intact: it
// gets room only when copies go.
func (as Answers) whyMend() string {
	intact := slices.ContainsFunc(as, func(a Answer) bool { return !a.Damaged })
	if i := slices.IndexFunc(as, func(a Answer) bool { return a.Damaged && !(a.DiskFull && intact) }); i >= 0 {
		return fmt.Sprintf("the voter on %s has damaged segments, which must be repaired first", as[i].Node)
	}
	return ""
}

// Asker repeats questions until the voters have read their records. It is safe for concurrent use.
type Asker struct {
	call Call

	mu   sync.Mutex
	open map[vtop.Range]demand
}

// demand is a question for which the voters read. It ends when the replicas or the target change.
type demand struct {
	config      uint64
	target      []vtop.NodeName
	first, last time.Time
}

// NewAsker returns an Asker without open questions.
func NewAsker(call Call) *Asker { return &Asker{call: call, open: map[vtop.Range]demand{}} }

// Ask returns the answers in the order of the questions, which must be about different ranges. It calls each node at
// most twice, and does not wait for long reads: the caller repeats the questions while an answer says Reading.
func (a *Asker) Ask(ctx context.Context, questions []Question) []Answers {
	since := a.recall(questions)
	all := a.gather(ctx, questions, since)
	var fresh []Question
	var places []int
	for i, q := range questions {
		switch {
		case q.Read == nil:
		case !q.Read(all[i]) || all[i].whyMend() != "":
			a.end(q)
		case since[i].IsZero():
			a.begin(q)
			fresh, places = append(fresh, q), append(places, i)
		}
	}
	for i, answers := range a.gather(ctx, fresh, a.recall(fresh)) {
		all[places[i]] = answers
	}
	return all
}

// recall returns for each question when the voters were first asked to read, or the zero time.
func (a *Asker) recall(questions []Question) []time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	now, since := time.Now(), make([]time.Time, len(questions))
	maps.DeleteFunc(a.open, func(_ vtop.Range, d demand) bool { return now.Sub(d.last) > forgetAfter })
	for i, q := range questions {
		d, ok := a.open[q.Range.ID]
		if ok && q.Read != nil && d.config == q.Range.ConfigVersion && slices.Equal(d.target, q.Range.Target) {
			since[i], d.last = d.first, now
			a.open[q.Range.ID] = d
		}
	}
	return since
}

func (a *Asker) begin(q Question) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.open[q.Range.ID] = demand{q.Range.ConfigVersion, q.Range.Target, time.Now(), time.Now()}
}

func (a *Asker) end(q Question) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, q.Range.ID)
}

// gather calls all nodes at the same time.
func (a *Asker) gather(ctx context.Context, questions []Question, since []time.Time) []Answers {
	type ask struct {
		question int
		item     *peerpb.LogEndsItem
	}
	asks := map[vtop.NodeName][]ask{}
	for i, q := range questions {
		for _, rep := range q.Voters {
			item := &peerpb.LogEndsItem{Range: transport.RangeTo(q.Range.ID), ReplicaId: uint64(rep.ID),
				CheckFiles: q.Files, HasCopy: q.HasCopy}
			if !since[i].IsZero() {
				item.CheckRecords, item.WaitedMs = true, time.Since(since[i]).Milliseconds()
			}
			asks[rep.Node] = append(asks[rep.Node], ask{i, item})
		}
	}
	all := make([]Answers, len(questions))
	var mu sync.Mutex
	var calls sync.WaitGroup
	for _, node := range slices.Sorted(maps.Keys(asks)) {
		for some := range slices.Chunk(asks[node], maxAsks) {
			req := &peerpb.LogEndsRequest{}
			for _, each := range some {
				req.Items = append(req.Items, each.item)
			}
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, askTimeout)
				defer cancel()
				resp, _ := a.call(ctx, node, req) // a voter that does not answer does not count
				mu.Lock()
				defer mu.Unlock()
				for i, r := range resp.GetResults() {
					if at := some[i].question; r.GetCode() == peerpb.Code_CODE_UNSPECIFIED {
						all[at] = append(all[at], answerOf(node, questions[at].Range, r))
					}
				}
			})
		}
	}
	calls.Wait()
	for _, answers := range all {
		slices.SortFunc(answers, func(a, b Answer) int { return cmp.Compare(a.Node, b.Node) })
	}
	return all
}

func answerOf(node vtop.NodeName, rg *fsm.Range, r *peerpb.LogEndsResult) Answer {
	return Answer{Node: node, End: rg.ProvenEnd(vtop.Offset(r.GetDurableEnd()), vtop.Epoch(r.GetLastEpoch())),
		Damaged: r.GetState() == stateDamaged, DiskFull: r.GetDiskFull(), Reading: r.GetReading(), Verified: r.GetVerified()}
}

// Voters returns the replicas of a range that can vote.
func Voters(rg *fsm.Range) []fsm.Replica {
	return slices.DeleteFunc(slices.Clone(rg.Replicas), func(rep fsm.Replica) bool { return !rep.CanVote() })
}
