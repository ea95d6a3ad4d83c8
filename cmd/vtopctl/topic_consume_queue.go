package main

import (
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/records"
)

var verdicts = map[string]records.Verdict{"accept": records.Accept, "release": records.Release,
	"reject": records.Reject}

// checkQueue refuses the flags that a queue cannot follow. It comes after parseFilter.
func (f *consumeFlags) checkQueue(cmd *cobra.Command) error {
	q, changed := &f.query, cmd.Flags().Changed
	switch {
	case !f.queue && changed("ack"):
		return usagef("--ack needs --queue: a consumer group commits offsets instead")
	case !f.queue:
		return nil
	case q.Group == "":
		return usagef("--queue needs --group, the id of the share group")
	case q.Peek:
		return usagef("--no-commit does not work with --queue, where each delivery counts: read without --group")
	case q.Range != records.AnyRange:
		return usagef("a queue assigns the ranges to its members: name only the topic")
	case q.Filter.Selects() || changed("filter"):
		return usagef("a search does not work with --queue, because the other records would use up their deliveries: " +
			"search without --group")
	case changed("isolation-level"):
		return usagef("--isolation-level does not work with --queue: the group's share.isolation.level applies")
	case q.Follow && verdicts[f.ack] == records.Release:
		return usagef("--ack release does not work with --follow: the records would return until they are given up")
	}
	for _, flag := range []string{"from", "until", "offset", "last", "from-beginning"} {
		if changed(flag) {
			return usagef("--%s does not work with --queue, because the group chooses the records: vtopctl group "+
				"offsets reset moves it", flag)
		}
	}
	q.Ack = verdicts[f.ack]
	return nil
}
