package program

import "context"

// Transactor is a Client whose library has transactions.
type Transactor interface {
	Transact(ctx context.Context, cmd Command, out *Out) error
}

// Transaction is one of the transactions of a transact command.
type Transaction struct {
	// Values are to be written, unless the command has a source.
	Values [][]byte
	Commit bool
	// MayEnd is closed when the transaction may end.
	MayEnd <-chan struct{}
}

// Transactions returns the transactions of a command. The last one stays open until ctx ends.
func Transactions(ctx context.Context, cmd Command) []Transaction {
	now := make(chan struct{})
	close(now)
	out := make([]Transaction, len(cmd.Endings))
	for i, ending := range cmd.Endings {
		out[i] = Transaction{Commit: ending == "commit", MayEnd: now}
		for n := range cmd.Count {
			out[i].Values = append(out[i].Values, Value(cmd.First+i*cmd.Count+n))
		}
	}
	out[len(out)-1].MayEnd = ctx.Done()
	return out
}
