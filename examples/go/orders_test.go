package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const orderCount = 2000

// The leader dies while orders are written and read. Each is stored once, and the group gets them in sequence.
func TestOrders_SurviveAKilledLeader(t *testing.T) {
	cluster, at := start(t)
	var read collector
	stop := background(t, func(ctx context.Context) error { return readOrders(ctx, at, read.add) })

	want := writeThroughAKill(t, cluster, at, read.count)

	eventually(t, "the group has all orders", func() bool { return len(distinct(read.all())) == orderCount })
	stop()
	expect(t, "read", distinct(read.all()), want)
	expect(t, "stored", stored(t, at, ordersTopic), want)
}

func TestRead_RepeatsAnOrderThatHasFailed(t *testing.T) {
	_, at := start(t)
	write(t, at, "ann book\nann lamp\n")
	for _, want := range []int{2, 1} { // the second reader begins at the lamp
		var read collector
		err := readOrders(t.Context(), at, func(o order) error {
			if err := read.add(o); o.item != "lamp" {
				return err
			}
			return io.ErrShortWrite
		})
		if !errors.Is(err, io.ErrShortWrite) || read.count() != want {
			t.Errorf("got %v and %v, want %d orders and the handler's error", read.all(), err, want)
		}
	}
}

func TestWrite_SaysWhereItHasStopped(t *testing.T) {
	_, at := start(t)
	written, err := writeOrders(t.Context(), at, strings.NewReader("ann book\r\n\nbob\ncat lamp\n"))
	if written != 1 || err == nil || !strings.Contains(err.Error(), "line 3") {
		t.Errorf("got %d orders and %v, want 1 and an error about line 3", written, err)
	}
	expect(t, "stored", stored(t, at, ordersTopic), []order{{"ann", "book"}})
}

func TestInvoices_AreWrittenExactlyOnce(t *testing.T) {
	cluster, at := start(t)
	cluster.CreateTopic(t, invoicesTopic, 3)
	stop := background(t, func(ctx context.Context) error { return writeInvoices(ctx, at, "test") })
	invoiced := func() int { return len(stored(t, at, invoicesTopic)) }

	want := writeThroughAKill(t, cluster, at, invoiced)

	eventually(t, "all orders have invoices", func() bool { return invoiced() >= orderCount })
	stop()
	for i := range want {
		want[i].item = "please pay for " + want[i].item
	}
	expect(t, "invoiced", stored(t, at, invoicesTopic), want)
}

func TestShip_RetriesAndGivesUp(t *testing.T) {
	cluster, at := start(t)
	var shipped collector
	failedOnce := false
	write(t, at, "invalid pony\nunlucky book\ndoomed lamp\n")
	background(t, func(ctx context.Context) error {
		return shipOrders(ctx, at, func(o order) error {
			switch {
			case o.customer == "invalid":
				return errInvalidOrder
			case o.customer == "doomed", o.customer == "unlucky" && !failedOnce:
				failedOnce = failedOnce || o.customer == "unlucky"
				return errTryAgain
			}
			return shipped.add(o)
		})
	})

	want := append(writeThroughAKill(t, cluster, at, shipped.count), order{"unlucky", "book"})

	eventually(t, "all good orders are shipped", func() bool { return len(distinct(shipped.all())) == len(want) })
	eventually(t, "two orders are given up", func() bool { return len(distinct(stored(t, at, lettersTopic))) >= 2 })
	expect(t, "given up", distinct(stored(t, at, lettersTopic)), []order{{"invalid", "pony"}, {"doomed", "lamp"}})
}

// A broken worker stops, and leaves its orders to the next one, however often it is restarted.
func TestShip_GivesNothingUpWhenItIsBroken(t *testing.T) {
	_, at := start(t)
	write(t, at, "ann book\nann lamp\nbob book\n")
	broken := func(order) error { return io.ErrShortWrite }
	for restart := range 3 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		err := shipOrders(ctx, at, broken)
		if cancel(); !errors.Is(err, io.ErrShortWrite) {
			t.Fatalf("got %v after %d restarts, want the worker's error", err, restart)
		}
	}
	expectUnspent(t, at, 3)
}

func TestShip_GivesNothingUpWhenItIsStuck(t *testing.T) {
	_, at := start(t)
	write(t, at, "ann book\nann lamp\nbob book\n")
	stuck := func(order) error { <-t.Context().Done(); return nil }
	if err := shipOrders(t.Context(), at, stuck); err == nil {
		t.Fatal("the worker has ended without an error")
	}
	expectUnspent(t, at, 3)
}

// expectUnspent checks that the queue has some orders, and that each gets its first delivery.
func expectUnspent(t *testing.T, at addresses, orders int) {
	client, err := kgo.NewClient(clientOptions(at, kgo.ShareGroup(shippingGroup), kgo.ConsumeTopics(ordersTopic))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for orders > 0 && ctx.Err() == nil {
		for r := range client.PollFetches(ctx).RecordsAll() {
			if orders--; r.DeliveryCount() != 1 {
				t.Errorf("%v comes for delivery %d, want 1", orderOf(r), r.DeliveryCount())
			}
		}
	}
	if orders > 0 {
		t.Errorf("%d orders are missing", orders)
	}
}

func TestStatus_AsksAnotherNode(t *testing.T) {
	cluster, at := start(t)
	if err := setUpQueue(t.Context(), at); err != nil {
		t.Fatal(err)
	}
	cluster.Nodes()[0].Kill()
	eventually(t, "the status reports the killed node", func() bool {
		var out strings.Builder
		if err := printStatus(t.Context(), at, &out); err != nil {
			t.Fatal(err)
		}
		return strings.Contains(out.String(), "cluster: degraded")
	})
}
