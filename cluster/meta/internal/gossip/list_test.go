package gossip

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/transporttest"
)

func TestMain(m *testing.M) { transporttest.Main(m) }

// startTestGossip runs the gossip of a node until the test ends.
func startTestGossip(t *testing.T, name vtop.NodeName, addr string) *memberList {
	t.Helper()
	g, err := startList(listConfig{
		cluster: vtop.ClusterID{1}, self: NodeMeta{Name: name, Storage: vtop.StorageID{name[0]}, Incarnation: 1,
			ServerID: "s", Peer: "127.0.0.1:1"},
		bind: addr, probeInterval: 100 * time.Millisecond, log: hclog.NewNullLogger(),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.close)
	return g
}

// The list of members is read while nodes update their metadata. memberlist modifies the objects that it returns.
// The race detector would report unsafe access.
func TestGossip_MembersDuringUpdates(t *testing.T) {
	there := transporttest.FreeAddr(t)
	a, b := startTestGossip(t, "a", there), startTestGossip(t, "b", transporttest.FreeAddr(t))
	if _, err := b.list.Join([]string{there}); err != nil {
		t.Fatal(err)
	}
	until(t, "both to know each other", func() bool { return len(a.members()) == 2 && len(b.members()) == 2 })
	stop := make(chan struct{})
	var reader sync.WaitGroup
	reader.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
			}
			a.members()
		}
	})
	for range 5 {
		if err := b.list.UpdateNode(time.Minute); err != nil { // returns after the update was broadcast
			t.Error(err)
		}
	}
	close(stop)
	reader.Wait()
}

// The others still list a node whose disk was emptied a moment ago. That entry is no second node with its name.
func TestGossip_PredecessorIsNoConflict(t *testing.T) {
	here := transporttest.FreeAddr(t)
	g := startTestGossip(t, "a", here)
	for i, addr := range []string{here, transporttest.FreeAddr(t)} {
		other := g.self
		other.Storage[1] = byte(i + 1)
		meta, err := other.Encode()
		if err != nil {
			t.Fatal(err)
		}
		at := netip.MustParseAddrPort(addr)
		g.NotifyJoin(&memberlist.Node{Name: other.member(), Addr: at.Addr().AsSlice(), Port: at.Port(), Meta: meta})
		if got, want := len(g.events) > 0 && (<-g.events).conflict, addr != here; got != want {
			t.Errorf("the node at %s sees its name at %s: conflict is %t, want %t", here, addr, got, want)
		}
	}
}

// A host that sends invalid data to the gossip port, from a thousand different ports, causes only one log line
// for each kind of error, with the number of errors.
func TestGossip_GarbageIsCountedByAddress(t *testing.T) {
	var out lockedBuffer
	addr := transporttest.FreeAddr(t)
	g, err := startList(listConfig{
		cluster: vtop.ClusterID{1}, self: NodeMeta{Name: "a", Incarnation: 1, ServerID: "s", Peer: "127.0.0.1:1"},
		bind: addr, log: hclog.New(&hclog.LoggerOptions{Output: &out, Level: hclog.Info}),
	})
	if err != nil {
		t.Fatal(err)
	}
	garbage := []byte("GET / HTTP/1.1\r\n\r\n")
	const each = 1000
	for range each {
		conn, err := net.Dial("udp", addr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write(garbage); err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
		if conn, err = net.Dial("tcp", addr); err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Write(garbage); err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, conn) // until it was refused
		_ = conn.Close()
	}
	g.close()
	text := out.String()
	if lines := strings.Count(text, "\n"); lines < 2 || lines > 8 {
		t.Errorf("%d lines for %d connections and as many packets, want 2 to 8:\n%s", lines, each,
			text[:min(len(text), 4000)])
	}
	if !strings.Contains(text, fmt.Sprintf("repeated=%d", each-1)) {
		t.Errorf("the connections are not counted:\n%s", text[:min(len(text), 4000)])
	}
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// Text that was chosen by a stranger is not part of a line's kind.
func TestGossipLog_Kind(t *testing.T) {
	for text, want := range map[string]string{
		"failed to receive: EOF from=1.2.3.4:5":                            "failed to receive",
		"ignoring alive message for 'x y z': gossip: meta of 0 bytes":      "ignoring alive message for",
		"Got ping for unexpected node abc from=1.2.3.4:5":                  "Got ping for unexpected",
		"Suspect n1/76746f70/3 has failed, no acks received":               "Suspect",
		"Push/Pull with n1/76746f70/3 failed: EOF":                         "Push/Pull with",
		"Marking n1/76746f70/3 as failed, suspect timeout reached (1 peer": "Marking",
	} {
		if got := kindOfLine(text); got != want {
			t.Errorf("%q is of kind %q, want %q", text, got, want)
		}
	}
}

// After a long partition, no node has any other in its list of members. So nodes must never stop calling the
// seeds (H3).
func TestGossip_NeverStopsCallingSeeds(t *testing.T) {
	here, there := transporttest.FreeAddr(t), transporttest.FreeAddr(t)
	a := startTestGossip(t, "a", here)
	ctx, cancel := context.WithCancel(t.Context())
	var asked atomic.Int64
	var done sync.WaitGroup
	done.Go(func() {
		a.rejoin(ctx, func() map[vtop.NodeName]string { asked.Add(1); return map[vtop.NodeName]string{"b": there} })
	})
	defer done.Wait()
	defer cancel()
	until(t, "the seed to be called in vain", func() bool { return asked.Load() >= 2 })
	b := startTestGossip(t, "b", there) // it has no seeds to call
	until(t, "both to know each other", func() bool { return len(a.members()) == 2 && len(b.members()) == 2 })
}

// until waits until a condition is true. The limit only ends a test that hangs.
func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited too long for %s", what)
		}
	}
}
