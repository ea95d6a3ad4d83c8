//go:build cluster

package bench

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/batch"
)

// The bare relay is the cheapest way that we know for three processes to make large batches durable. Each process reads
// a Produce request into a huge page, checks its CRCs, and writes it from there with direct I/O. The leader also
// forwards it, and answers after the second sync. Nothing is copied, indexed, validated, hashed or readable afterwards.
//
// The relay overwrites one small file, so its file system allocates nothing. A second kind appends, as a log must.

const (
	relayPrefix       = "relay-"
	relayAppendPrefix = relayPrefix + "append-"

	relayBuffer  = 4 << 20
	relayBuffers = 8
	relayBlock   = 4 << 10
)

// relay is one of the three processes.
type relay struct {
	file *os.File
	// wrap is the position at which writes return to the start of the file, or 0.
	wrap int64
	// free has the unused buffers, and filled those that wait for the disk.
	free, filled chan []byte

	mu      sync.Mutex
	changed *sync.Cond
	// ends counts the requests that each process has synced. Only the leader uses it.
	ends [3]uint64
}

func relayProcess(path, followers string) error {
	r, err := newRelay(path)
	if err != nil {
		return err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	fmt.Println(l.Addr())
	failed := make(chan error, 8)
	if followers == "" {
		leader, err := l.Accept()
		if err != nil {
			return err
		}
		go func() { failed <- r.follow(leader) }()
		return r.write(func(end uint64) error { return binary.Write(leader, binary.BigEndian, end) }, failed)
	}
	var conns []net.Conn
	for i, addr := range strings.Split(followers, ",") {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		conns = append(conns, conn)
		go func() { failed <- r.readAcks(i+1, conn) }()
	}
	go func() { failed <- r.lead(l, conns) }()
	return r.write(func(end uint64) error { r.synced(0, end); return nil }, failed)
}

func newRelay(path string) (*relay, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|unix.O_DIRECT, 0o600)
	if errors.Is(err, unix.EINVAL) {
		f, err = os.Create(path)
	}
	if err != nil {
		return nil, err
	}
	memory, err := unix.Mmap(-1, 0, relayBuffers*relayBuffer, unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return nil, err
	}
	_ = unix.Madvise(memory, unix.MADV_HUGEPAGE)
	clear(memory)
	r := &relay{file: f, free: make(chan []byte, relayBuffers), filled: make(chan []byte, relayBuffers)}
	r.changed = sync.NewCond(&r.mu)
	for buf := range slices.Chunk(memory, relayBuffer) {
		r.free <- buf
	}
	if strings.HasPrefix(filepath.Base(path), relayAppendPrefix) {
		return r, nil
	}
	r.wrap = int64(len(memory))
	for _, pos := range []int64{0, r.wrap} {
		if _, err := f.WriteAt(memory, pos); err != nil {
			return nil, err
		}
	}
	return r, f.Sync()
}

// write syncs all requests that are waiting, and reports their count so far. It returns the first error of any part.
func (r *relay) write(report func(end uint64) error, failed <-chan error) error {
	var end uint64
	for pos := int64(0); ; {
		var round [][]byte
		select {
		case err := <-failed:
			return err
		case first := <-r.filled:
			round = append(round, first)
		}
		for len(r.filled) > 0 {
			round = append(round, <-r.filled)
		}
		n, err := unix.Pwritev(int(r.file.Fd()), round, pos)
		if err := errors.Join(err, unix.Fdatasync(int(r.file.Fd()))); err != nil {
			return err
		}
		if pos += int64(n); r.wrap > 0 && pos >= r.wrap {
			pos = 0
		}
		for _, buf := range round {
			r.free <- buf[:relayBuffer]
		}
		end += uint64(len(round))
		if err := report(end); err != nil {
			return err
		}
	}
}

// receive reads a frame, with its length, into a free buffer.
func (r *relay) receive(conn net.Conn) ([]byte, error) {
	var length [4]byte
	if _, err := io.ReadFull(conn, length[:]); err != nil {
		return nil, err
	}
	frame := (<-r.free)[:4+binary.BigEndian.Uint32(length[:])]
	copy(frame, length[:])
	_, err := io.ReadFull(conn, frame[4:])
	return frame, err
}

// store hands a frame to write, padded to complete blocks.
func (r *relay) store(frame []byte) {
	r.filled <- frame[:(len(frame)+relayBlock-1)/relayBlock*relayBlock]
}

// checkProduce verifies the CRCs of a request, and returns the response.
func checkProduce(req *kmsg.ProduceRequest, body []byte) (kmsg.Response, error) {
	if err := req.ReadFrom(body); err != nil {
		return nil, err
	}
	topic := kmsg.ProduceResponseTopic{Topic: bareTopic}
	for _, p := range req.Topics[0].Partitions {
		if err := batch.Batch(p.Records).CheckStored(); err != nil {
			return nil, err
		}
		topic.Partitions = append(topic.Partitions, kmsg.ProduceResponseTopicPartition{Partition: p.Partition})
	}
	return &kmsg.ProduceResponse{Version: req.Version, Topics: []kmsg.ProduceResponseTopic{topic}}, nil
}

func (r *relay) follow(leader net.Conn) error {
	for {
		frame, err := r.receive(leader)
		if err != nil {
			return err
		}
		req, _, body := splitRequest(frame[4:])
		if _, err := checkProduce(req.(*kmsg.ProduceRequest), body); err != nil {
			return err
		}
		r.store(frame)
	}
}

func (r *relay) readAcks(who int, follower net.Conn) error {
	for {
		var end uint64
		if err := binary.Read(follower, binary.BigEndian, &end); err != nil {
			return err
		}
		r.synced(who, end)
	}
}

func (r *relay) synced(who int, end uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ends[who] = end
	r.changed.Broadcast()
}

// waitMajority waits until two processes have synced that many requests.
func (r *relay) waitMajority(requests uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for slices.Sorted(slices.Values(r.ends[:]))[1] < requests {
		r.changed.Wait()
	}
}

// lead serves one client, which produces on one of its connections.
func (r *relay) lead(l net.Listener, followers []net.Conn) error {
	front := &bareKafka{addr: l.Addr().(*net.TCPAddr), ranges: ranges}
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			if err := r.serve(conn, front, followers); !errors.Is(err, io.EOF) && !errors.Is(err, unix.ECONNRESET) {
				fmt.Fprintln(os.Stderr, "bare relay:", err)
			}
		}()
	}
}

func (r *relay) serve(conn net.Conn, front *bareKafka, followers []net.Conn) error {
	type answer struct {
		after uint64
		frame []byte
	}
	answers := make(chan answer, 64)
	defer close(answers)
	go func() {
		for a := range answers {
			r.waitMajority(a.after)
			_, _ = conn.Write(a.frame) // the next read reports a broken connection
		}
	}()
	for requests := uint64(0); ; {
		frame, err := r.receive(conn)
		if err != nil {
			return err
		}
		req, correlation, body := splitRequest(frame[4:])
		resp := req.ResponseKind()
		if produce, ok := req.(*kmsg.ProduceRequest); ok {
			resp, err = checkProduce(produce, body)
			for _, follower := range followers {
				_, failed := follower.Write(frame)
				err = errors.Join(err, failed)
			}
			requests++
			r.store(frame)
		} else {
			err = front.fill(req, body, resp)
			r.free <- frame[:relayBuffer]
		}
		if err != nil {
			return err
		}
		answers <- answer{requests, encodeResponse(nil, correlation, resp)}
	}
}
