package importer

import (
	"maps"
	"slices"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Problems returns the lasting reasons why this node cannot copy records.
func (s *Service) Problems() (out []adminapi.Problem) {
	local := s.Local(adminapi.ImportsRequest{})
	for _, name := range slices.Sorted(maps.Keys(local)) {
		for _, r := range local[name].Problems {
			out = append(out, adminapi.Problem{Kind: kind.ImportStuck, Subject: "import " + name,
				Message: r.Subject + ": " + r.Message, Hint: r.Hint})
		}
	}
	return out
}

// StayedBehind returns a problem for the clients that still use the source after their move.
func StayedBehind(st *fsm.State) (out []adminapi.Problem) {
	for i := range inside.Of(st).Imports() {
		for _, f := range inside.Of(st).Moves().Of(i.Name).Report.Behind {
			out = append(out, adminapi.Problem{Kind: kind.ImportBehind, Subject: "import " + i.Name,
				Message: f.Subject + ": " + f.Message, Hint: f.Hint})
		}
	}
	return out
}
