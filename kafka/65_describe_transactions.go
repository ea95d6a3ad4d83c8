package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTransactions: v0
//
//   - vtop has no transactions, so every id gets TRANSACTIONAL_ID_NOT_FOUND.

func runDescribeTransactions(c *call, req *kmsg.DescribeTransactionsRequest, resp *kmsg.DescribeTransactionsResponse) {
	for _, id := range req.TransactionalIDs {
		st := kmsg.NewDescribeTransactionsResponseTransactionState()
		st.TransactionalID, st.ProducerID, st.ProducerEpoch, st.StartTimestamp = id, -1, -1, -1
		st.ErrorCode, _ = c.adminAnswer(refuse(kerr.TransactionalIDNotFound, "transactions are not supported"))
		resp.TransactionStates = append(resp.TransactionStates, st)
	}
}
