package kafka

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/sweeptest"
)

// patientConn sends one request and stays open until the response arrives or the server closes it.
type patientConn struct {
	nullConn
	once *sync.Once
	done chan struct{}
	got  *atomic.Int64 // response bytes received so far
	want *atomic.Int64 // total response bytes, once known
}

func newPatientConn(sent []byte) patientConn {
	return patientConn{nullConn{bytes.NewReader(sent)}, new(sync.Once), make(chan struct{}), new(atomic.Int64),
		new(atomic.Int64)}
}

func (c patientConn) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	if err != nil {
		<-c.done
	}
	return n, err
}

func (c patientConn) Write(b []byte) (int, error) {
	if c.got.Load() == 0 {
		c.want.Store(4 + int64(binary.BigEndian.Uint32(b)))
	}
	if c.got.Add(int64(len(b))) >= c.want.Load() {
		c.Close()
	}
	return len(b), nil
}

func (c patientConn) Close() error { c.once.Do(func() { close(c.done) }); return nil }

// manyElements builds a request of the API's newest version, with n uniquely named elements in array number at. It
// returns nil if that array does not exist.
func manyElements(a *api, at, n int) []byte {
	w := &shaper{flexible: a.newRequest(a.max).IsFlexible(), version: a.max, lieAt: -1, manyAt: at, many: n}
	w.fields(a.shape)
	if !w.reached {
		return nil
	}
	return w.b
}

// This test fills each array of every API's newest version with 20,000 uniquely named elements, or as many as the API
// allows. The server must not allocate more than it reserves for them (I13), and must reject requests above the
// limit.
func TestHostile_ManyElementsOfEveryAPI(t *testing.T) {
	s, elements := hostileServer(t), sweeptest.Size(t, 2000, 20_000)
	for _, a := range advertised(t, s) {
		flexible := a.newRequest(a.max).IsFlexible()
		for at := 0; ; at++ {
			n := min(a.elementLimit()-16, elements) // some are for the other arrays
			body := manyElements(a, at, n)
			if body == nil {
				break
			}
			if len(body) > s.cfg.MaxFrame-1<<10 {
				n = n * (s.cfg.MaxFrame - 1<<10) / len(body)
				body = manyElements(a, at, n)
			}
			if _, err := a.check(a.max, flexible, body); err != nil {
				t.Errorf("%s: %d elements in array %d: %v", a.name, n, at, err)
			}
			if _, err := a.check(a.max, flexible, manyElements(a, at, a.elementLimit()+1)); !errors.Is(err, errTooMany) {
				t.Errorf("%s: %d elements in array %d: the guard says %v", a.name, a.elementLimit()+1, at, err)
			}
			sent := withHeader(a, a.max, body)
			got := allocates(s, sent)
			most := uint64(1<<20 + 16*len(sent) + 2*elementCost*n)
			if a.key == kmsg.Fetch {
				// Fetch does not use the work budget. It makes two passes here, and its responses have their own
				// budget.
				most = uint64(1<<20 + 64*len(sent))
			}
			if got > most {
				t.Errorf("%s v%d: %d elements in array %d, %d bytes, made it allocate %d, want at most %d", a.name, a.max, n, at,
					len(sent), got, most)
			}
		}
	}
	if used := s.work.used.Load(); used != 0 {
		t.Errorf("%d bytes of the work budget leaked", used)
	}
}

// Maximum-size requests on many connections must not all run at the same time, but each must get its response.
func TestHostile_LargeRequestsTakeTurns(t *testing.T) {
	s := hostileServer(t)
	a := s.api(kmsg.DescribeGroups)
	n := maxElements
	if raceEnabled {
		n /= 10
		s.work = newBudget(int64(n) * elementCost)
	}
	sent := withHeader(a, a.max, manyElements(a, 0, n))
	var answered atomic.Int64
	var all sync.WaitGroup
	for range 16 {
		all.Go(func() {
			nc := newPatientConn(sent)
			s.firstPortConn(nc, "hostile").serve()
			answered.Add(nc.got.Load())
		})
	}
	done := make(chan struct{})
	go func() { defer close(done); all.Wait() }()
	const limit = 384 << 20
	most := uint64(0)
	for running := true; running; {
		select {
		case <-done:
			running = false
		case <-time.After(time.Millisecond):
		}
		sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
		metrics.Read(sample)
		most = max(most, sample[0].Value.Uint64())
	}
	t.Logf("at most %d MiB on the heap", most>>20)
	if most > limit {
		t.Errorf("%d MiB on the heap, want at most %d", most>>20, limit>>20)
	}
	if got := answered.Load(); got < 16*int64(n) {
		t.Errorf("%d bytes of answers", got)
	}
}

// A client that reads a large response slowly holds its share of the work budget until it is done (I13).
func TestHostile_BudgetIsHeldUntilResponseIsWritten(t *testing.T) {
	s := hostileServer(t)
	a := s.api(kmsg.DescribeGroups)
	client, server := net.Pipe()
	served := make(chan struct{})
	go func() { defer close(served); s.firstPortConn(server, "hostile").serve() }()
	mustSucceed(t, errOf(client.Write(withHeader(a, a.max, manyElements(a, 0, 1000)))))
	answer := make([]byte, 4)
	if _, err := io.ReadFull(client, answer); err != nil { // the pipe is unbuffered, so the server is still writing
		t.Fatal(err)
	}
	if s.work.used.Load() == 0 {
		t.Error("no memory is reserved for a response that is still being written")
	}
	mustSucceed(t, errOf(io.CopyN(io.Discard, client, int64(binary.BigEndian.Uint32(answer)))))
	client.Close()
	if <-served; s.work.used.Load() != 0 {
		t.Errorf("%d bytes of the work budget leaked", s.work.used.Load())
	}
}
