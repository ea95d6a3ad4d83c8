package workers

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// tap is a member's connection. It decodes the acknowledgements and their answers, because franz-go's callback does not
// say how many records an answer covers, and FlushAcks would change the requests that the member sends.
type tap struct {
	net.Conn
	group  *Group
	member *member
	// frame is the latest response, and unread its part that the client has not read yet.
	frame, unread []byte

	mu sync.Mutex
	// waiting has the requests with acceptances, by their correlation id.
	waiting map[int32]request
}

type request struct {
	sent     time.Time
	response kmsg.Response
	// accepts has the number of accepted records for each range.
	accepts map[int32]int64
}

func (g *Group) dialer(m *member) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: 10 * time.Second}).DialContext(ctx, network, host)
		if err != nil {
			return nil, err
		}
		return &tap{Conn: conn, group: g, member: m, waiting: map[int32]request{}}, nil
	}
}

// Write gets one complete request from franz-go.
func (t *tap) Write(frame []byte) (int, error) {
	r := kbin.Reader{Src: frame[4:]}
	key, version, id := kmsg.Key(r.Int16()), r.Int16(), r.Int32()
	if key != kmsg.ShareFetch && key != kmsg.ShareAcknowledge {
		return t.Conn.Write(frame)
	}
	r.NullableString() // the client id
	kmsg.SkipTags(&r)
	req := key.Request()
	req.SetVersion(version)
	if err := req.ReadFrom(r.Src); err != nil {
		t.group.t.Errorf("decode a %s request: %v", key.Name(), err)
		return 0, err
	}
	if key == kmsg.ShareFetch {
		t.member.assigned.Store(true)
	}
	if accepts := acceptsOf(req); len(accepts) > 0 {
		t.mu.Lock()
		t.waiting[id] = request{time.Now(), req.ResponseKind(), accepts}
		t.mu.Unlock()
	}
	return t.Conn.Write(frame)
}

func acceptsOf(req kmsg.Request) map[int32]int64 {
	accepts := map[int32]int64{}
	add := func(index int32, first, last int64, types []int8) {
		each := (last - first + 1) / int64(len(types)) // a single type stands for all offsets
		for _, kind := range types {
			if kgo.AckStatus(kind) == kgo.AckAccept {
				accepts[index] += each
			}
		}
	}
	switch req := req.(type) {
	case *kmsg.ShareFetchRequest:
		for _, topic := range req.Topics {
			for _, p := range topic.Partitions {
				for _, b := range p.AcknowledgementBatches {
					add(p.Partition, b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
				}
			}
		}
	case *kmsg.ShareAcknowledgeRequest:
		for _, topic := range req.Topics {
			for _, p := range topic.Partitions {
				for _, b := range p.AcknowledgementBatches {
					add(p.Partition, b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
				}
			}
		}
	}
	return accepts
}

func (t *tap) Read(p []byte) (int, error) {
	if len(t.unread) == 0 {
		if err := t.readResponse(); err != nil {
			return 0, err
		}
	}
	n := copy(p, t.unread)
	t.unread = t.unread[n:]
	return n, nil
}

func (t *tap) readResponse() error {
	var prefix [4]byte
	if _, err := io.ReadFull(t.Conn, prefix[:]); err != nil {
		return err
	}
	size := int(binary.BigEndian.Uint32(prefix[:]))
	t.frame = slices.Grow(append(t.frame[:0], prefix[:]...), size)[:4+size]
	if _, err := io.ReadFull(t.Conn, t.frame[4:]); err != nil {
		return err
	}
	t.unread = t.frame
	r := kbin.Reader{Src: t.frame[4:]}
	id := r.Int32()
	t.mu.Lock()
	req, ok := t.waiting[id]
	delete(t.waiting, id)
	t.mu.Unlock()
	if !ok {
		return nil
	}
	kmsg.SkipTags(&r)
	if err := req.response.ReadFrom(r.Src); err != nil {
		return fmt.Errorf("decode the answer to an acknowledgement: %w", err)
	}
	codes := codesOf(req.response)
	for index := range req.accepts {
		code, ok := codes[index]
		if !ok {
			code = -1 // UNKNOWN_SERVER_ERROR
		}
		t.group.answered(req, index, code)
	}
	return nil
}

// codesOf returns the error code of the acknowledgements for each range in a response.
func codesOf(resp kmsg.Response) map[int32]int16 {
	codes := map[int32]int16{}
	switch resp := resp.(type) {
	case *kmsg.ShareFetchResponse:
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				codes[p.Partition] = cmp.Or(resp.ErrorCode, p.AcknowledgeErrorCode)
			}
		}
	case *kmsg.ShareAcknowledgeResponse:
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				codes[p.Partition] = cmp.Or(resp.ErrorCode, p.ErrorCode)
			}
		}
	}
	return codes
}
