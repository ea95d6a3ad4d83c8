package restore

import (
	"slices"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Clients know a topic by its name. So a topic that gets its name back also gets its groups, and its new records begin
// above all offsets that those clients may have seen.

// keepsNames reports whether the topics of a request get the names that clients know them by.
func keepsNames(req adminapi.RestoreRequest) bool {
	if req.As == "" {
		return true
	}
	former, _ := fsm.FormerName(req.Topics[0])
	return req.As == former
}

// bringsGroups reports whether a request restores the offsets of groups.
func bringsGroups(req adminapi.RestoreRequest) bool {
	return req.Groups || keepsNames(req) && !req.WithoutGroups
}

// mayHaveSeenMore reports whether clients may have seen offsets under a name that the restored topic lacks.
func (p *planner) mayHaveSeenMore(name string) bool {
	if p.undeleted == nil {
		return keepsNames(p.req) || len(p.st.DeletedTopics(name)) > 0
	}
	// An undelete brings all records of its topic. But another topic may have had the name since, even one that only the
	// entries knew which a recovery has lost.
	last := p.st.DeletedTopics(name)
	recoveredSince := func(r fsm.Recovery) bool { return r.Index > p.undeleted.HiddenAt }
	return len(last) > 0 && last[0].Topic != p.undeleted.Topic || slices.ContainsFunc(p.st.Recoveries(), recoveredSince)
}

// getsGap decides whether the new records of a restored topic begin after a gap. An imported topic gets none, because
// its import continues at its end.
func (p *planner) getsGap(name string, source *fsm.TopicSource) bool {
	if source != nil || p.req.WithoutGap || !p.mayHaveSeenMore(name) {
		return false
	}
	err := feature.Require(feature.OffsetGaps, p.st.Cluster().Level, "a gap")
	if err != nil && !p.lacksGaps {
		p.notef("new records get offsets that clients may have seen, and those clients skip them: %v", err)
	}
	p.lacksGaps = err != nil
	return err == nil
}
