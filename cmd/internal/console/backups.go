package console

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (s *Server) planUndelete(ctx context.Context, form url.Values) (*plan, error) {
	r, err := rangeOf(form)
	if err != nil {
		return nil, err
	}
	req := adminapi.UndeleteRequest{Topic: r.Topic, As: input.Clean(form.Get("as"))}
	p := &plan{Command: s.command("topic undelete", []string{req.Topic}, "as", req.As),
		apply: calling(s, adminapi.UndeleteTopic, req, link("/topics", "q", cmp.Or(req.As, req.Topic)))}
	req.DryRun = true
	restore, err := once(ctx, s, adminapi.UndeleteTopic, req)
	if err != nil {
		return nil, err
	}
	for _, t := range restore.Topics {
		p.say("Topic %s comes back as it was at %s, with %s, %s (%s) and the offsets of %s.", t.Name,
			clock(restore.Point.Time), display.Counted(int64(t.Ranges), "range"), display.Counted(t.Offsets, "offset"),
			display.Size(t.Bytes), display.Counted(int64(t.Groups), "group"))
	}
	for _, note := range restore.Notes {
		p.say("Note: %s.", note)
	}
	return p, nil
}

// deletedTopics is the part of the list of topics that concerns backups.
type deletedTopics struct {
	HasStore bool
	// Deleted has the topics that were deleted last, and whose names are not in use again. Those of drills
	// are left out.
	Deleted []string
	// Restore is the running restore, or the last one if it has failed.
	Restore *adminapi.Restore
}

// deletedTopics is empty if the cluster does not answer, because the list of topics is useful without it.
func (s *Server) deletedTopics(existing []adminapi.TopicUsage) (out deletedTopics) {
	if r, err := query(s, adminapi.GetRestore, adminapi.None{}); err == nil &&
		(r.State == adminapi.RestoreRunning || r.State == adminapi.RestoreFailed) {
		out.Restore = r
	}
	b, err := query(s, adminapi.GetBackups, adminapi.None{})
	if out.HasStore = err == nil && b.Enabled; !out.HasStore {
		return out
	}
	seen := map[string]bool{}
	for _, t := range existing {
		seen[t.Name] = true
	}
	for _, p := range slices.Backward(b.Points) {
		for _, name := range p.Deleted {
			if !seen[name] && !strings.HasPrefix(name, "vtop-drill-") && len(out.Deleted) < shownDeleted {
				seen[name], out.Deleted = true, append(out.Deleted, name)
			}
		}
	}
	return out
}

// shownDeleted limits the deleted topics that are listed. The others can be undeleted by name.
const shownDeleted = 10
