package importer

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Answers has the results of Local on the nodes that have answered, and says which nodes are alive.
type Answers struct {
	Locals map[vtop.NodeName]map[string]adminapi.LocalImport
	Alive  func(vtop.NodeName) bool
}

// Describe combines the metadata with the answers.
func (a Answers) Describe(st *fsm.State) *adminapi.Imports {
	out := &adminapi.Imports{Imports: []adminapi.Import{}, IdleTopics: []string{}}
	topics, unreported := map[string][]adminapi.ImportedTopic{}, map[string][]failure{}
	for t := range st.Topics() {
		if name := t.ImportName(); name != "" {
			topic, failures := a.describeTopic(st, t)
			topics[name], unreported[name] = append(topics[name], topic), append(unreported[name], failures...)
		} else if t.Source != nil {
			out.IdleTopics = append(out.IdleTopics, t.Name)
		}
	}
	for i := range st.Imports() {
		one := adminapi.Import{Name: i.Name, SourceCluster: i.Cluster, StartedAt: time.UnixMilli(i.StartedAt).UTC(),
			Topics: append([]adminapi.ImportedTopic{}, topics[i.Name]...), Problems: []adminapi.Reason{},
			Settings: adminapi.ImportSettings{ImportSource: adminapi.ImportSource{From: i.Brokers, Login: i.Login},
				Topics: i.Topics, Exclude: i.Exclude, Replicas: int(i.Factor), MaxRate: i.Rate, SkipMissed: i.SkipMissed}}
		for _, node := range slices.Sorted(maps.Keys(a.Locals)) {
			if local := a.Locals[node][i.Name]; local.StartedAt.Equal(one.StartedAt) {
				one.Searched = one.Searched || local.Searched
				one.Problems = addProblems(one.Problems, local.Problems, node)
				if local.Checked {
					one.Checked, one.Obstacles, one.Unwatched = true, local.Obstacles, local.Unwatched
				}
			}
		}
		one.Problems = append(one.Problems, reasonsOf(unreported[i.Name])...)
		describeMove(st, &one)
		out.Imports = append(out.Imports, one)
	}
	return out
}

func describeMove(st *fsm.State, out *adminapi.Import) {
	move := st.Moves().Of(out.Name)
	out.MovedGroups = append([]string{}, slices.Sorted(maps.Keys(move.Groups))...)
	out.OpenedTopics = append([]string{}, slices.Sorted(maps.Keys(move.Opened))...)
	out.Obstacles, out.StayedBehind = append([]adminapi.Reason{}, out.Obstacles...), []adminapi.Reason{}
	for _, f := range move.Report.Behind {
		out.StayedBehind = append(out.StayedBehind, adminapi.Reason{Subject: f.Subject, Message: f.Message, Hint: f.Hint})
	}
	if out.OffsetsExcept = move.Report.Except; move.Report.StagedAt != 0 {
		out.OffsetsAt = time.UnixMilli(move.Report.StagedAt).UTC()
	}
	if err := requireMoves(st); err != nil {
		out.Checked, out.Obstacles = true, reasonsOf([]failure{{"this cluster", err}})
	} else if move.FinishedAt != 0 && len(out.Topics) == 0 {
		out.Obstacles, out.WatchedUntil = out.Obstacles[:0], time.UnixMilli(move.FinishedAt).Add(imports.WatchFor).UTC()
	}
}

// addProblems says only once what several nodes report.
func addProblems(list, reported []adminapi.Reason, node vtop.NodeName) []adminapi.Reason {
	for _, r := range reported {
		r.Subject += " on " + string(node)
		if i := slices.IndexFunc(list, func(o adminapi.Reason) bool { return o.Message == r.Message }); i >= 0 {
			list[i].Subject += "; " + r.Subject
		} else {
			list = append(list, r)
		}
	}
	return list
}

// describeTopic also returns the problems of ranges that no node reports.
func (a Answers) describeTopic(st *fsm.State, t *fsm.Topic) (out adminapi.ImportedTopic, failures []failure) {
	out = adminapi.ImportedTopic{Name: t.Name, SourceID: t.Source.ID.String(),
		Compacted: topicconfig.Parse(t.Source.Settings).Compact}
	id := t.ID.String()
	for rg := range st.RangesOfTopic(t.ID) {
		reported := a.Locals[rg.Lease.Holder][t.Source.Import].Ranges[id]
		if i, ok := slices.BinarySearchFunc(reported, rg.ID.Index,
			func(r adminapi.ImportedRange, index int32) int { return cmp.Compare(r.Range, index) }); ok {
			out.Ranges = append(out.Ranges, reported[i])
		} else {
			out.Ranges = append(out.Ranges, adminapi.ImportedRange{Range: rg.ID.Index, End: int64(rg.Floor),
				Lag: adminapi.Unknown, AgeMS: adminapi.Unknown, Missed: rg.Copy.Missed, Stopped: rg.Copy.Stopped != "",
				SourceEnd: adminapi.Unknown, Error: cmp.Or(rg.Copy.Stopped, "no node reports that it copies the range")})
			if err := a.whyLeaderless(rg); err != nil {
				failures = append(failures, failure{st.RangeName(rg.ID), err})
			}
		}
	}
	return out, failures
}

// whyLeaderless returns nil if a failover can continue the copy.
func (a Answers) whyLeaderless(rg *fsm.Range) error {
	if rg.Copy.Stopped != "" {
		return stopped(rg.Copy)
	}
	able := slices.DeleteFunc(rg.Voters(), func(v fsm.Replica) bool {
		return !v.CanVote() || a.Locals[v.Node] == nil && !a.Alive(v.Node)
	})
	if len(able) > len(rg.Voters())/2 {
		return nil
	}
	return failedHere("copy the range", errors.New("too many of its replicas are down or lost"))
}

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
	for i := range st.Imports() {
		for _, f := range st.Moves().Of(i.Name).Report.Behind {
			out = append(out, adminapi.Problem{Kind: kind.ImportBehind, Subject: "import " + i.Name,
				Message: f.Subject + ": " + f.Message, Hint: f.Hint})
		}
	}
	return out
}
