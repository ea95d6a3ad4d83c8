package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	shippingGroup = "shipping"
	lettersTopic  = "dlq.orders"
	// retryPause keeps a short fault from using up all attempts of an order.
	retryPause = time.Second
	// pollTime limits the work on the orders of one poll. Those of the next poll are locked already, and wait meanwhile.
	pollTime = 12 * time.Second
)

// These errors concern one order. Any other stops the worker, which would otherwise give up every order in the queue.
// So does a hang. If one order can cause that, limit its time in ship and return errTryAgain, or it blocks the queue.
var (
	errInvalidOrder = errors.New("invalid order")
	errTryAgain     = errors.New("not possible now")
)

// shipOrders works on the orders as a queue, until ctx ends. Any number of workers can share it, and they get the
// orders in no sequence. An order goes to the dead letters if it is invalid, or after five failed attempts. An order
// can come again after ship has succeeded, so ship must tolerate repeats.
func shipOrders(ctx context.Context, at addresses, ship func(order) error) error {
	if err := setUpQueue(ctx, at); err != nil {
		return err
	}
	client, err := kgo.NewClient(clientOptions(at,
		kgo.ShareGroup(shippingGroup),
		kgo.ConsumeTopics(ordersTopic),
		// Take no more orders than we can finish before their locks expire, after 30 s.
		kgo.ShareMaxRecords(10),
		kgo.ShareMaxRecordsStrict(),
		// With a strict limit, the client would ask one node at a time, and wait at each one that has no orders.
		kgo.MaxConcurrentFetches(10),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if err := results.Error(); err != nil {
				log.Print("some orders will come again: ", err)
			}
		}),
	)...)
	if err != nil {
		return err
	}
	defer client.Close() // sends the last outcomes, and releases the orders that have none

	for err == nil && ctx.Err() == nil {
		err = shipSome(ctx, client, ship)
	}
	handBack(ctx, client) // not deferred: after a panic, an order may be to blame
	return err
}

// shipSome must give each record an outcome unless it fails, because the next poll accepts those that have none.
func shipSome(ctx context.Context, client *kgo.Client, ship func(order) error) error {
	fetches := client.PollFetches(ctx)
	if err := checkPoll(fetches); err != nil {
		return err
	}
	pause, deadline := time.Duration(0), time.Now().Add(pollTime)
	for r := range fetches.RecordsAll() {
		err := shipBefore(deadline, ship, orderOf(r))
		if err == nil {
			r.Ack(kgo.AckAccept)
			continue
		}
		err = fmt.Errorf("offset %d of %s/%d, attempt %d: %w", r.Offset, r.Topic, r.Partition, r.DeliveryCount(), err)
		switch {
		case errors.Is(err, errInvalidOrder):
			r.Ack(kgo.AckReject)
		case errors.Is(err, errTryAgain):
			r.Ack(kgo.AckRelease)
			pause = retryPause
		default:
			return err
		}
		log.Print(err)
	}
	time.Sleep(pause)
	return nil
}

// shipBefore notices that the worker is stuck, for example at a full pipe, before the locks of its orders expire.
func shipBefore(deadline time.Time, ship func(order) error, o order) error {
	done := make(chan error, 1)
	go func() { done <- ship(o) }()
	select {
	case err := <-done:
		return err
	case <-time.After(time.Until(deadline)):
		return fmt.Errorf("the worker is stuck: the orders of one poll have taken more than %s", pollTime)
	}
}

// setUpQueue may run any number of times. In production, an operator does this once, with vtopctl.
func setUpQueue(ctx context.Context, at addresses) error {
	if err := ensureTopic(ctx, at, ordersTopic, nil); err != nil {
		return err
	}
	letters := map[string]*string{"errors.deadletterqueue.group.enable": new("true"), "retention.ms": new("-1")}
	if err := ensureTopic(ctx, at, lettersTopic, letters); err != nil {
		return err
	}
	settings := adminapi.ConfigureGroupRequest{Group: shippingGroup, Set: map[string]string{
		"share.auto.offset.reset":                   "earliest", // or the group would skip the orders that exist
		"share.isolation.level":                     "read_committed",
		"errors.deadletterqueue.topic.name":         lettersTopic,
		"errors.deadletterqueue.copy.record.enable": "true",
	}}
	if _, err := callAdmin(ctx, at, adminapi.ConfigureGroup, settings); err != nil {
		return fmt.Errorf("configure group %s: %w", shippingGroup, err)
	}
	return nil
}
