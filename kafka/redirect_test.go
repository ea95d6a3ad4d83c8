package kafka

import (
	"context"
	"errors"
	"io"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/wait"
)

// The times are virtual.
func TestRedirectClients_WaitsForActiveClientsOnly(t *testing.T) {
	for _, tc := range []struct {
		name            string
		nodes           int
		key             kmsg.Key
		failed, repeats bool
		want            time.Duration
	}{
		{"an admin tool", 2, kmsg.Metadata, false, true, 0},
		{"a producer", 2, kmsg.Produce, false, false, 500 * time.Millisecond},
		{"a producer whose range cannot move", 2, kmsg.Produce, false, true, time.Second},
		{"a member that knows of no move", 2, kmsg.Heartbeat, false, false, 3500 * time.Millisecond},
		{"a member that was sent away", 2, kmsg.OffsetCommit, true, false, 500 * time.Millisecond},
		{"a member that keeps asking", 2, kmsg.Heartbeat, true, true, 4 * time.Second},
		{"no other node", 1, kmsg.Heartbeat, false, true, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			node := newFakeCluster(t, tc.nodes, nil).nodes[0]
			synctest.Test(t, func(t *testing.T) {
				c, f := &conn{opened: time.Now()}, &frame{api: &api{key: tc.key}, failed: tc.failed}
				c.next.note(f, c.opened)
				go func() {
					for tc.repeats && wait.Sleep(t.Context(), roomPause) == nil {
						c.next.note(f, c.opened)
					}
				}()
				s := &Server{node: node, conns: map[*conn]struct{}{c: {}}}
				s.RedirectClients(context.Background())
				if took := time.Since(c.opened).Round(100 * time.Millisecond); took != tc.want {
					t.Errorf("waited %s, want %s", took, tc.want)
				}
			})
		})
	}
}

// franz-go reconnects without a backoff only if its first write fails. Other clients read, and must see an orderly end.
func TestServer_CloseResetsIdleConnections(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports whether a reset would discard a response")
	}
	c := newFakeCluster(t, 1, nil)
	conn, req := dial(t, c.nodes[0]), &kmsg.ApiVersionsRequest{}
	conn.ask(t, req)
	mustSucceed(t, c.nodes[0].server.Close(testContext(t)))
	if _, err := conn.r.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("read: %v, want EOF", err)
	}
	eventually(t, "a write fails before it has sent anything", func() bool {
		_, err := conn.Write(nil)
		return err != nil
	})
}

// stoppingNode is leaseMoves for a cluster in which that node stops.
type stoppingNode struct {
	steady
	name vtop.NodeName
}

func (n stoppingNode) Stopping(name vtop.NodeName) bool { return name == n.name }

func TestMetadata_KeepsAStoppingNodeForLibrdkafka(t *testing.T) {
	c := newFakeCluster(t, 3, nil)
	c.set(func(c *fakeCluster) {
		c.down["n1"], c.down["n3"], c.nodes[1].leaseMoves = true, true, stoppingNode{name: "n1"}
	})
	for software, want := range map[string]int{"librdkafka": 2, "kgo": 1} {
		conn := dial(t, c.nodes[1])
		conn.ask(t, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: software, ClientSoftwareVersion: "1"})
		if got := len(conn.ask(t, metadataRequest(9, false)).(*kmsg.MetadataResponse).Brokers); got != want {
			t.Errorf("%s gets %d brokers, want %d", software, got, want)
		}
		conn.ask(t, fetchRequest(11, "t", 0, 0))
		if got := len(conn.ask(t, metadataRequest(9, false)).(*kmsg.MetadataResponse).Brokers); got != 1 {
			t.Errorf("a consumer of %s gets %d brokers, want 1", software, got)
		}
	}
}
