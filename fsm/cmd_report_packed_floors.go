package fsm

import (
	"slices"

	"github.com/vtop-log/vtop/internal/feature"
)

// ReportPackedFloors is ReportFloors in a compact encoding (floor_packing.go). The encoding is shortest if the items
// are ordered by range.
//
//	op            42, since level 3
//	proposed by   the lease holder, instead of ReportFloors
//	precondition  as for ReportFloors
//	effect        as for ReportFloors. The outcome has no items if none was refused, because they would be several times
//	              as long as the command
//	refused       as for ReportFloors
//	a repeat      changes nothing and succeeds
type ReportPackedFloors struct {
	Items packedFloors `cbor:"1,keyasint,omitempty"`
}

func (c *ReportPackedFloors) check(s *shape) { (&ReportFloors{Items: c.Items}).check(s) }

func (c *ReportPackedFloors) apply(d *draft) Outcome {
	out := (&ReportFloors{Items: c.Items}).apply(d)
	if !slices.ContainsFunc(out.Items, func(item Item) bool { return item.Refusal != nil }) {
		out.Items = nil
	}
	return out
}

// FloorCommand returns the shortest command that reports the items at the given feature level.
func FloorCommand(level Level, items []FloorReport) Command {
	if feature.Enabled(feature.PackedFloors, level) {
		return &ReportPackedFloors{Items: items}
	}
	return &ReportFloors{Items: items}
}

// FloorsOf returns the floors that a command reports. ok is false for all other commands, and for nil.
func FloorsOf(cmd Command) (items []FloorReport, ok bool) {
	switch c := cmd.(type) {
	case *ReportFloors:
		return c.Items, true
	case *ReportPackedFloors:
		return c.Items, true
	}
	return nil, false
}
