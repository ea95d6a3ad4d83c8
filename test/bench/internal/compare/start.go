package compare

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/test/harness"
)

// startRetry is the pause between two tries of the client, so that its backoff is not part of the result.
const startRetry = 10 * time.Millisecond

// starting measures an empty cluster until its first acknowledgement.
func starting(e *entrant) func() {
	return func() {
		c := harness.New(e, harness.Options{Nodes: nodes, Bin: e.system.cluster.Nodes[0].Bin, BootstrapWait: true})
		e.settle()
		used := e.phase("", func() {
			for _, n := range c.Nodes {
				n.Start()
			}
			writeFirstRecord(e, c.Bootstrap())
		})
		e.note(used, "first acknowledgement, s", used.took.Seconds())
		for _, n := range c.Nodes {
			n.Kill()
		}
	}
}

func writeFirstRecord(t testing.TB, seeds []string) {
	const topic = "first"
	client, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(startRetry), kgo.UnknownTopicRetries(-1),
		kgo.RetryBackoffFn(func(int) time.Duration { return startRetry }), kgo.ProducerLinger(0))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(startRetry) {
		if _, err = kadm.NewClient(client).CreateTopic(ctx, 1, nodes, nil, topic); err == nil ||
			errors.Is(err, kerr.TopicAlreadyExists) {
			err = client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr()
			break
		}
	}
	if err != nil {
		t.Fatalf("the first record of a new cluster: %v", err)
	}
}
