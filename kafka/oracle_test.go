package kafka

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// scenario is a client session that records a transcript. The transcripts from vtop and from kfake must be equal.
type scenario struct {
	name string
	run  func(*side)
}

// side is one run of a scenario, against either vtop or kfake.
type side struct {
	t     *testing.T
	ctx   context.Context
	seeds []string
	// newest has the client's maximum API versions: those of a release with or without topic ids.
	newest     *kversion.Versions
	transcript []string
}

func (s *side) record(format string, args ...any) {
	s.transcript = append(s.transcript, fmt.Sprintf(format, args...))
}

func (s *side) client(opts ...kgo.Opt) *kgo.Client {
	return newClient(s.t, s.seeds, append(opts, kgo.MaxVersions(s.newest))...)
}

// id returns the current id of a topic, or zero if the client is too old for topic ids.
func (s *side) id(topic string) [16]byte {
	s.t.Helper()
	found, err := kadm.NewClient(s.client()).ListTopics(s.ctx, topic)
	if err != nil || !found.Has(topic) {
		s.t.Fatalf("topic %s: %v", topic, err)
	}
	return found[topic].ID
}

// errorName returns the Kafka name of an error.
func errorName(err error) string {
	var ke *kerr.Error
	switch {
	case err == nil:
		return "ok"
	case errors.As(err, &ke):
		return ke.Message
	}
	return err.Error()
}

func idempotentID(ctx context.Context, cl *kgo.Client) (int64, int16, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID, req.ProducerEpoch = -1, -1
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return 0, 0, err
	}
	return resp.ProducerID, resp.ProducerEpoch, kerr.ErrorForCode(resp.ErrorCode)
}

func TestOracle_SameAsKfake(t *testing.T) {
	t.Parallel()
	runScenarios(t, scenarios)
}

// runScenarios compares vtop with kfake; both serve Kafka 4.4. It uses a current client, and one limited to Kafka
// 2.4, which has no topic ids.
func runScenarios(t *testing.T, list []scenario) {
	for client, newest := range map[string]*kversion.Versions{"2.4": kversion.V2_4_0(), "4.4": kversion.V4_4_0()} {
		for _, sc := range list {
			t.Run(client+"/"+sc.name, func(t *testing.T) {
				oracle, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.DefaultNumPartitions(1), kfake.AllowAutoTopicCreation(),
					kfake.MaxVersions(kversion.V4_4_0()))
				mustSucceed(t, err)
				defer oracle.Close()
				ours := newFakeCluster(t, 1, nil)
				run := func(seeds []string) []string {
					s := &side{t: t, ctx: testContext(t), seeds: seeds, newest: newest}
					sc.run(s)
					return s.transcript
				}
				compare(t, run(oracle.ListenAddrs()), run(ours.seeds()))
			})
		}
	}
}

func compare(t *testing.T, want, got []string) {
	t.Helper()
	for i := range max(len(want), len(got)) {
		w, g := "(nothing)", "(nothing)"
		if i < len(want) {
			w = want[i]
		}
		if i < len(got) {
			g = got[i]
		}
		if w != g {
			t.Errorf("line %d\n  kfake: %s\n  vtop:  %s", i, w, g)
		}
	}
}
