package kafka

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// A client may take minutes to read a Fetch response. If other fetches need the memory meanwhile, the server drops the
// records that it has not sent yet, and remembers only where they are in the log. It reads them again, piece by piece,
// whenever the socket has room. The client receives the same bytes either way.

// pieceBytes limits the records of a piece, unless its first batch is larger.
const pieceBytes = 1 << 20

// piece is a part of a response: some encoded fields, followed by batches of one range.
type piece struct {
	fields []byte
	r      vtop.Range
	from   vtop.Offset
	size   int    // of the batches; 0 in the last piece
	sum    uint32 // their checksum, including the offsets and epochs
	sent   int    // bytes of the piece that the socket has accepted
}

// errRecordsGone closes a connection whose response cannot be completed. The client reconnects and fetches again.
var errRecordsGone = errors.New("the records of a partly sent response were deleted, compacted or moved")

// send writes the response, and frees out and its memory.
func (w *fetch) send(out *buffer) error {
	c := w.conn
	deadline := c.writeDeadline(len(out.b))
	sent, err := c.offer(out.b, &w.memory, deadline)
	var rest []piece
	if err == nil && sent < len(out.b) {
		rest = split(out.b, sent, w.reads)
		c.server.metrics.droppedResponses.Inc()
	}
	w.free(out)
	for err == nil {
		if err = c.socket.drain(deadline); err != nil || len(rest) == 0 {
			break
		}
		p := &rest[0]
		if err = w.sendPiece(p, deadline); p.sent == len(p.fields)+p.size {
			rest = rest[1:]
		}
	}
	return err
}

func (w *fetch) free(out *buffer) {
	w.conn.server.pool.put(out)
	w.memory.release()
}

// split describes a response from byte number sent on. The pieces do not alias it.
func split(response []byte, sent int, reads []rangeRead) (pieces []piece) {
	done := sent
	for _, read := range reads {
		from := read.from
		for at, end := read.at, read.at+read.bytes; at < end; {
			size, next := firstBatches(response[at:end])
			if at+size > sent {
				pieces = append(pieces, piece{fields: slices.Clone(response[min(done, at):at]), r: read.r, from: from,
					size: size, sum: crc32.ChecksumIEEE(response[at : at+size]), sent: max(sent-at, 0)})
				done = at + size
			}
			at, from = at+size, next
		}
	}
	return append(pieces, piece{fields: slices.Clone(response[done:])})
}

// firstBatches returns the size of the batches that make one piece, and the offset after them.
func firstBatches(batches []byte) (size int, next vtop.Offset) {
	for size < len(batches) {
		b := batch.Batch(batches[size:])
		if size > 0 && size+b.Size() > pieceBytes {
			break
		}
		size, next = size+b.Size(), b.LastOffset()+1
	}
	return size, next
}

// sendPiece reads a piece again, and writes it until the memory is recalled.
func (w *fetch) sendPiece(p *piece, deadline time.Time) error {
	c, size := w.conn, len(p.fields)+p.size
	if err := w.memory.acquire(c.ctx, int64(size), knownSlow); err != nil {
		return err
	}
	out := c.server.pool.get(size)
	defer w.free(out)
	out.b = append(out.b, p.fields...)
	if err := w.reread(p, out); err != nil {
		return fmt.Errorf("%w: range %s, offset %d: %w", errRecordsGone, p.r, p.from, err)
	}
	n, err := c.offer(out.b[p.sent:], &w.memory, deadline)
	p.sent += n
	return err
}

// reread appends the batches of a piece to out.
func (w *fetch) reread(p *piece, out *buffer) error {
	s, start := w.conn.server, len(out.b)
	v := &view{state: s.node.State(), node: s.node}
	read := func(spec vtop.FetchSpec, dst []byte) (vtop.FetchResult, error) {
		return w.near.reread(w.conn, v, p.r, spec, dst)
	}
	for from := p.from; len(out.b) < start+p.size; {
		had := len(out.b)
		result, err := readPastGaps(w.frame.version, vtop.FetchSpec{Offset: from, MaxBytes: start + p.size - had,
			AtLeastOne: true, ClientEpoch: vtop.AnyEpoch, LastFetchedEpoch: -1, Wait: true}, out.b, read)
		if err != nil {
			return err
		}
		if out.b = result.Dst; len(out.b) == had {
			break
		}
		_, from = firstBatches(out.b[had:])
	}
	if got := out.b[start:]; len(got) != p.size || crc32.ChecksumIEEE(got) != p.sum {
		return fmt.Errorf("read %d bytes that differ from the original %d", len(got), p.size)
	}
	return nil
}
