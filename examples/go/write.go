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

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	inputErr := forEachOrder(ctx, in, func(line int, o order) {
		record := &kgo.Record{Topic: ordersTopic, Key: []byte(o.customer), Value: []byte(o.item)}
		client.Produce(ctx, record, func(_ *kgo.Record, err error) { // the client calls one of these at a time
			if err != nil {
				fail(fmt.Errorf("line %d: %w; orders that were not acknowledged may still be stored", line, err))
				return
			}
			written++
		})
	})
	flushErr := client.Flush(context.WithoutCancel(ctx)) // returns when every record has its result
	return written, errors.Join(context.Cause(ctx), inputErr, flushErr)
}

// forEachOrder parses lines until the input or ctx ends, and skips the empty ones.
func forEachOrder(ctx context.Context, in io.Reader, f func(line int, o order)) error {
	lines, number := bufio.NewScanner(in), 1
	for ; ctx.Err() == nil && lines.Scan(); number++ {
		text := strings.TrimSpace(strings.TrimPrefix(lines.Text(), "\uFEFF")) // Windows may begin a file with that mark
		if text == "" {
			continue
		}
		customer, item, ok := strings.Cut(text, " ")
		if !ok {
			return fmt.Errorf("line %d is %q: want CUSTOMER ITEM; no later line was written", number, text)
		}
		f(number, order{customer, item})
	}
	if err := lines.Err(); err != nil {
		return fmt.Errorf("read line %d: %w; no later line was written", number, err)
	}
	return nil
}
