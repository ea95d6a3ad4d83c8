package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// transactions lists the open transactions, the oldest first.
func showTransactions(s *source, r *http.Request) (list[adminapi.Transaction], error) {
	open, err := query(s, adminapi.ListTransactions, adminapi.TransactionsRequest{})
	open = slices.SortedStableFunc(slices.Values(open), func(a, b adminapi.Transaction) int {
		return cmp.Compare(b.AgeMS, a.AgeMS)
	})
	return searched(r, open, pageSize, func(t adminapi.Transaction) string { return t.ID }), err
}

type transactionPage struct {
	*adminapi.TransactionDetail
	List list[string]
	// Readers read a topic of the transaction. Nodes don't report which of them use read_committed.
	Readers list[adminapi.KafkaClient]
	// Silent has the nodes whose readers are missing.
	Silent  []string
	Pending list[adminapi.PendingOffset]
}

func showTransaction(s *source, r *http.Request) (p transactionPage, _ error) {
	id, err := required(r, "id")
	if err != nil {
		return p, err
	}
	if p.TransactionDetail, err = query(s, adminapi.GetTransaction, adminapi.TransactionRequest{ID: id}); err != nil {
		return p, err
	}
	clients, err := query(s, adminapi.ListClients, adminapi.ClientsRequest{})
	if err != nil {
		return p, err
	}
	written := map[string]bool{}
	for _, name := range p.RangeList {
		topic, _, _ := strings.Cut(name, "/")
		written[topic] = true
	}
	var readers []adminapi.KafkaClient
	for _, c := range clients.Clients {
		c.Topics = slices.DeleteFunc(slices.Clone(c.Topics), func(t adminapi.ClientTopic) bool {
			return !t.Reads || !written[t.Topic]
		})
		if len(c.Topics) > 0 {
			readers = append(readers, c)
		}
	}
	p.List, p.Readers = paged(r, "page", p.RangeList, pageSize), paged(r, "clients", readers, 20)
	p.Pending, p.Silent = paged(r, "offsets", p.Offsets, pageSize), clients.Silent
	return p, nil
}
