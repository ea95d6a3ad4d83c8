package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

// readOrders passes each order to handle, until ctx ends or handle fails. After a crash or a rebalance, an order can
// come again, so handle must tolerate repeats.
func readOrders(ctx context.Context, at addresses, handle func(order) error) error {
	if err := ensureTopic(ctx, at, ordersTopic, nil); err != nil {
		return err
	}
	client, err := kgo.NewClient(clientOptions(at,
		kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics(ordersTopic),
		kgo.AutoCommitMarks(),      // commit only what we have handled
		kgo.BlockRebalanceOnPoll(), // keep our partitions while we handle their records
	)...)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()

	for err == nil && ctx.Err() == nil {
		err = readSome(ctx, client, handle)
	}
	ctx, cancel := toFinish(ctx)
	defer cancel()
	if commitErr := client.CommitMarkedOffsets(ctx); commitErr != nil {
		err = errors.Join(err, fmt.Errorf("the last orders will be read again: commit: %w", commitErr))
	}
	return err
}

func readSome(ctx context.Context, client *kgo.Client, handle func(order) error) error {
	defer client.AllowRebalance()
	fetches := client.PollRecords(ctx, 500)
	if err := checkPoll(fetches); err != nil {
		return err
	}
	for r := range fetches.RecordsAll() {
		if err := handle(orderOf(r)); err != nil {
			return fmt.Errorf("handle offset %d of %s/%d: %w", r.Offset, r.Topic, r.Partition, err)
		}
		client.MarkCommitRecords(r)
	}
	return nil
}
