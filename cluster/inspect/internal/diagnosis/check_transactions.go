package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// An open transaction becomes a problem after longTransaction, or after abandonedTransaction if its client is not
// connected. A healthy Flink job keeps one open for its checkpoint interval, which is often several minutes.
const (
	longTransaction      = 5 * time.Minute
	abandonedTransaction = 30 * time.Second
)

// CheckTransactions reports the transactions that hold readers back for too long, the oldest first.
func (d Diagnosis) CheckTransactions(s *adminapi.Status, now time.Time) {
	producers := d.Producers()
	var long []*fsm.Transaction
	for t := range d.State.OpenTransactions() {
		limit := abandonedTransaction
		if c := producers[plain.Valid(t.ID)]; c != nil && c.Connected {
			limit = longTransaction
		}
		if survey.TransactionAge(t.Open, now) >= limit {
			long = append(long, t)
		}
	}
	slices.SortStableFunc(long, func(a, b *fsm.Transaction) int { return cmp.Compare(a.Open.At, b.Open.At) })
	listed := 0
	for _, t := range long {
		detail := producers.Detail(d.State, t, now)
		if len(detail.RangeList) == 0 && len(detail.Offsets) == 0 {
			continue
		}
		s.Problems = append(s.Problems, transactionProblem(detail))
		if listed++; listed == survey.MaxListed {
			break
		}
	}
}

func transactionProblem(t *adminapi.TransactionDetail) adminapi.Problem {
	age, timeout := time.Duration(t.AgeMS)*time.Millisecond, time.Duration(t.TimeoutMS)*time.Millisecond
	client := "no node that responded knows its client"
	if c := t.Client; c != nil && c.Connected {
		client = fmt.Sprintf("its client is %q on %s", c.ClientID, plain.Text(c.Host))
	} else if c != nil {
		client = fmt.Sprintf("its client %q on %s has disconnected", c.ClientID, plain.Text(c.Host))
	}
	readers := "read_committed readers of " + phrase.SomeOf(t.RangeList)
	if len(t.RangeList) == 0 {
		readers = "new members of group " + plain.Text(t.Offsets[0].Group)
	}
	ends := "its timeout has passed, but starts again when the node of its coordinator restarts"
	if age < timeout {
		ends = "otherwise it times out in " + phrase.Roughly(timeout-age)
	}
	return adminapi.Problem{Kind: kind.TransactionOpen, Subject: plain.Text(t.ID),
		Message: fmt.Sprintf("transaction %s has been open for %s and holds back %s; %s", plain.Text(t.ID),
			phrase.Roughly(age), readers, client),
		Hint: fmt.Sprintf("restart its producer, or discard its records with vtopctl txn abort %s; %s",
			phrase.Argument(t.ID, "ID"), ends)}
}
