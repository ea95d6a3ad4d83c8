//go:build cluster

package clients

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/test/external"
)

// The same scenarios against Apache Kafka, in the version of the Java client. It runs three combined broker and
// controller nodes, with default settings except those that three nodes require.
func TestClients_Apache(t *testing.T) {
	a := &apache{external.StartApache(t, 3)}
	matrix(t, "apache", allClients(), allFeatures(), []target{a}, func(_ *testing.T, lane target) target { return lane })
}

type apache struct{ *external.Apache }

func (a *apache) seeds() []string { return a.Seeds() }
func (a *apache) replicas() int   { return len(a.Seeds()) }

func (a *apache) leader(topic string) (int32, error) {
	leader := int32(-1)
	return leader, a.WithAdmin(30*time.Second, func(ctx context.Context, adm *kadm.Client) error {
		topics, err := adm.ListTopics(ctx, topic)
		if err == nil {
			leader = topics[topic].Partitions[0].Leader
		}
		return err
	})
}

// move puts another replica first and asks for the election of the preferred leader.
func (a *apache) move(topic string) error {
	from, err := a.leader(topic)
	if err != nil {
		return err
	}
	order := []int32{from%3 + 1, (from+1)%3 + 1, from}
	return a.WithAdmin(stepTimeout, func(ctx context.Context, adm *kadm.Client) error {
		var req kadm.AlterPartitionAssignmentsReq
		req.Assign(topic, 0, order)
		answer, err := adm.AlterPartitionAssignments(ctx, req)
		if err := errors.Join(err, answer.Error()); err != nil {
			return err
		}
		return eventually(stepTimeout, "election", func() error {
			if _, err := adm.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}}); err != nil {
				return err
			}
			now, err := a.leader(topic)
			if err == nil && now != order[0] {
				err = fmt.Errorf("the leader is %d, want %d", now, order[0])
			}
			return err
		})
	})
}

func (a *apache) killHolder(topic string) (func() error, error) {
	leader, err := a.leader(topic)
	if err != nil {
		return nil, err
	}
	return a.Kill(leader)
}

func (a *apache) killCoordinator(group string) (func() error, error) {
	id, err := coordinator(a, group)
	if err != nil {
		return nil, err
	}
	return a.Kill(id)
}

func (a *apache) killNode(id int32) (func() error, error) { return a.Kill(id) }
