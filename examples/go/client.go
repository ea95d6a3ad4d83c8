package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	ordersTopic = "orders"
	// patience is how long we retry before we report an outage. A failover takes a few seconds at most.
	patience = time.Minute
)

// An order is a record with the customer as its key, so the orders of one customer stay in sequence.
type order struct{ customer, item string }

func orderOf(r *kgo.Record) order { return order{string(r.Key), string(r.Value)} }

// clientOptions adds our recommended settings. franz-go already waits for a majority (acks=all), is idempotent, and
// compresses with snappy.
func clientOptions(at addresses, more ...kgo.Opt) []kgo.Opt {
	return append([]kgo.Opt{
		kgo.SeedBrokers(at.kafka...),
		// A dead node cannot name its successor, so ask the others without waiting 5 s.
		kgo.MetadataMinAge(250 * time.Millisecond),
		// Give up on a silent node after about 5 s.
		kgo.ProduceRequestTimeout(3 * time.Second),
		kgo.FetchMaxWait(3 * time.Second),
		kgo.RequestTimeoutOverhead(2 * time.Second),
		kgo.DialTimeout(2 * time.Second),
		// A node can die before its first response. By default, the client takes that for wrong settings.
		kgo.AlwaysRetryEOF(),
		kgo.RetryTimeout(patience),
		kgo.RecordDeliveryTimeout(patience),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		// The client retries silently otherwise, and an outage would look like an empty topic.
		kgo.WithLogger(kgo.BasicLogger(os.Stderr, kgo.LogLevelWarn, nil)),
	}, more...)
}

// ensureTopic creates a topic unless it exists. It is also our check that the cluster can be reached.
func ensureTopic(ctx context.Context, at addresses, topic string, settings map[string]*string) error {
	admin, err := kadm.NewOptClient(clientOptions(at)...)
	if err != nil {
		return err
	}
	defer admin.Close()
	const partitions, defaultReplicas = 3, -1
	if _, err := admin.CreateTopic(ctx, partitions, defaultReplicas, settings, topic); err != nil &&
		!errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("create topic %s at %v: %w", topic, at.kafka, err)
	}
	return nil
}

// checkPoll logs the errors from which the client recovers, and returns any other.
func checkPoll(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		_, rejoins := errors.AsType[*kgo.ErrGroupSession](e.Err)
		switch {
		case errors.Is(e.Err, context.Canceled): // we are stopping
		case errors.Is(e.Err, kerr.GroupAuthorizationFailed), errors.Is(e.Err, kerr.TopicAuthorizationFailed):
			return e.Err
		case rejoins, kerr.IsRetriable(e.Err):
			log.Print("retrying: ", e.Err)
		default:
			return fmt.Errorf("read %s/%d: %w", e.Topic, e.Partition, e.Err)
		}
	}
	return nil
}

// toFinish returns a context for work that must also happen after Ctrl-C, such as a commit.
func toFinish(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), patience)
}
