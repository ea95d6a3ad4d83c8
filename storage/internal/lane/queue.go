package lane

import (
	"context"

	"golang.org/x/sync/semaphore"
)

const (
	// queueBytes is the size of the writes that may be in progress together.
	queueBytes = 3 << 20
	// leastParallel writes may be in progress whatever their sizes.
	leastParallel = 6
)

// Queue lets the large writes of many files take turns. More of them at a time would not make a busy disk faster, and
// a write that waits here keeps growing, so the same bytes need fewer syncs. It is safe for concurrent use.
type Queue struct {
	// head is held by the write whose turn is next.
	head, room *semaphore.Weighted
}

// NewQueue returns an empty queue.
func NewQueue() *Queue {
	return &Queue{head: semaphore.NewWeighted(1), room: semaphore.NewWeighted(queueBytes)}
}

// Place is a turn in a Queue. The zero value holds nothing.
type Place struct {
	queue *Queue
	bytes int64
}

// Enter waits for a turn, but at most for maxDelay (I13). It asks for the size of the write when its turn is next.
func (q *Queue) Enter(size func() int64) Place {
	ctx, cancel := context.WithTimeout(context.Background(), maxDelay)
	defer cancel()
	if q.head.Acquire(ctx, 1) != nil {
		return Place{}
	}
	defer q.head.Release(1)
	bytes := min(size(), queueBytes/leastParallel)
	if q.room.Acquire(ctx, bytes) != nil {
		return Place{}
	}
	return Place{q, bytes}
}

// Leave ends the turn. Call it exactly once.
func (p Place) Leave() {
	if p.queue != nil {
		p.queue.room.Release(p.bytes)
	}
}
