package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func txnCommand(o *options) *cobra.Command {
	cmd := parentCommand("txn", "List, describe and abort transactions", txnListCommand(o), txnDescribeCommand(o),
		txnAbortCommand(o))
	cmd.Aliases = []string{"transaction", "transactions"}
	return cmd
}

func txnListCommand(o *options) *cobra.Command {
	var req adminapi.TransactionsRequest
	cmd := &cobra.Command{
		Use: "list", Short: "List the open transactions, the oldest first", Args: cobra.NoArgs,
		Long: `Lists the open transactions, the oldest first. In each of its ranges, an open transaction holds back read_committed
readers from its first record on.`,
		Example: "  vtopctl txn list --topic orders",
		RunE: func(cmd *cobra.Command, _ []string) error {
			found, err := call(o, cmd, adminapi.ListTransactions, req)
			if err != nil {
				return err
			}
			slices.SortStableFunc(found, func(a, b adminapi.Transaction) int { return cmp.Compare(b.AgeMS, a.AgeMS) })
			return o.print(cmd, found, func(w io.Writer) { drawTransactions(w, found) })
		},
	}
	cmd.Flags().BoolVar(&req.All, "all", false, "also list the transactional ids that have no open transaction")
	cmd.Flags().StringVar(&req.Topic, "topic", "", "list only the open transactions that write to this topic")
	cmd.MarkFlagsMutuallyExclusive("all", "topic")
	return cmd
}

func drawTransactions(w io.Writer, found []adminapi.Transaction) {
	table(w, "ID STATE AGE TIMEOUT RANGES PRODUCER COORDINATOR CLIENT HOST", found, func(t adminapi.Transaction) row {
		age, client := "", cmp.Or(t.Client, &adminapi.TransactionClient{})
		if !t.Started.IsZero() {
			age = display.Seconds(t.AgeMS)
		}
		return row{t.ID, t.State, age, display.Seconds(t.TimeoutMS), t.Ranges, t.ProducerID, t.Coordinator, client.ClientID,
			client.Host}
	})
}

func txnDescribeCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "describe TRANSACTIONAL-ID",
		Short: "Show a transaction's client, ranges and offsets",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return show(o, cmd, adminapi.GetTransaction, adminapi.TransactionRequest{ID: args[0]}, drawTransaction)
		},
	}
}

func drawTransaction(w io.Writer, t *adminapi.TransactionDetail) {
	fmt.Fprintf(w, "transactional id %s, %s, transaction %d\n", plain.Text(t.ID), t.State, t.Number)
	fmt.Fprintf(w, "producer %d, epoch %d, timeout %s, coordinator %s\n", t.ProducerID, t.ProducerEpoch,
		display.Seconds(t.TimeoutMS), orDash(t.Coordinator))
	if c := t.Client; c != nil {
		connected := "disconnected"
		if c.Connected {
			connected = "connected"
		}
		fmt.Fprint(w, wrapped("client ", fmt.Sprintf("%s on %s (%s), %s, last request %s", orDash(plain.Text(c.ClientID)),
			plain.Text(c.Host), plain.Text(c.Principal), connected, display.Moment(c.LastRequest))))
	}
	switch {
	case !t.Started.IsZero():
		fmt.Fprintf(w, "open since %s (%s)\n", display.Moment(t.Started), display.Seconds(t.AgeMS))
	case t.Forced:
		fmt.Fprintf(w, "ended %s by a timeout, an operator or a recovery\n", display.Moment(t.LastUsed))
	default:
		fmt.Fprintf(w, "last used %s\n", display.Moment(t.LastUsed))
	}
	if len(t.RangeList) > 0 {
		fmt.Fprint(w, wrapped("ranges ", strings.Join(t.RangeList, ", ")))
	}
	if len(t.Offsets) > 0 {
		fmt.Fprintln(w)
		table(w, "GROUP RANGE PENDING-OFFSET", t.Offsets, func(p adminapi.PendingOffset) row {
			return row{p.Group, display.RangeName(p.Topic, p.Range), p.Offset}
		})
	}
}

const txnAbortHelp = `Aborts the open transaction of a transactional id in all its ranges, as its timeout would. read_committed readers skip
its records and continue, its offsets are discarded, and its producer cannot commit it.

If the producer can be restarted, do that instead. A Flink job commits the transactions of its last checkpoint when it
restarts, and loses their records if they were aborted.

Exit codes: 0 aborted, 1 unknown id, 2 usage error or no response, 3 refused: the transaction is not open.`

func txnAbortCommand(o *options) *cobra.Command {
	var req adminapi.TransactionRequest
	cmd := &cobra.Command{
		Use:     "abort TRANSACTIONAL-ID",
		Short:   "Abort an open transaction, so that readers can continue",
		Long:    txnAbortHelp,
		Example: "  vtopctl txn abort billing-1 --number 17",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if req.ID = args[0]; cmd.Flags().Changed("number") && req.Number < 1 {
				return usagef("--number %d: want the number that vtopctl txn describe shows, from 1", req.Number)
			}
			return show(o, cmd, adminapi.AbortTransaction, req, func(w io.Writer, t *adminapi.TransactionDetail) {
				fmt.Fprintf(w, "aborted transaction %d of %s after %s: %s, %s\n", t.Number, plain.Text(t.ID),
					display.Seconds(t.AgeMS), display.Counted(int64(t.Ranges), "range"),
					display.Counted(int64(len(t.Offsets)), "offset"))
			})
		},
	}
	cmd.Flags().Uint64Var(&req.Number, "number", 0, "abort only the transaction with this number, not a later one")
	return cmd
}
