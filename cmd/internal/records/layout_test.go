package records

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOpen_ALaggingNodeDoesNotHideATopic(t *testing.T) {
	fake, err := kfake.NewCluster(kfake.NumBrokers(2), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	defer fake.Close()
	fake.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) { // only the first request
		resp := r.ResponseKind().(*kmsg.MetadataResponse)
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), ErrorCode: kerr.UnknownTopicOrPartition.Code}}
		return resp, nil, true
	})
	cluster := Cluster{Bootstrap: fake.ListenAddrs()}
	s, _, err := cluster.open(t.Context(), "t", nil, Observer{})
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
	if _, _, err := cluster.open(t.Context(), "absent", nil, Observer{}); !errors.Is(err, ErrNotFound) {
		t.Errorf("got %v for a topic that no node has", err)
	}
}
