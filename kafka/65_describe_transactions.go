package kafka

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
)

// DescribeTransactions: v0
//
//   - vtop has no transactions, so every id gets TRANSACTIONAL_ID_NOT_FOUND.

func runDescribeTransactions(c *call, req *kmsg.DescribeTransactionsRequest, resp *kmsg.DescribeTransactionsResponse) {
	for _, id := range req.TransactionalIDs {
		st := kmsg.NewDescribeTransactionsResponseTransactionState()
		st.TransactionalID, st.ProducerID, st.ProducerEpoch, st.StartTimestamp = id, -1, -1, -1
		st.ErrorCode, _ = c.adminAnswer(cmp.Or(c.frame.authorize(acl.TransactionalID, id),
			refuse(kerr.TransactionalIDNotFound, "transactions are not supported")))
		resp.TransactionStates = append(resp.TransactionStates, st)
	}
}
