package kafka

import (
	"errors"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// ListTransactions: v0-2
//
//   - A node lists the ids that it coordinates and that the client may describe. Clients ask all nodes.
//   - The filter for the duration (v1) matches only open transactions. The pattern (v2) must match the complete id.
//   - As in Kafka, the response lists any unknown state filters.

// transactionStates are the valid values of a state filter.
var transactionStates = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort",
	"Dead", "PrepareEpochFence"}

// maxIDPattern is the longest pattern in bytes. It is matched against every id.
const maxIDPattern = 1024

func runListTransactions(c *call, req *kmsg.ListTransactionsRequest, resp *kmsg.ListTransactionsResponse) {
	unknown := slices.DeleteFunc(slices.Clone(req.StateFilters),
		func(name string) bool { return slices.Contains(transactionStates, name) })
	found, err := c.listTransactions(req)
	if errors.Is(err, errNoTransactions) {
		err = nil
	}
	if resp.ErrorCode = c.transactionCode(err); err == nil {
		resp.TransactionStates, resp.UnknownStateFilters = found, unknown
	}
}

func (c *call) listTransactions(req *kmsg.ListTransactionsRequest) ([]kmsg.ListTransactionsResponseTransactionState,
	error) {
	coordinator, err := c.transactions()
	if err != nil {
		return nil, err
	}
	matches, err := transactionFilter(c.node, req)
	if err != nil {
		return nil, err
	}
	state, err := coordinator.Read(c)
	if err != nil {
		return nil, err
	}
	var served [fsm.GroupSlots]bool
	for slot := range fsm.Slot(fsm.GroupSlots) {
		err := coordinator.Serves(slot)
		if served[slot] = err == nil; err != nil && !errors.Is(err, group.ErrNotCoordinator) {
			return nil, err
		}
	}
	listed := func(t *fsm.Transaction) bool {
		return served[fsm.TransactionSlot(t.ID)] && matches(t) && c.frame.sees(acl.TransactionalID, t.ID)
	}
	const fields = 32 // of an entry, without its id
	var found []*fsm.Transaction
	size := 0
	for t := range state.Transactions() {
		if listed(t) {
			found, size = append(found, t), size+fields+len(t.ID)
		}
	}
	c.reserve(size * encodingCost)
	out := make([]kmsg.ListTransactionsResponseTransactionState, len(found))
	for i, t := range found {
		out[i].TransactionalID, out[i].ProducerID, out[i].TransactionState = t.ID, t.Producer.ID, t.KafkaState()
	}
	return out, nil
}

// transactionFilter returns a function that reports whether an id passes all filters of the request.
func transactionFilter(node Node, req *kmsg.ListTransactionsRequest) (func(*fsm.Transaction) bool, error) {
	var pattern *regexp.Regexp
	if p := req.TransactionalIDPattern; p != nil && *p != "" {
		if len(*p) > maxIDPattern {
			return nil, refusef(kerr.InvalidRegularExpression, "the pattern has %d bytes, at most %d", len(*p), maxIDPattern)
		}
		var err error
		if pattern, err = regexp.Compile(*p); err != nil {
			return nil, refuse(kerr.InvalidRegularExpression, err.Error())
		}
		pattern.Longest()
	}
	slices.Sort(req.StateFilters)
	slices.Sort(req.ProducerIDFilters)
	now := node.Now().UnixMilli()
	return func(t *fsm.Transaction) bool {
		_, inState := slices.BinarySearch(req.StateFilters, t.KafkaState())
		_, ofProducer := slices.BinarySearch(req.ProducerIDFilters, t.Producer.ID)
		return (inState || len(req.StateFilters) == 0) && (ofProducer || len(req.ProducerIDFilters) == 0) &&
			(req.DurationFilterMillis < 0 || t.Open != nil && now-t.Open.At > req.DurationFilterMillis) &&
			(pattern == nil || pattern.FindString(t.ID) == t.ID)
	}, nil
}
