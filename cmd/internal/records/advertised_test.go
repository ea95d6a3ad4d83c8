package records

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// tunnel leads from a port that no node advertises to the first node. The other addresses answer unless they are in
// closed.
func tunnel(nodes, closed []string, fail func(context.Context) error) Cluster {
	const entrance = "127.0.0.1:1"
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if slices.Contains(closed, addr) {
			return nil, &net.OpError{Op: "dial", Net: network, Err: fail(ctx)}
		} else if addr == entrance {
			addr = nodes[0]
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return Cluster{Bootstrap: []string{entrance}, Options: []kgo.Opt{kgo.Dialer(dial)}}
}

func TestOpen_ThroughAForwardedPort(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	nodes := fake.ListenAddrs()
	refused := func(context.Context) error { return syscall.ECONNREFUSED }
	silent := func(ctx context.Context) error {
		select {
		case <-ctx.Done():
		case <-time.After(dialTime):
		}
		return context.DeadlineExceeded
	}
	for name, c := range map[string]struct {
		cluster Cluster
		fails   bool
	}{
		"all refuse":     {tunnel(nodes, nodes, refused), true},
		"all are silent": {tunnel(nodes, nodes, silent), true},
		"one refuses":    {tunnel(nodes, nodes[:1], refused), false},
		"one is silent":  {tunnel(nodes, nodes[1:2], silent), false},
	} {
		s, _, err := c.cluster.open(t.Context(), "t", nil, Observer{})
		if err == nil {
			s.Close()
		}
		if (err != nil) != c.fails || c.fails && (!errors.Is(err, ErrInput) || !strings.Contains(err.Error(), nodes[0]) ||
			!strings.Contains(err.Error(), "--kafka-advertise")) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// A leader that alone can't be reached may have failed, so the client waits for another one.
func TestOffsets_NameTheSettingOfAnUnreachableLeader(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	if err := fake.MoveTopicPartition("t", 0, 1); err != nil {
		t.Fatal(err)
	}
	nodes := fake.ListenAddrs()
	cluster := tunnel(nodes, nodes[1:], func(context.Context) error { return syscall.ECONNREFUSED })
	cluster.Patience = 3 * time.Second
	s, _, err := cluster.open(t.Context(), "t", nil, Observer{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.offsetsAt(t.Context(), []int32{0}, atEnd); err == nil ||
		!strings.Contains(err.Error(), "--kafka-advertise") {
		t.Errorf("got %v", err)
	}
}
