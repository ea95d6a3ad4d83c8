package storage

import "github.com/vtop-log/vtop"

// Loan keeps the batches that LendPeer has returned valid. The zero value holds nothing.
type Loan struct {
	pool  *chunkPool
	chunk *chunk
}

// Lent reports whether the batches are in the log's memory, and not in the caller's.
func (l Loan) Lent() bool { return l.chunk != nil }

// Return ends the loan. Call it exactly once.
func (l Loan) Return() {
	if l.Lent() {
		l.pool.release(l.chunk)
	}
}

// LendPeer is like ReadPeer, but does not copy batches that are in the write buffer. The caller must not change them,
// and must not use them after Loan.Return.
func (l *Log) LendPeer(from vtop.Offset, maxBytes int, limit vtop.Offset,
	buf []byte) (batches []byte, next, segBase vtop.Offset, loan Loan, err error) {
	return l.lend(readSpec{from: from, maxBytes: maxBytes, limit: limit, belowStart: true, peer: true}, buf)
}
