package kafka

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/replica"
)

// pipeTo connects to a server without any buffer in between, so a client that does not read blocks the server's write.
func pipeTo(t *testing.T, s *Server, secure *tls.Config) *rawConn {
	client, server := net.Pipe()
	s.admit(server, s.firstPort())
	t.Cleanup(func() { client.Close() })
	client.SetDeadline(time.Now().Add(hangTimeout))
	nc := client
	if secure != nil {
		nc = tls.Client(client, secure)
	}
	return &rawConn{Conn: nc, r: bufio.NewReader(nc)}
}

// backlog fills three ranges of a new topic with random records, and returns a request for all of them.
func backlog(t *testing.T, c *fakeCluster) (*kmsg.FetchRequest, []vtop.Range) {
	ranges := c.topic("backlog", 3)
	req := fetchRequest(12, "backlog", 0, 0)
	req.MaxBytes, req.Topics[0].Partitions = 50<<20, nil
	for i, sizes := range [][]int{{900 << 10, 100, 700 << 10, 600 << 10, 5}, {10}, {300 << 10, 20 << 10}} {
		for _, size := range sizes {
			value := make([]byte, size)
			rand.Read(value)
			c.nodes[0].Write(replica.Write{Range: ranges[i], Batch: oneBatch(string(value), nil), Acks: 1},
				func(vtop.AppendResult) {})
		}
		p := fetchRequest(12, "backlog", int32(i), 0).Topics[0].Partitions[0]
		p.PartitionMaxBytes = 4 << 20
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, p)
	}
	return req, ranges
}

// withoutTimeouts gives up on no client during a test, and has memory for one fetch.
func withoutTimeouts(cfg *Config) {
	cfg.WriteTimeout, cfg.FrameTimeout, cfg.ResponseBytes = time.Hour, time.Hour, int64(cfg.FetchBytes)
}

// Consumers that poll once and then work leave their responses unread. Others are served meanwhile, and each of the
// consumers later reads the same bytes as a fast one.
func TestFetch_UnreadResponsesHoldNoMemoryThatOthersNeed(t *testing.T) {
	for _, transport := range []string{"plaintext", "TLS"} {
		t.Run(transport, func(t *testing.T) {
			var secure *tls.Config
			c := newFakeCluster(t, 1, func(cfg *Config) {
				if withoutTimeouts(cfg); transport == "TLS" {
					ca := newTestCA(t)
					files := ca.files("n1")
					files.CA, secure = "", ca.client(nil)
					secure.ServerName = "127.0.0.1"
					cfg.TLS, _ = LoadTLS(files, ClientAuthNone)
				}
			})
			s := c.nodes[0].server
			req, _ := backlog(t, c)
			fast := pipeTo(t, s, secure)
			fast.send(t, req)
			_, want := fast.frame(t)
			var stopped []*rawConn
			for range 8 {
				conn := pipeTo(t, s, secure)
				conn.send(t, req)
				mustSucceed(t, errOf(conn.r.Discard(8)))
				stopped = append(stopped, conn)
			}
			for i, conn := range stopped { // each pauses at other bytes, and loses its memory at every pause
				got := make([]byte, len(want))
				for at, step := 0, 333_333+i*77_777; at < len(got); at += step {
					fast.ask(t, req)
					mustSucceed(t, errOf(io.ReadFull(conn.r, got[at:min(at+step, len(got))])))
				}
				if !bytes.Equal(got, want) {
					t.Errorf("client %d has read other bytes than a fast client", i)
				}
				conn.ask(t, noTopics(9))
			}
			if n := testutil.ToFloat64(s.metrics.droppedResponses); n < 8 {
				t.Errorf("%v responses were dropped, want at least 8", n)
			}
			eventually(t, "all memory is free", func() bool { return s.responses.used.Load() == 0 })
		})
	}
}

