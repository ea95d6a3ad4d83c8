package liveness

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
)

// scriptedPort answers each dial with its next letter, and repeats the last one: r refuses, x resets, u is
// unreachable, c accepts and closes, and o accepts and stays open.
type scriptedPort struct{ script string }

func (p *scriptedPort) DialContext(context.Context, string, string) (net.Conn, error) {
	step := p.script[0]
	if len(p.script) > 1 {
		p.script = p.script[1:]
	}
	failures := map[byte]error{'r': syscall.ECONNREFUSED, 'x': syscall.ECONNRESET, 'u': syscall.EHOSTUNREACH}
	if err := failures[step]; err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	if step == 'c' {
		_ = far.Close()
	}
	return near, nil
}

// The stream of node n has ended, and that of node w is open. The receiver probes n's port.
func TestReceiver_EvidenceThatAProcessIsGone(t *testing.T) {
	type nodes = []vtop.NodeName
	for _, tc := range []struct {
		name, port string
		// These nodes send a beat, open a new stream and lose their stream after the sender's longest pause.
		beat, open, lose nodes
		gone             bool
	}{
		{name: "the port refuses", port: "r", gone: true},
		{name: "a dying process accepts once more", port: "or", gone: true},
		{name: "a proxy closes", port: "c", beat: nodes{"w"}, gone: true},
		{name: "a proxy resets", port: "x", beat: nodes{"w"}, gone: true},
		{name: "the port waits for a handshake", port: "o", beat: nodes{"w"}},
		{name: "the host is unreachable", port: "u", beat: nodes{"w"}},
		{name: "one probe stays open", port: "cccoc", beat: nodes{"w"}},
		{name: "a node with a full port reconnects", port: "c", beat: nodes{"w"}, open: nodes{"n"}},
		{name: "a node beats on a short stream", port: "c", beat: nodes{"w", "n"}},
		{name: "our own proxy closes everything", port: "c", beat: nodes{"w"}, lose: nodes{"w"}},
		{name: "our own proxy has just restarted", port: "c", beat: nodes{"w"}, open: nodes{"w"}},
		{name: "our own proxy delivers nothing", port: "c"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start, reported := time.Now(), false
				tracker := NewTracker(Limits{Silence: time.Hour}, func() time.Duration { return time.Since(start) })
				r := NewReceiver(ReceiverConfig{
					Tracker: tracker, Address: func(vtop.NodeName) (string, bool) { return "n", true },
					Evidence: func(vtop.NodeName) { reported = true }, Dialer: &scriptedPort{tc.port},
					Log: hclog.NewNullLogger(),
				})
				r.streams["w"] = &inbound{}
				tracker.Beat("w", 1, Health{})
				tracker.Beat("n", 1, Health{})
				r.Look(t.Context(), "n", 1)
				time.Sleep(400 * time.Millisecond)
				r.mu.Lock()
				for _, node := range tc.beat {
					tracker.Beat(node, 2, Health{})
				}
				for _, node := range tc.open {
					r.streams[node] = &inbound{}
				}
				for _, node := range tc.lose {
					delete(r.streams, node)
				}
				r.mu.Unlock()
				time.Sleep(time.Minute)
				synctest.Wait()
				if v := tracker.Verdict("n"); v.Alive == tc.gone || reported != tc.gone {
					t.Errorf("verdict %+v, evidence reported: %v; want gone: %v", v, reported, tc.gone)
				}
			})
		})
	}
}

// The probe relies on this: a running node does not close a connection that has sent nothing yet.
func TestReceiver_RunningNodeKeepsAProbeOpen(t *testing.T) {
	if got := NewReceiver(ReceiverConfig{}).probe(t.Context(), openPort(t, "n").Addr().String()); got != portUnknown {
		t.Fatalf("got port state %d, want %d", got, portUnknown)
	}
}
