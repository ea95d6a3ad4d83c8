package raftnode

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// loopback is a raft.StreamLayer that can close the connections that it has accepted, as a restart does.
type loopback struct {
	net.Listener
	mu       sync.Mutex
	accepted []net.Conn
}

func listen(t *testing.T) *loopback {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return &loopback{Listener: l}
}

func (l *loopback) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return net.DialTimeout("tcp", string(to), timeout)
}

func (l *loopback) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.accepted = append(l.accepted, conn)
	}
	return conn, err
}

// restart returns the number of connections since the last restart.
func (l *loopback) restart() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.accepted {
		_ = conn.Close()
	}
	defer func() { l.accepted = nil }()
	return len(l.accepted)
}

// answerAll responds to every request until the test ends.
func answerAll(t *testing.T, l *loopback) {
	server := raft.NewNetworkTransportWithLogger(l, 0, time.Minute, hclog.NewNullLogger())
	t.Cleanup(func() { _ = server.Close() })
	go func() {
		for {
			select {
			case rpc := <-server.Consumer():
				if rpc.Reader != nil {
					_, _ = io.Copy(io.Discard, rpc.Reader)
				}
				rpc.Respond(&raft.TimeoutNowResponse{}, nil) // every response has these fields
			case <-t.Context().Done():
				return
			}
		}
	}()
}

func TestTransport_EveryRequestReachesARestartedServer(t *testing.T) {
	peer := listen(t)
	answerAll(t, peer)
	to := raft.ServerAddress(peer.Addr().String())
	trans := newTransport(raft.NetworkTransportConfig{Stream: listen(t), Logger: hclog.NewNullLogger()})
	trans.progress = func(raft.ServerID, uint64, uint64) {}
	defer trans.stop()
	sendAppend := func() error {
		return trans.appends.send("b", to, &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{})
	}
	for name, request := range map[string]func() error{
		"append": sendAppend,
		"pre-vote": func() error {
			return trans.RequestPreVote("b", to, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
		},
		"vote": func() error {
			return trans.RequestVote("b", to, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
		},
		"transfer": func() error {
			return trans.TimeoutNow("b", to, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
		},
		"snapshot": func() error {
			return trans.InstallSnapshot("b", to, &raft.InstallSnapshotRequest{Size: 5}, &raft.InstallSnapshotResponse{},
				strings.NewReader("state"))
		},
	} {
		for _, before := range []func() error{request, sendAppend, sendAppend} {
			if err := before(); err != nil {
				t.Fatalf("before the restart for %s: %v", name, err)
			}
		}
		peer.restart()
		if err := request(); err != nil {
			t.Errorf("%s after the restart: %v", name, err)
		}
	}
	trans.appends.empty()
	peer.restart()
	for range 5 {
		if err := sendAppend(); err != nil {
			t.Fatal(err)
		}
	}
	if n := peer.restart(); n != 1 {
		t.Errorf("five appends used %d connections, want 1", n)
	}
}
