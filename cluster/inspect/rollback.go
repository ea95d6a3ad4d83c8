package inspect

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/rollback"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// setAsideProblems describes the committed data that the cluster has lost, and that this node has kept.
func setAsideProblems(state *fsm.State, files []rollback.Kept) (out []adminapi.Problem) {
	const cause = ", probably because a majority ran on old copies of its disks"
	for _, f := range files {
		p := adminapi.Problem{Kind: kind.SetAside, Subject: "metadata",
			Message: fmt.Sprintf("the cluster has lost the committed Raft entries %d to %d%s", f.First, f.Last, cause),
			Hint: fmt.Sprintf("%s on that node lists them: repeat the changes of topics, users and ACLs, then delete "+
				"the file", f.Path)}
		if f.Range != (vtop.Range{}) {
			p.Subject = state.RangeName(f.Range)
			p.Message = fmt.Sprintf("the cluster has lost acknowledged records%s; offsets %d to %d were set aside", cause,
				f.First, f.Last)
			p.Hint = fmt.Sprintf("on that node, 'vtopctl segment export %s' prints them for 'vtopctl topic produce'; "+
				"then delete the file", f.Path)
		}
		out = append(out, p)
	}
	return out
}
