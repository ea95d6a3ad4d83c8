package kafka

import (
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/fsm"
)

func (s *Server) firstPort() *port { return &port{Listener: s.cfg.listeners()[0]} }

func (s *Server) firstPortConn(nc net.Conn, ip string) *conn {
	return newConn(s, s.firstPort(), nc, ip)
}

// openSecondListener serves and announces the second listener of a node. It returns the node as reached through it.
func (c *fakeCluster) openSecondListener(t *testing.T, n *fakeNode) *fakeNode {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	mustSucceed(t, err)
	go n.server.ServeListener(1, l) // Close ends it
	c.mustApply(&fsm.SetFeatureLevel{Level: fsm.LevelMax})
	c.mustApply(&fsm.UpdateNode{Name: n.name, MoreKafka: new(l.Addr().String())})
	return &fakeNode{name: n.name, addr: l.Addr().String()}
}

func hostPort(host string, port int32) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }

// Kafka's rules: a response has the endpoints of the listener on which the request arrived. A broker without that
// listener is left out, and its partitions have no leader.
func TestListeners_EveryResponseHasTheAddressesOfTheClientsListener(t *testing.T) {
	c := newFakeCluster(t, 3, func(cfg *Config) {
		cfg.LeaderWait, cfg.MoreListeners = 0, []Listener{{Logins: cfg.Logins}}
	})
	outside := []*fakeNode{c.openSecondListener(t, c.nodes[0]), c.openSecondListener(t, c.nodes[1])}
	ranges := c.topic("t", 2)
	c.grant(ranges[0], "n2", true)
	c.grant(ranges[1], "n3", true)
	c.moveSlot(fsm.GroupSlot("g"), "n2")
	for _, nodes := range [][]*fakeNode{c.nodes, outside, c.nodes} { // in turns, because they share a cache
		conn := dial(t, nodes[0])
		var want, listed, described []string
		for _, n := range nodes {
			want = append(want, n.addr)
		}
		metadata := conn.ask(t, &kmsg.MetadataRequest{Version: 12}).(*kmsg.MetadataResponse)
		for _, b := range metadata.Brokers {
			listed = append(listed, hostPort(b.Host, b.Port))
		}
		for _, b := range conn.ask(t, &kmsg.DescribeClusterRequest{}).(*kmsg.DescribeClusterResponse).Brokers {
			described = append(described, hostPort(b.Host, b.Port))
		}
		if !slices.Equal(listed, want) || !slices.Equal(described, want) {
			t.Errorf("Metadata has %v and DescribeCluster %v, want %v", listed, described, want)
		}
		topic := metadata.Topics[slices.IndexFunc(metadata.Topics,
			func(m kmsg.MetadataResponseTopic) bool { return *m.Topic == "t" })]
		if led := topic.Partitions[1].Leader != -1; led != (len(nodes) == 3) {
			t.Errorf("with %d reachable nodes, the range of n3 has the leader %d", len(nodes), topic.Partitions[1].Leader)
		}
		found := conn.ask(t, &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}).(*kmsg.FindCoordinatorResponse)
		wrote := conn.ask(t, produceRequest(10, -1, "t", 0, oneBatch("v", nil))).(*kmsg.ProduceResponse).Brokers[0]
		fetch := fetchRequest(16, "t", 0, 0)
		fetch.Topics[0].TopicID = ranges[0].Topic
		read := conn.ask(t, fetch).(*kmsg.FetchResponse).Brokers[0]
		for request, got := range map[string]string{"FindCoordinator": hostPort(found.Host, found.Port),
			"Produce": hostPort(wrote.Host, wrote.Port), "Fetch": hostPort(read.Host, read.Port)} {
			if got != nodes[1].addr {
				t.Errorf("%s names %s, want %s", request, got, nodes[1].addr)
			}
		}
	}
}

func TestListeners_EachHasItsOwnLogins(t *testing.T) {
	c := newFakeCluster(t, 1, func(cfg *Config) {
		cfg.MoreListeners = []Listener{{Logins: Logins{Mechanisms: []auth.Mechanism{"SCRAM-SHA-256"}, Timeout: hangTimeout}}}
	})
	c.topic("t", 1)
	c.setUser("ann", annsPassword)
	outside := c.openSecondListener(t, c.nodes[0])
	if err := c.writeOne(t); err != nil {
		t.Errorf("without a login on the first listener: %v", err)
	}
	refusal := dial(t, c.nodes[0]).ask(t, handshakeRequest(1, "SCRAM-SHA-256")).(*kmsg.SASLHandshakeResponse)
	wantCode(t, "a login on the first listener", refusal.ErrorCode, kerr.IllegalSaslState)

	stranger := dial(t, outside)
	stranger.send(t, &kmsg.MetadataRequest{})
	stranger.closed(t)
	ann := newClient(t, []string{outside.addr}, kgo.SASL(withPassword("ann", annsPassword)...))
	if err := ann.ProduceSync(testContext(t), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Errorf("with a login on the second listener: %v", err)
	}
}
