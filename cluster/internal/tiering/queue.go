package tiering

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/wait"
)

const (
	// rangesInFlight is the number of ranges that one queue works on at a time (I13).
	rangesInFlight = 4
	// turnBytes and turnSegments end the turn of a range, so that all get theirs.
	turnBytes, turnSegments = 1 << 30, 1000
	// maxPause is the longest time between two rounds in which all ranges fail.
	maxPause = 15 * time.Second
)

// offer has the arguments of OfferMove. That of a copy has only the range.
type offer struct {
	fsm.TierSegments
	until vtop.Offset
}

// queue has the last offer of each range, for one kind of work.
type queue struct {
	service *Service
	kind    TroubleKind
	added   wait.Signal

	mu     sync.Mutex
	offers map[vtop.Range]offer
}

func (q *queue) init(s *Service, kind TroubleKind) {
	q.service, q.kind, q.added, q.offers = s, kind, wait.NewSignal(), map[vtop.Range]offer{}
}

func (q *queue) add(o offer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.offers[o.Range] = o
	q.added.Send()
}

func (q *queue) take() []offer {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer clear(q.offers)
	return slices.SortedFunc(maps.Values(q.offers), func(a, b offer) int { return a.Range.Compare(b.Range) })
}

// run gives the offers their turns, in rounds, and notes the outcomes.
func (q *queue) run(ctx context.Context, turn func(context.Context, offer) error) {
	for pause := (wait.Backoff{Min: time.Second, Max: maxPause}); q.added.Wait(ctx); {
		offers := q.take()
		errs := make([]error, len(offers))
		parallel.For(len(offers), rangesInFlight, func(i int) {
			if errs[i] = turn(ctx, offers[i]); ctx.Err() == nil {
				q.service.note(Trouble{Range: offers[i].Range, Kind: q.kind, Err: errs[i]})
			}
		})
		if len(errs) == 0 || slices.Contains(errs, nil) {
			pause.Reset()
		} else {
			_ = pause.Sleep(ctx) // the next wait checks ctx
		}
	}
}
