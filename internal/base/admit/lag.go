package admit

import (
	"cmp"
	"slices"
	"time"
)

const (
	// maxLag is how much work another node may lack, as the time in which this node has applied it. That is more than the
	// time between two heartbeats. A node whose disk is only slow lacks little by this measure, unless the load is high.
	maxLag = 300 * time.Millisecond
	// maxHold limits how much later the window opens.
	maxHold = 500 * time.Millisecond
	// The marks cover maxMarks times markEvery of work, which is more than it takes to reach maxHold.
	maxMarks, markEvery = 256, 10 * time.Millisecond
)

// Progress is how far this node's state machine is.
type Progress struct {
	Applied uint64
	// Busy is the time that it has spent on applying entries since its start. Leases, epochs and floors do not count:
	// holding clients back would not make them fewer.
	Busy time.Duration
}

// marks has earlier values of Progress, the oldest first.
type marks []Progress

func (m *marks) add(p Progress) {
	if n := len(*m); n == 0 || p.Busy-(*m)[n-1].Busy >= markEvery {
		*m = append((*m)[max(0, n+1-maxMarks):], p)
	}
}

// hold returns how much later the window must open for a node that has applied only up to an index.
func (m marks) hold(applied uint64, now Progress) time.Duration {
	at, _ := slices.BinarySearchFunc(m, applied, func(p Progress, index uint64) int {
		return cmp.Compare(p.Applied, index)
	})
	if at == len(m) {
		return 0
	}
	return min(max(now.Busy-m[at].Busy-maxLag, 0)/2, maxHold)
}
