package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListTransactions: v0-2
//
//   - vtop has no transactions, so the list is empty. As in Kafka, the response lists any unknown state filters.

// transactionStates are the valid values of a state filter.
var transactionStates = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort",
	"Dead", "PrepareEpochFence"}

func runListTransactions(_ *call, req *kmsg.ListTransactionsRequest, resp *kmsg.ListTransactionsResponse) {
	for _, name := range req.StateFilters {
		if !slices.Contains(transactionStates, name) {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
		}
	}
}
