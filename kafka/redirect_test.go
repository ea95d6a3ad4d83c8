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

	"github.com/vtop-log/vtop/internal/inside"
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
				s.RedirectClients(context.Background(), inside.Key{})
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
	if err := c.nodes[0].server.Close(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.r.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("read: %v, want EOF", err)
	}
	eventually(t, "a write fails before it has sent anything", func() bool {
		_, err := conn.Write(nil)
		return err != nil
	})
}
