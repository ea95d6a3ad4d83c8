// Command orders is an example of an application on vtop, with the client franz-go.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

const usage = `usage: orders COMMAND
  write     write the lines "CUSTOMER ITEM" of standard input as orders
  read      print the orders, as a member of a consumer group
  invoice   write exactly one invoice for each order, in transactions
  ship      ship the orders, as a worker of a queue with dead letters
  status    print the health of the cluster and the lag of its groups
The variables BOOTSTRAP and ADMIN have the addresses. The defaults are those of vtopd dev.`

// addresses name several nodes, because any one may be down.
type addresses struct{ kafka, admin []string }

func main() {
	log.SetFlags(0)
	log.SetPrefix("orders: ")
	if len(os.Args) != 2 {
		log.Fatal(usage)
	}
	if err := run(os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func run(command string) error {
	at := addresses{
		kafka: strings.Split(cmp.Or(os.Getenv("BOOTSTRAP"), "127.0.0.1:9092,127.0.0.1:9192,127.0.0.1:9292"), ","),
		admin: strings.Split(cmp.Or(os.Getenv("ADMIN"), "127.0.0.1:9642,127.0.0.1:9742,127.0.0.1:9842"), ","),
	}
	signal.Ignore(syscall.SIGPIPE) // a closed pipe is then an error, after which we leave our group
	switch command {
	case "write":
		written, err := writeOrders(untilSignal(), at, os.Stdin)
		fmt.Println("wrote", written, "orders")
		return err
	case "read":
		return readOrders(untilSignal(), at, func(o order) error {
			_, err := fmt.Println(o.customer, o.item)
			return err
		})
	case "invoice":
		host, err := os.Hostname()
		if err != nil {
			return err
		}
		return writeInvoices(untilSignal(), at, cmp.Or(os.Getenv("INSTANCE"), host))
	case "ship":
		return shipOrders(untilSignal(), at, ship)
	case "status":
		return printStatus(context.Background(), at, os.Stdout)
	}
	return fmt.Errorf("unknown command %q\n%s", command, usage)
}

// untilSignal returns a context that ends with Ctrl-C or SIGTERM. A second signal ends the process.
func untilSignal() context.Context {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	return ctx
}

// ship stands for the real work on an order.
func ship(o order) error {
	if o.item != "book" && o.item != "lamp" {
		return fmt.Errorf("%w: we sell book and lamp, not %q", errInvalidOrder, o.item)
	}
	_, err := fmt.Println("shipped a", o.item, "to", o.customer)
	return err
}