// A response cannot be completed with other records than it began with. The client must see a closed connection.
func TestFetch_DroppedResponseWhoseRecordsChangedClosesTheConnection(t *testing.T) {
	for name, change := range map[string]func(*fakeLog){
		"retention deletes them": func(l *fakeLog) { l.start = l.end },
		"a batch is rewritten at the same size": func(l *fakeLog) {
			l.batches[2][batch.HeaderSize+100]++
			l.batches[2].Reseal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t, 1, withoutTimeouts)
			req, ranges := backlog(t, c)
			conn := pipeTo(t, c.nodes[0].server, nil)
			conn.send(t, req)
			conn.r.Peek(1)
			dial(t, c.nodes[0]).ask(t, req)
			c.set(func(c *fakeCluster) { change(c.log(ranges[0])) })
			if n, err := io.Copy(io.Discard, conn.r); err != nil || n > 1<<20 {
				t.Errorf("read %d bytes, %v; want a closed connection before the changed batch", n, err)
			}
		})
	}
}

// Writers that stop in the middle of a request hold only what they have sent, and no more than half of the budget.
func TestConn_StoppedWritersDoNotBlockOthers(t *testing.T) {
	for name, tc := range map[string]struct{ size, sent int }{
		"they announce the largest request": {7 << 20, 100 << 10},
		"they stop before the last byte":    {900 << 10, 900 << 10},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t, 1, func(cfg *Config) {
				withoutTimeouts(cfg)
				cfg.MaxProduceFrame, cfg.RequestBytes = 8<<20, 8<<20
			})
			c.topic("t", 1)
			s := c.nodes[0].server
			request := encodeRequest(produceRequest(9, 1, "t", 0, oneBatch(string(make([]byte, tc.size)), nil)), 1)
			oldest := pipeTo(t, s, nil).sendRaw(t, request[:tc.sent])
			for range 20 {
				go pipeTo(t, s, nil).Write(request[:tc.sent])
			}
			eventually(t, "memory is short", s.requests.contended)
			c.fill(t, "t", 0, 3, 900<<10)
			oldest.sendRaw(t, request[tc.sent:]).frame(t) // it is spared
		})
	}
}

// Other responses cannot be made again, so the clients that leave too many of them unread are disconnected.
func TestConn_UnreadResponsesStayWithinTheWorkBudget(t *testing.T) {
	c := newFakeCluster(t, 1, withoutTimeouts)
	for i := range 4 {
		c.topic(fmt.Sprint("t", i), 1000)
	}
	s := c.nodes[0].server
	s.work = newBudget(1 << 20)
	all := kmsg.NewPtrMetadataRequest()
	all.Version = 9
	for range 40 {
		conn := pipeTo(t, s, nil)
		conn.send(t, all)
		conn.r.Peek(1)
	}
	eventually(t, "the responses fit", func() bool {
		return s.work.used.Load() <= s.work.size && testutil.ToFloat64(s.metrics.evictedConns) >= 30
	})
	if got := dial(t, c.nodes[0]).ask(t, all).(*kmsg.MetadataResponse); len(got.Topics) < 4 {
		t.Errorf("a fast client received %d topics", len(got.Topics))
	}
}

func TestFetch_SmallResponseDoesNotWaitForMemory(t *testing.T) {
	c := newFakeCluster(t, 1, withoutTimeouts)
	large, _ := backlog(t, c)
	c.topic("t", 1)
	c.fill(t, "t", 0, 1, 10)
	s := c.nodes[0].server
	all := claim{budget: s.responses}
	all.resize(s.responses.size)
	waits := dial(t, c.nodes[0])
	waits.send(t, large)
	eventually(t, "the large fetch waits", s.responses.contended)
	if p := fetched(dial(t, c.nodes[0]).ask(t, fetchRequest(12, "t", 0, 0))); len(p.RecordBatches) == 0 {
		t.Errorf("got no records, and code %d", p.ErrorCode)
	}
	second := dial(t, c.nodes[0])
	second.send(t, large)
	all.release()
	for _, conn := range []*rawConn{waits, second} {
		if _, resp := conn.receive(t, large); len(fetched(resp).RecordBatches) < 900<<10 {
			t.Errorf("a large fetch got %d bytes, want its first batch", len(fetched(resp).RecordBatches))
		}
	}
}
