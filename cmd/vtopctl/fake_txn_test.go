package main

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// The transactional ids of the fake cluster: two with an open transaction, one of them with odd names, and an idle one.

func (f *fakeCluster) Transactions(_ context.Context,
	req adminapi.TransactionsRequest) ([]adminapi.Transaction, error) {
	const evil = "evil\x1b[2J"
	out := []adminapi.Transaction{
		{ID: "billing-1", State: "Ongoing", Number: 17, ProducerID: 4, TimeoutMS: 900_000, Coordinator: "n2", Ranges: 1,
			Started: time.Unix(60, 0), AgeMS: 5000,
			Client: &adminapi.TransactionClient{ClientID: "app", Host: "10.0.0.1", Principal: "User:a", Connected: true}},
		{ID: evil, State: "Ongoing", Started: time.Unix(1, 0), AgeMS: 64_000,
			Client: &adminapi.TransactionClient{ClientID: evil, Principal: evil}},
	}
	if req.All {
		out = append(out, adminapi.Transaction{ID: "idle", State: "CompleteAbort", Forced: true})
	}
	return out, nil
}

func (f *fakeCluster) Transaction(ctx context.Context,
	req adminapi.TransactionRequest) (*adminapi.TransactionDetail, error) {
	all, _ := f.Transactions(ctx, adminapi.TransactionsRequest{All: true})
	if req.ID == "evil" {
		req.ID = all[1].ID
	}
	for _, t := range all {
		if t.ID == req.ID && req.Number != 0 && req.Number != t.Number {
			return nil, adminapi.Errorf(adminapi.CodeConflict, "another transaction is open")
		} else if t.ID == req.ID {
			return &adminapi.TransactionDetail{Transaction: t, RangeList: []string{"orders/0"},
				Offsets: []adminapi.PendingOffset{{Group: t.ID, Topic: "payments", Range: 1, Offset: 90}}}, nil
		}
	}
	return nil, adminapi.Errorf(adminapi.CodeNotFound, "transactional id %q not found", req.ID)
}
