package program

import "context"

// Spreader is a Client that can write to several topics, and reports the outcome of each record.
type Spreader interface {
	Spread(ctx context.Context, cmd Command, out *Out) error
}

// Rounds calls send for each round of a spread command until ctx ends. A round has one value for each topic.
func Rounds(ctx context.Context, cmd Command, send func(values [][]byte)) {
	var round [][]byte
	Values(ctx, cmd, func(value []byte) {
		if round = append(round, value); len(round) == len(cmd.Topics) {
			send(round)
			round = nil
		}
	})
}

// Outcome reports that a record was delivered, or why it has failed.
func (o *Out) Outcome(value []byte, err error) {
	if err != nil {
		o.Warn("%v", err)
		return
	}
	o.Records(Read(0, -1, value))
}
