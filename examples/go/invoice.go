package main

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/twmb/franz-go/pkg/kgo"
)

const invoicesTopic = "invoices"

// writeInvoices writes exactly one invoice for each order, until ctx ends. A transaction stores the invoices together
// with the group's position in the orders.
//
// Each running instance needs its own name, and keeps it when it restarts: its start aborts the transaction that the
// previous one has left open. After an error, restart the program. That repeats and skips nothing.
func writeInvoices(ctx context.Context, at addresses, instance string) error {
	for _, topic := range []string{ordersTopic, invoicesTopic} {
		if err := ensureTopic(ctx, at, topic, nil); err != nil {
			return err
		}
	}
	session, err := kgo.NewGroupTransactSession(clientOptions(at,
		kgo.TransactionalID("invoicing-"+instance),
		kgo.ConsumerGroup("invoicing"),
		kgo.ConsumeTopics(ordersTopic),
	)...)
	if err != nil {
		return err
	}
	defer session.Close()
	// Abort the previous transaction now. The group could not read its position while that is open.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		return fmt.Errorf("start the producer: %w", err)
	}

	for ctx.Err() == nil {
		fetches := session.PollRecords(ctx, 500)
		if err := checkPoll(fetches); err != nil {
			return err
		}
		if !fetches.Empty() {
			if err := invoice(ctx, session, fetches.Records()); err != nil {
				return err
			}
		}
	}
	return nil
}

// invoice runs one transaction.
func invoice(ctx context.Context, session *kgo.GroupTransactSession, orders []*kgo.Record) error {
	ctx, cancel := toFinish(ctx)
	defer cancel()
	if err := session.Begin(); err != nil {
		return fmt.Errorf("begin a transaction: %w", err)
	}
	results := make(chan error, len(orders))
	for _, r := range orders {
		bill := &kgo.Record{Topic: invoicesTopic, Key: r.Key, Value: fmt.Appendf(nil, "please pay for %s", r.Value)}
		session.Produce(ctx, bill, func(_ *kgo.Record, err error) { results <- err })
	}
	var writeErr error
	for i := 0; i < len(orders) && writeErr == nil; i++ {
		select {
		case writeErr = <-results:
		case <-ctx.Done(): // in an outage, a record that was sent gets no result
			writeErr = ctx.Err()
		}
	}
	committed, endErr := session.End(ctx, kgo.TransactionEndTry(writeErr == nil))
	if err := errors.Join(writeErr, endErr); err != nil {
		return fmt.Errorf("write %d invoices: %w", len(orders), err)
	}
	if !committed { // the session has gone back to the group's position
		log.Printf("a rebalance has aborted %d invoices; their orders will be read again", len(orders))
	}
	return nil
}
