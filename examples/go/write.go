package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// writeOrders writes a record for each line, and returns how many were acknowledged. It stops at the first error.
func writeOrders(ctx context.Context, at addresses, in io.Reader) (written int, _ error) {
	if err := ensureTopic(ctx, at, ordersTopic, nil); err != nil {
		return 0, err
	}
	// Without the option, a record whose request got no answer would be retried for as long as the outage lasts.
	client, err := kgo.NewClient(clientOptions(at, kgo.AllowIdempotentProduceCancellation())...)
	if err != nil {
		return 0, err
	}
	defer client.Close()

	reading, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var writeErr error
	inputErr := forEachOrder(reading, in, func(line int, o order) {
		record := &kgo.Record{Topic: ordersTopic, Key: []byte(o.customer), Value: []byte(o.item)}
		// Ctrl-C only ends the input. The client calls one of these functions at a time.
		client.Produce(context.WithoutCancel(ctx), record, func(_ *kgo.Record, err error) {
			if err == nil {
				written++
			} else if writeErr == nil {
				writeErr = fmt.Errorf("line %d: %w; orders that were not acknowledged may still be stored", line, err)
				stop(errors.New("an order has failed"))
			}
		})
	})
	flushErr := client.Flush(context.WithoutCancel(ctx)) // returns when every record has its result
	return written, errors.Join(writeErr, inputErr, flushErr)
}

// forEachOrder parses lines until the input or ctx ends, and skips the empty ones.
func forEachOrder(ctx context.Context, in io.Reader, f func(line int, o order)) error {
	scanner, lines := bufio.NewScanner(in), make(chan string)
	go func() { // nothing can interrupt a read of standard input
		defer close(lines)
		for scanner.Scan() {
			select {
			case lines <- scanner.Text():
			case <-ctx.Done():
				return
			}
		}
	}()
	for number := 1; ; number++ {
		text, more := "", false
		select {
		case text, more = <-lines:
		case <-ctx.Done():
		}
		text = strings.TrimSpace(strings.TrimPrefix(text, "\uFEFF")) // Windows may begin a file with that mark
		customer, item, ok := strings.Cut(text, " ")
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("stopped before line %d: %w", number, context.Cause(ctx))
		case !more && scanner.Err() != nil:
			return fmt.Errorf("stopped before line %d: %w", number, scanner.Err())
		case !more:
			return nil
		case ok:
			f(number, order{customer, item})
		case text != "":
			return fmt.Errorf("stopped before line %d: it is %q, want CUSTOMER ITEM", number, text)
		}
	}
}
