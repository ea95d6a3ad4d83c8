package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Undelete brings back a deleted topic. If the topic is still hidden, that is done when Undelete returns,
// and the plan has no point. Otherwise it begins a restore from the topic's last point.
//
// Errors: those of Begin.
func (s *Service) Undelete(ctx context.Context, req adminapi.UndeleteRequest) (*adminapi.RestorePlan, error) {
	p, err := s.newPlanner(ctx, feature.Undelete,
		adminapi.RestoreRequest{Topics: []string{req.Topic}, Groups: true, DryRun: req.DryRun})
	if err != nil {
		return nil, err
	}
	name := cmp.Or(req.As, req.Topic)
	deleted, err := p.chooseDeleted(req)
	if err != nil {
		return nil, err
	}
	p.undeleted = deleted
	if _, taken := p.st.TopicByName(name); taken {
		return nil, refusef("topic %q already exists. Choose another name with --as. Or if a client has created it "+
			"again: stop the clients, delete the new topic, and undelete with --id %s", name, deleted.Topic)
	}
	if err := checkName(req.Topic, name); err != nil {
		return nil, err
	}
	if t, hidden := p.st.Topic(deleted.Topic); hidden {
		if err := p.unhide(ctx, t, name); !errors.Is(err, vtop.ErrUnknownRange) {
			return p.out, err
		}
		return s.Undelete(ctx, req) // it was removed meanwhile
	}
	t, err := p.findFinal(ctx, deleted)
	if err != nil {
		return nil, err
	}
	p.add(t, name)
	p.noteOtherClusters(ctx)
	return p.begin(ctx)
}

// namedDeleted is how many deleted topics of one name a message lists.
const namedDeleted = 5

// chooseDeleted finds the requested topic, and mentions the others of its name: the last one may only be what a client
// has created after the accident.
func (p *planner) chooseDeleted(req adminapi.UndeleteRequest) (*fsm.Tombstone, error) {
	all := p.st.DeletedTopics(req.Topic)
	i := slices.IndexFunc(all, func(t *fsm.Tombstone) bool { return req.ID == "" || req.ID == t.Topic.String() })
	var others []string
	for j, t := range all {
		if j != i && len(others) < namedDeleted {
			others = append(others, fmt.Sprintf("%s (deleted %s)", t.Topic, archive.TimeText(t.DeletedAt)))
		}
	}
	switch {
	case len(all) == 0:
		return nil, refusef("the cluster knows no deleted topic %q. For one of another cluster, use vtopctl "+
			"restore --topic", req.Topic)
	case i < 0:
		return nil, refusef("--id %q: want one of %s", req.ID, strings.Join(others, ", "))
	case len(others) > 0:
		p.notef("this is the topic that was deleted %s; --id selects another of that name: %s",
			archive.TimeText(all[i].DeletedAt), strings.Join(others, ", "))
	}
	return all[i], nil
}

func (p *planner) unhide(ctx context.Context, t *fsm.Topic, name string) error {
	cmd := &fsm.UndeleteTopic{ID: t.ID, Deletion: t.Deletion.Index, Name: name, At: p.Clock.Now().UnixMilli(),
		Gap: p.getsGap(name, t.Source)}
	if _, trial := p.st.Apply(p.st.Index()+1, cmd); trial[0].Refusal != nil {
		return p.explain(trial[0].Refusal)
	}
	if err := imports.CheckRestorable(p.st, name, t.Source); err != nil {
		return refusal{err}
	}
	described, groups := adminapi.RestoredTopic{Name: name, From: t.Name, Ranges: int(t.Ranges)}, map[string]bool{}
	for _, o := range p.st.HiddenOffsets(t.ID) {
		groups[o.Group] = true
	}
	for progress := range p.st.Shares().OnTopic(t.ID) {
		groups[progress.Group] = true
	}
	for r := range p.st.RangesOfTopic(t.ID) {
		described.Replicas = len(r.Voters())
	}
	described.Gap = cmd.Gap
	described.Groups, described.Offsets, described.Bytes = len(groups), adminapi.Unknown, adminapi.Unknown
	if p.out.Topics = append(p.out.Topics, described); p.req.DryRun {
		return nil
	}
	return p.Commit(ctx, cmd)
}

// findFinal reads the point that has all records of a deleted topic. No other one may replace it, because that can
// lack records or the endings of transactions.
func (p *planner) findFinal(ctx context.Context, deleted *fsm.Tombstone) (_ *archive.Topic, err error) {
	if p.Store == nil {
		return nil, refusef("topic %q cannot be undeleted, because node %s has no --store", deleted.Name, p.Self)
	}
	p.store = p.Store
	if final := finalPoint(p.st.Backups(), deleted); final.ID != 0 {
		if p.point, err = archive.ReadPoint(ctx, p.store, archive.KeyOf(p.st.Cluster().ID, final)); err != nil {
			return nil, classify(err)
		}
		if i := slices.IndexFunc(p.point.Contents, func(t archive.Topic) bool { return t.ID == deleted.Topic }); i >= 0 {
			t := &p.point.Contents[i]
			if deleted.Point == 0 {
				err = p.checkDecided(ctx, t, deleted.Name)
			}
			return t, err
		}
	}
	return nil, refusef("no backup has all records of the deleted topic %q: it has expired, was purged, or was never "+
		"taken. vtopctl restore --topic %[1]s looks for an earlier one", deleted.Name)
}

// finalPoint returns the kept point that a tombstone names, or zero. One from below level 10 names none, and gets the
// last final point from while its topic was hidden. Backups.Final has no claimed points, so their indexes don't count.
func finalPoint(b fsm.Backups, deleted *fsm.Tombstone) (final fsm.Point) {
	guess := deleted.Point == 0 && !deleted.NoPoint && deleted.HiddenAt != 0
	for _, point := range b.Points {
		if point.ID == deleted.Point || guess && point.Index > max(final.Index, deleted.HiddenAt) &&
			point.Index < deleted.Index && slices.Contains(b.Final, point.ID) {
			final = point
		}
	}
	return final
}

// checkDecided refuses a guessed point in which the topic still waited for a transaction. That is the final point of
// another topic.
func (p *planner) checkDecided(ctx context.Context, t *archive.Topic, name string) error {
	return parallel.Each(ctx, rangesOf(t), 4*downloads, func(ctx context.Context, id vtop.Range) error {
		end, err := p.endOf(ctx, p.store, p.point.Cluster, id, &t.Ranges[id.Index])
		if err == nil && end.hasUndecided() {
			return refusef("no backup has all records of the deleted topic %q: a transaction was open in its last point. "+
				"To count that as aborted, run vtopctl restore --topic %s --as %[1]s --point %[3]s", name, t.Name,
				p.point.Key().Name())
		}
		return classify(err)
	})
}
