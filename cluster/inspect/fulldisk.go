package inspect

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const kindFullDisk = "disk_full"

const fullDiskHint = "delete topics (vtopctl topic delete) or other files, or add space; writes then resume " +
	"without a restart"

func fullDiskProblem(node string, d *adminapi.LocalFullDisk) adminapi.Problem {
	missing := "more space" // the reserve is free, but buffered records or the Raft log do not fit
	if d.FreeBytes < d.NeededBytes {
		missing = humanize.IBytes(d.NeededBytes-d.FreeBytes) + " more"
	}
	message := fmt.Sprintf("%s needs %s (%s free, %s reserve). Until then the node accepts no records; reads continue",
		d.Path, missing, humanize.IBytes(d.FreeBytes), humanize.IBytes(d.NeededBytes))
	if d.RaftBytes > 0 {
		message += fmt.Sprintf(", and %s are set aside for deleting topics and moving leases",
			humanize.IBytes(uint64(d.RaftBytes)))
	}
	return adminapi.Problem{Kind: kindFullDisk, Subject: node, Node: node, Message: message, Hint: fullDiskHint}
}

// noSpace reports whether the free space of a node is below its reserve.
func (p *picture) noSpace(name vtop.NodeName) bool {
	l := p.locals[name]
	return l != nil && l.FullDisk != nil && l.FullDisk.FreeBytes < l.FullDisk.NeededBytes
}
