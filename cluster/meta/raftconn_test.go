package meta

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/transport"
)

// oneConn is a raft.StreamLayer with one outgoing connection.
type oneConn struct {
	net.Listener
	conn net.Conn
}

func (l oneConn) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) { return l.conn, nil }

// A process was paused, and its data directory was started again elsewhere. If both took part in Raft, two servers
// would have one id (I10).
func TestRaftConn_EarlierStartOfADirectoryIsRefused(t *testing.T) {
	t.Parallel()
	w := newCluster(t, "a", "b", "c")
	a, b := w.box("a"), w.box("b")
	earlier := b.who.Self()
	b.stop()
	b.start()
	w.until("a knows the second start of b", func() bool {
		n, _ := a.fsm.State().Node("b")
		return n.Incarnation > earlier.Incarnation
	})
	preVote := func(as transport.Self) error {
		mux, err := transport.Listen("127.0.0.1:0",
			transport.Options{Self: func() transport.Self { return as }, Log: testLog(t)})
		if err != nil {
			t.Fatal(err)
		}
		defer mux.Close()
		conn, err := mux.Raft().Dial(t.Context(), target(a.peer))
		if err != nil {
			t.Fatal(err)
		}
		unused, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		trans := raft.NewNetworkTransportWithLogger(oneConn{unused, conn}, 1, patience, testLog(t))
		defer trans.Close()
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(as.ServerID), Addr: []byte(b.peer)}
		return trans.RequestPreVote("a", "a", &raft.RequestPreVoteRequest{RPCHeader: header}, &raft.RequestPreVoteResponse{})
	}
	if err := preVote(b.who.Self()); err != nil {
		t.Fatalf("the present start of b got no answer: %v", err)
	}
	if preVote(earlier) == nil {
		t.Fatal("Raft answered the earlier start of b")
	}
}
