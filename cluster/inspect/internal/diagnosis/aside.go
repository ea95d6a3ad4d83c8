package diagnosis

import (
	"fmt"
	"maps"
	"slices"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/cluster/internal/aside"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// addSetAside adds up what the nodes have set aside. It is no problem, but gets a note, except for the small files
// that ordinary elections leave.
func (d Diagnosis) addSetAside(s *adminapi.Status) {
	var all adminapi.SetAsideSummary
	var nodes []string
	for _, name := range slices.Sorted(maps.Keys(d.Locals)) {
		own := d.Locals[name].SetAside
		if own == nil {
			continue
		}
		all = adminapi.SetAsideSummary{Count: all.Count + own.Count, Bytes: all.Bytes + own.Bytes,
			DeletableBytes: all.DeletableBytes + own.DeletableBytes, Items: append(all.Items, own.Items...)}
		if slices.ContainsFunc(own.Items, func(i adminapi.SetAside) bool { return i.Cause != string(aside.RaftEntries) }) {
			nodes = append(nodes, string(name))
		}
	}
	if all.Count > 0 {
		s.SetAside = &all
	}
	if len(nodes) == 0 {
		return
	}
	next := "vtopctl aside list says why they are kept"
	if all.DeletableBytes > 0 {
		next = fmt.Sprintf("vtopctl aside list shows them, and vtopctl aside prune deletes the %s that may go",
			humanize.IBytes(uint64(all.DeletableBytes)))
	}
	s.Notes = append(s.Notes, fmt.Sprintf("Files of %s are set aside on %s. %s", humanize.IBytes(uint64(all.Bytes)),
		phrase.SomeOf(nodes), next))
}
