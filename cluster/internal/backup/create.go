package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/wait"
)

// itemsPerCommand keeps the commands that restore users, ACLs and quotas below fsm.MaxCommand.
const itemsPerCommand = 1000

// createStep runs on the Raft leader once all nodes have their segments. Every command may be repeated, so the next
// Raft leader begins again.
func (s *Service) createStep(ctx context.Context) {
	r := s.Machine.State().Restore()
	if r.Step != fsm.RestoreCreating || !s.Leads() {
		return
	}
	ctx, stop := s.whileRunning(ctx, r)
	defer stop()
	err := s.createAll(ctx, r)
	report := &fsm.UpdateRestore{ID: r.ID, Created: true}
	if _, refused := errors.AsType[*fsm.Refusal](err); refused || archive.Lost(err) || errors.Is(err, ErrRefused) {
		s.Log.Error("a restore has failed", "error", err)
		report.Failure, err = fsm.Clip(err.Error()), nil
	}
	if err == nil {
		_, err = s.Propose(ctx, report)
	}
	if err != nil && ctx.Err() == nil {
		s.Log.Warn("failed to create the restored topics; trying again", "error", err)
		_ = wait.Sleep(ctx, restorePause)
	}
}

// createAll restores the ACLs before the topics that they protect.
func (s *Service) createAll(ctx context.Context, r fsm.Restore) error {
	src, err := s.openSource(ctx, r)
	if err != nil {
		return err
	}
	if r.Settings {
		if err := src.restoreSettings(ctx); err != nil {
			return err
		}
	}
	return forEach(ctx, r.Topics, func(ctx context.Context, t fsm.RestoredTopic) error {
		if err := src.createTopic(ctx, t); err != nil {
			return fmt.Errorf("topic %s: %w", t.Name, err)
		}
		return nil
	})
}

func (s *source) createTopic(ctx context.Context, t fsm.RestoredTopic) error {
	if _, exists := s.Machine.State().Topic(t.ID); exists {
		return nil
	}
	in, now := s.topics[t.Source], s.Clock.Now().UnixMilli()
	cmd := &fsm.RestoreTopic{Restore: s.restore.ID, ID: t.ID, Config: in.Config, Factor: in.Factor, At: now}
	// Records do not age inside a backup. Otherwise retention could delete them right after the restore.
	paused := now - s.point.At
	for index := range t.Ranges {
		p := s.partOf(t, index)
		out := p.Restored()
		var err error
		if _, out.Segments, err = s.ending(ctx, p); err != nil {
			return err
		}
		for i := range out.Segments {
			out.Segments[i].SealedAt += paused
		}
		for i := range out.Tier {
			out.Tier[i].SealedAt += paused
		}
		out.Progress.Marks = slices.Clone(out.Progress.Marks)
		for i := range out.Progress.Marks {
			out.Progress.Marks[i].At += paused
		}
		if !s.restore.Groups {
			out.Offsets = nil
		}
		cmd.Ranges = append(cmd.Ranges, out)
	}
	_, err := s.Propose(ctx, cmd)
	return err
}

func (s *source) restoreSettings(ctx context.Context) error {
	p := s.point
	var users []fsm.UserChange
	if len(p.Credentials) > 0 && s.Key != nil {
		opened, err := p.OpenUsers(s.Key)
		if err != nil {
			return refusef("node %s: %w", s.Self, err)
		}
		for _, u := range opened {
			users = append(users, fsm.UserChange{Name: u.Name, Set: u.Credentials})
		}
	}
	var quotas []fsm.QuotaChange
	for _, q := range p.Quotas {
		quotas = append(quotas, fsm.QuotaChange{Entity: q.Entity, SetProduce: true, SetFetch: true, Produce: q.Produce,
			Fetch: q.Fetch})
	}
	var cmds []fsm.Command
	for items := range slices.Chunk(users, itemsPerCommand) {
		cmds = append(cmds, &fsm.AlterUsers{Items: items})
	}
	for items := range slices.Chunk(p.ACLs, itemsPerCommand) {
		cmds = append(cmds, &fsm.AlterACLs{Add: items})
	}
	for items := range slices.Chunk(quotas, itemsPerCommand) {
		cmds = append(cmds, &fsm.AlterClientQuotas{Items: items})
	}
	for _, group := range slices.Sorted(maps.Keys(p.GroupConfigs)) {
		cmds = append(cmds, &fsm.AlterGroupConfig{Group: group, Set: p.GroupConfigs[group]})
	}
	if s.Machine.State().Access().Mode() != acl.Enforce { // a restore never opens a cluster
		cmds = append(cmds, &fsm.SetACLMode{Mode: p.ACLMode})
	}
	return s.proposeAll(ctx, cmds)
}

func (s *Service) proposeAll(ctx context.Context, cmds []fsm.Command) error {
	for _, cmd := range cmds {
		out, err := s.Propose(ctx, cmd)
		if err != nil {
			return err
		}
		for _, item := range out.Items {
			if item.Refusal != nil {
				return item.Refusal
			}
		}
	}
	return nil
}
