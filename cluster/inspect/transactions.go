package inspect

import (
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// listTransactions gets the clients from all nodes, and everything else from the metadata.
func (a *Admin) listTransactions(ctx context.Context, n *cluster.Node,
	req adminapi.TransactionsRequest) ([]adminapi.Transaction, error) {
	sv := a.survey(ctx, n, adminapi.LocalRequest{Producers: true})
	return selectTransactions(sv, req, time.Now())
}

func selectTransactions(sv *survey.Survey, req adminapi.TransactionsRequest,
	now time.Time) ([]adminapi.Transaction, error) {
	selects := func(t *fsm.Transaction) bool { return req.All || t.Open != nil }
	if req.Topic != "" {
		topic, err := lookup.TopicNamed(sv.State, req.Topic)
		if err != nil {
			return nil, err
		}
		selects = func(t *fsm.Transaction) bool {
			return t.Open != nil && slices.ContainsFunc(t.Open.Ranges, func(r vtop.Range) bool { return r.Topic == topic.ID })
		}
	}
	producers, out := sv.Producers(), []adminapi.Transaction{}
	for t := range sv.State.Transactions() {
		if selects(t) {
			out = append(out, producers.Describe(sv.State, t, now))
		}
	}
	return out, nil
}

func (a *Admin) getTransaction(ctx context.Context, n *cluster.Node,
	req adminapi.TransactionRequest) (*adminapi.TransactionDetail, error) {
	sv := a.survey(ctx, n, adminapi.LocalRequest{Producers: true})
	t, err := lookup.TransactionNamed(sv.State, req.ID)
	if err != nil {
		return nil, err
	}
	return sv.Producers().Detail(sv.State, t, time.Now()), nil
}

// abortTransaction returns once the metadata has the decision. The leaders of the ranges write their markers right
// after.
func (a *Admin) abortTransaction(ctx context.Context, n *cluster.Node,
	req adminapi.TransactionRequest) (*adminapi.TransactionDetail, error) {
	producers := a.survey(ctx, n, adminapi.LocalRequest{Producers: true}).Producers()
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := n.CatchUp(ctx); err != nil {
		return nil, lookup.Refusal(err)
	}
	state := n.State()
	t, err := abortable(state, req)
	if err != nil {
		return nil, err
	}
	if err := n.AbortTransaction(ctx, t); err != nil {
		return nil, lookup.Refusal(err)
	}
	return producers.Detail(state, t, time.Now()), nil
}

func abortable(state *fsm.State, req adminapi.TransactionRequest) (*fsm.Transaction, error) {
	t, err := lookup.TransactionNamed(state, req.ID)
	switch {
	case err != nil:
		return nil, err
	case t.Open == nil:
		return nil, adminapi.Errorf(adminapi.CodeConflict, "transactional id %q has no open transaction: its state is %s",
			t.ID, t.KafkaState())
	case req.Number != 0 && req.Number != t.Number:
		return nil, adminapi.Errorf(adminapi.CodeConflict, "transaction %d of %q is open, not %d: nothing was aborted",
			t.Number, t.ID, req.Number).WithHint("vtopctl txn describe shows the open transaction")
	}
	return t, nil
}

// localProducers returns the most likely client of each transactional id among this node's connections.
func (a *Admin) localProducers() (out []adminapi.LocalProducer) {
	table := a.traffic.Load()
	if table == nil {
		return nil
	}
	all := survey.Producers{}
	for _, c := range table.Connections(true, time.Now()) {
		if c.TransactionalID != "" {
			all.Add(adminapi.LocalProducer{ID: c.TransactionalID, TransactionClient: adminapi.TransactionClient{
				ClientID: c.ClientID, Host: c.Host, Principal: c.Principal, Connected: !c.Closed,
				LastRequest: c.Active.UTC().Truncate(time.Millisecond)}})
		}
	}
	for id, client := range all {
		out = append(out, adminapi.LocalProducer{ID: id, TransactionClient: *client})
	}
	return out
}

// collectTransactions collects the cluster's transactions from the metadata, and the counts of this node's coordinator.
func (c *Collector) collectTransactions(state *fsm.State, out scrape) {
	ids, open := state.TransactionCount()
	oldest, now := time.Duration(0), time.Now()
	for t := range state.OpenTransactions() {
		oldest = max(oldest, survey.TransactionAge(t.Open, now))
	}
	out.gauge("transactional_ids", float64(ids), "Transactional ids of the cluster, including idle ones.")
	out.gauge("transactions_open", float64(open), "Open transactions of the cluster.")
	out.gauge("transaction_oldest_open_seconds", oldest.Seconds(),
		"Age of the oldest open transaction of the cluster, which holds back read_committed readers.")
	coordinator, err := c.node.Transactions()
	if err != nil {
		return
	}
	s := coordinator.Stats()
	out.counter("transactions_committed_total", s.Commits, "Commits of transactions that this node has acknowledged.")
	out.counter("transactions_aborted_total", s.Aborts, "Aborts by producers that this node has acknowledged.")
	out.counter("transactions_timed_out_total", s.Timeouts, "Transactions that this node has aborted after their timeout.")
}
