package console

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

type importsPage struct {
	Imports    []importView
	IdleTopics []string
}

type importView struct {
	adminapi.Import
	Sum     adminapi.ImportedRange
	Offsets string
	// List has the topics with an unknown or a high lag first.
	List list[importedTopic]
}

type importedTopic struct {
	Name   string
	Ranges int
	adminapi.ImportedRange
}

func showImports(s *source, r *http.Request) (p importsPage, _ error) {
	all, err := query(s, adminapi.ListImports, adminapi.ImportsRequest{})
	if fleet.HasCode(err, adminapi.CodeNotFound) { // a release without imports
		return p, nil
	} else if err != nil {
		return p, err
	}
	for _, i := range all.Imports {
		var topics []importedTopic
		for _, t := range i.Topics {
			topics = append(topics, importedTopic{t.Name, len(t.Ranges), display.SumOfImported(t)})
		}
		slices.SortStableFunc(topics, func(a, b importedTopic) int { return cmp.Compare(uint64(b.Lag), uint64(a.Lag)) })
		p.Imports = append(p.Imports, importView{i, display.SumOfImported(i.Topics...),
			display.StagedOffsets(i.OffsetsAt, i.OffsetsExcept), paged(r, "page-"+i.Name, topics, pageSize)})
	}
	p.IdleTopics = all.IdleTopics
	return p, nil
}
