//go:build cluster

package clients

import (
	"fmt"
	"net"
	"strconv"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// The same scenarios against franz-go's fake broker, in this process. Each scenario gets a new cluster, because kfake
// may permanently lose its controller when a node is removed.
func TestClients_Kfake(t *testing.T) {
	matrix(t, "kfake", allClients(), allFeatures(), make([]target, lanes), func(t *testing.T, _ target) target {
		c, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.AllowAutoTopicCreation(), kfake.DefaultNumPartitions(1),
			kfake.ListenFn(listenHangingUp))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return fake{c, c.ListenAddrs()}
	})
}

// fake is a kfake cluster. It simulates a kill by removing a node and adding it again.
type fake struct {
	c     *kfake.Cluster
	addrs []string // of nodes 0, 1, 2
}

func (f fake) seeds() []string { return f.c.ListenAddrs() }
func (f fake) replicas() int   { return 3 }

func (f fake) move(topic string) error {
	return f.c.MoveTopicPartition(topic, 0, (f.c.LeaderFor(topic, 0)+1)%3)
}

func (f fake) killHolder(topic string) (func() error, error) {
	return f.killNode(f.c.LeaderFor(topic, 0))
}

func (f fake) killCoordinator(group string) (func() error, error) {
	return f.killNode(f.c.CoordinatorFor(group))
}

// killNode removes a node and closes its connections. kfake reassigns its ranges and groups immediately. The node
// returns at the same address.
func (f fake) killNode(node int32) (func() error, error) {
	_, port, err := net.SplitHostPort(f.addrs[node])
	if err != nil {
		return nil, err
	}
	p, err := strconv.Atoi(port)
	if err != nil {
		return nil, err
	}
	if err := f.c.RemoveNode(node); err != nil {
		return nil, err
	}
	return func() error {
		if _, _, err := f.c.AddNode(node, p); err != nil {
			return fmt.Errorf("put back node %d at port %d: %w", node, p, err)
		}
		return nil
	}, nil
}

// hangingUp is a listener that closes its connections when it is closed. kfake would keep the connections of a
// removed node, and respond on them that it is neither leader nor coordinator. A client would attribute these
// responses to the restarted node with the same id.
type hangingUp struct {
	net.Listener
	mu    sync.Mutex
	conns []net.Conn
}

func listenHangingUp(network, address string) (net.Listener, error) {
	l, err := net.Listen(network, address)
	return &hangingUp{Listener: l}, err
}

func (l *hangingUp) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.conns = append(l.conns, c)
	}
	return c, err
}

func (l *hangingUp) Close() error {
	err := l.Listener.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		_ = c.Close()
	}
	return err
}
