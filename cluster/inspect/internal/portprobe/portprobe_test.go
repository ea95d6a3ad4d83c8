package portprobe

import (
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func node(name, peerHost, kafka string) *fsm.Node {
	return &fsm.Node{Name: vtop.NodeName(name),
		Identity: fsm.Identity{Addresses: fsm.Addresses{Peer: peerHost + ":9640", Kafka: kafka}}}
}

func TestRun_ProbesEachListenerOfTheNeighbours(t *testing.T) {
	open, closed := listen(t), listen(t)
	_ = closed.Close()
	var nodes []*fsm.Node
	for i := range 7 {
		nodes = append(nodes, node(fmt.Sprint("n", i), "127.0.0.1", open.Addr().String()))
	}
	nodes[1].MoreKafka = closed.Addr().String()
	var got []string
	for _, p := range Run(t.Context(), nodes, "n0") {
		got = append(got, strings.TrimSpace(fmt.Sprint(p.Node, "/", p.Listener, " ", p.Failure)))
	}
	slices.Sort(got)
	if want := []string{"n1/0", "n1/1 connection refused", "n2/0", "n5/0", "n6/0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhyWrong(t *testing.T) {
	from := node("n1", "a", "a:9092")
	for _, tc := range []struct{ peerHost, kafka, want string }{
		{"b", "b:9092", ""},
		{"b", "public:9092", ""},
		{"a", "localhost:9093", ""},
		{"b", "localhost:9092", "own machine"},
		{"b", "[::1]:9092", "own machine"},
		{"b", "a:9092", "n1 advertises the same"},
	} {
		to := node("n2", tc.peerHost, tc.kafka)
		nodes := []*fsm.Node{from, to}
		if got := whyWrong(nodes, from, to, tc.kafka); !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("%+v: got %q", tc, got)
		}
		if got := whyWrong(nodes, to, from, "a:9092"); got != "" {
			t.Errorf("%+v: the address of n1 is wrong: %s", tc, got)
		}
	}
}

func TestConnect_IsNotSeenByTheServer(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux can leave the handshake unfinished")
	}
	const probes = 20
	l := listen(t)
	for range probes {
		if failure, _ := connect(t.Context(), l.Addr().String()); failure != "" {
			t.Fatal(failure)
		}
	}
	last, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer last.Close()
	for seen := 0; ; seen++ {
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
		if conn.RemoteAddr().String() == last.LocalAddr().String() {
			if seen > probes/2 { // a busy machine may hold up some of them for too long
				t.Errorf("the server has accepted %d of %d probes", seen, probes)
			}
			return
		}
	}
}
