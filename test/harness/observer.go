package harness

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/drill/audit"
)

// StartObserver reads topic from its start until Stop is called. witness, if not nil, receives the observations.
func StartObserver(t testing.TB, seeds []string, topic string, witness audit.Witness) *audit.Observer {
	t.Helper()
	client, err := kgo.NewClient(append(ClientOptions(seeds), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		t.Fatal(err)
	}
	o := audit.StartObserver(client, audit.ObserverConfig{Topic: topic, OnlyPayloads: true, Witness: witness})
	t.Cleanup(o.Stop)
	return o
}
