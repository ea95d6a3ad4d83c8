package apps

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/harness"
)

// ask repeats a question to the cluster until it succeeds.
func (s Servers) ask(t testing.TB, what string, question func(context.Context, *kadm.Client) error) {
	t.Helper()
	client, err := s.connect()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	harness.Eventually(t, time.Minute, what, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		return question(ctx, kadm.NewClient(client))
	})
}

func address(host string, port int32) string { return net.JoinHostPort(host, fmt.Sprint(port)) }

// RangesOf returns the ranges of a topic that the server at an address leads, and the others.
func (s Servers) RangesOf(t testing.TB, topic, server string) (its, others []int32) {
	t.Helper()
	s.ask(t, "the leaders of "+topic, func(ctx context.Context, admin *kadm.Client) error {
		meta, err := admin.Metadata(ctx, topic)
		if err = errors.Join(err, meta.Topics.Error()); err != nil {
			return err
		}
		addresses := map[int32]string{}
		for _, b := range meta.Brokers {
			addresses[b.NodeID] = address(b.Host, b.Port)
		}
		its, others = nil, nil
		for _, r := range meta.Topics[topic].Partitions.Sorted() {
			switch addresses[r.Leader] {
			case "":
				return fmt.Errorf("range %d has no leader", r.Partition)
			case server:
				its = append(its, r.Partition)
			default:
				others = append(others, r.Partition)
			}
		}
		return nil
	})
	return its, others
}

// finder looks up the coordinators of groups, or those of transactional ids.
type finder func(*kadm.Client, context.Context, ...string) kadm.FindCoordinatorResponses

var findGroup, findTransaction finder = (*kadm.Client).FindGroupCoordinators, (*kadm.Client).FindTxnCoordinators

func (s Servers) coordinator(t testing.TB, find finder, name string) (server string) {
	t.Helper()
	s.ask(t, "the coordinator of "+name, func(ctx context.Context, admin *kadm.Client) error {
		found := find(admin, ctx, name)[name]
		server = address(found.Host, found.Port)
		return found.Err
	})
	return server
}

// nameFor returns a name that the server at an address coordinates, or one that it does not.
func (s Servers) nameFor(t testing.TB, find finder, prefix, server string, coordinates bool) string {
	t.Helper()
	const attempts = 100
	for i := range attempts {
		if name := fmt.Sprint(prefix, "-", i); (s.coordinator(t, find, name) == server) == coordinates {
			return name
		}
	}
	t.Fatalf("none of %d names has the right coordinator: want %s to be it: %t", attempts, server, coordinates)
	return ""
}

// CoordinatedBy returns the options with a group and a transactional id that the server at an address coordinates, or
// with ones that it does not. vtop may still move them for balance, unless the group has members.
func (s Servers) CoordinatedBy(t testing.TB, o Options, server string, coordinates bool) Options {
	t.Helper()
	o.Group = s.nameFor(t, findGroup, o.Topic, server, coordinates)
	if o.Transactions {
		o.TransactionalID = s.nameFor(t, findTransaction, o.Topic, server, coordinates)
	}
	return o
}
