package inspect

import (
	"fmt"

	"github.com/vtop-log/vtop/cluster/wallclock"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const kindClock = "clock_differs"

// clockProblem describes a wall clock that differs from the clocks of the Raft voters.
func clockProblem(doubt *wallclock.DiffersError) adminapi.Problem {
	p := adminapi.Problem{
		Kind: kindClock, Subject: "clock",
		Message: doubt.Error() + ": time-based retention of records and committed offsets is suspended on this node",
		Hint: "check the time synchronisation of the node (timedatectl, chronyc tracking); retention resumes once " +
			"the clocks agree",
	}
	if doubt.Set != 0 {
		p.Hint += fmt.Sprintf("; if the new time is right, restart vtopd, or wait %s", roughly(doubt.Left))
	}
	return p
}
