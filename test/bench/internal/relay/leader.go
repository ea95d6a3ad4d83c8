package relay

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// leaderBuffers limits the rounds that wait for the leader's disk. When all are in use, the leader stops reading.
const leaderBuffers = 8

// round is the Produce requests that arrived together.
type round struct {
	blocks   []byte
	position int64
	// end is the number of bytes in the requests of this round and all earlier ones.
	end       uint64
	client    net.Conn
	responses []byte
}

// leader replicates Produce requests.
type leader struct {
	file      *ring
	index     *index
	followers []net.Conn
	free      chan []byte
	unwritten chan round

	// producing is held by the one connection that produces. It guards received and file.next.
	producing sync.Mutex
	received  uint64

	mu sync.Mutex
	// stored has the bytes that each process has synced, starting with the leader.
	stored     [3]uint64
	unanswered []round
}

func newLeader(as role, file *ring) (*leader, error) {
	l := &leader{file: file, index: newIndex(file, as.Ranges), free: make(chan []byte, leaderBuffers),
		unwritten: make(chan round, leaderBuffers)}
	for range leaderBuffers {
		buf, err := newBuffer()
		if err != nil {
			return nil, err
		}
		l.free <- buf
	}
	for i, addr := range as.Followers {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return nil, err
		}
		l.followers = append(l.followers, conn)
		go func() { exit(l.readAnswers(i+1, conn)) }()
	}
	go func() { exit(l.writeRounds()) }()
	return l, nil
}

// produce serves a connection that sends only Produce requests, as those of franz-go do. first has been read already.
func (l *leader) produce(client net.Conn, first []byte) error {
	l.producing.Lock()
	defer l.producing.Unlock()
	for in := io.MultiReader(bytes.NewReader(first), client); ; {
		buf := <-l.free
		frames, err := readFrames(in, buf)
		if err == nil {
			err = l.replicate(client, frames)
		}
		if err != nil {
			l.free <- buf
			return err
		}
	}
}

// replicate starts a round. Unless it fails, writeRounds frees the buffer.
func (l *leader) replicate(client net.Conn, frames []byte) error {
	r := round{blocks: padded(frames), end: l.received + uint64(len(frames)), client: client}
	r.position = l.file.reserve(len(r.blocks))
	for frame := range eachFrame(frames) {
		req, correlation, err := decode(frame)
		if err != nil {
			return err
		}
		produce, ok := req.(*kmsg.ProduceRequest)
		if !ok {
			return fmt.Errorf("got %T on a connection that produces", req)
		}
		r.responses = appendResponse(r.responses, correlation, l.index.add(produce, r))
	}
	l.received = r.end
	l.mu.Lock()
	l.unanswered = append(l.unanswered, r)
	l.mu.Unlock()
	l.unwritten <- r // only this goroutine reuses buffers, so it may go on reading this one
	for _, follower := range l.followers {
		if _, err := follower.Write(frames); err != nil {
			exit(err)
		}
	}
	return nil
}

// writeRounds syncs the waiting rounds together, as far as they are adjacent in the file.
func (l *leader) writeRounds() error {
	var waiting []round
	var parts [][]byte
	for {
		for len(waiting) == 0 || len(l.unwritten) > 0 {
			waiting = append(waiting, <-l.unwritten)
		}
		parts = parts[:0]
		next := waiting[0].position % l.file.size
		for _, r := range waiting {
			if r.position%l.file.size != next {
				break
			}
			parts, next = append(parts, r.blocks), next+int64(len(r.blocks))
		}
		if err := l.file.write(waiting[0].position, parts...); err != nil {
			return err
		}
		l.advance(0, waiting[len(parts)-1].end)
		for _, blocks := range parts {
			l.free <- blocks[:bufferBytes]
		}
		waiting = slices.Delete(waiting, 0, len(parts))
	}
}

func (l *leader) readAnswers(process int, follower net.Conn) error {
	for answer := make([]byte, 8); ; {
		if _, err := io.ReadFull(follower, answer); err != nil {
			return err
		}
		l.advance(process, binary.BigEndian.Uint64(answer))
	}
}

// advance notes a sync, and answers the rounds that a majority now has. A goroutine for that would cost a wake-up.
func (l *leader) advance(process int, stored uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stored[process] = stored
	sorted := l.stored
	slices.Sort(sorted[:])
	for len(l.unanswered) > 0 && l.unanswered[0].end <= sorted[1] {
		_, _ = l.unanswered[0].client.Write(l.unanswered[0].responses) // the next read reports a broken connection
		l.unanswered = slices.Delete(l.unanswered, 0, 1)
	}
	l.index.publish(min(sorted[1], l.stored[0]))
}
