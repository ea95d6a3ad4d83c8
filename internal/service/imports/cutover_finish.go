package imports

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/limits"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// forcedEnd returns where a range continues after a forced cut-over. known is the highest offset that the source is
// known to have reached.
func (c *Cutover) forcedEnd(copied, known vtop.Offset, now time.Time) vtop.Offset {
	if !feature.Enabled(feature.OffsetGaps, c.state.Cluster().Level) {
		return min(known+gap.Fallback, copied+limits.CutOverGap)
	}
	return gap.End(known, now.UnixMilli())
}

const seeStatus = "wait for the copy; if this lasts, look for the import's problems in vtopctl status"

// Finish decides about a cut-over. progress is what the leaders of the ranges report, and may be incomplete. Without
// req.Force, the command is valid only without obstacles.
func (c *Cutover) Finish(req adminapi.FinishRequest, progress []adminapi.ImportedTopic,
	at time.Time) (*fsm.FinishImport, *adminapi.ImportMove) {
	cmd := &fsm.FinishImport{Import: c.imported.Name, Ignored: req.IgnoreGroups, At: at.UnixMilli()}
	reported := map[string][]adminapi.ImportedRange{}
	for _, t := range progress {
		reported[t.Name] = t.Ranges
	}
	c.checkNewTopics(req.Topics)
	for _, f := range c.move.Report.Behind {
		c.notes.add(f.Subject, f.Message, f.Hint)
	}
	if level := feature.CutOverPoints.Level(); req.Force && c.state.Backups().Last.ID != 0 &&
		!feature.Enabled(feature.CutOverPoints, c.state.Cluster().Level) {
		c.notes.add("backups", fmt.Sprintf("below feature level %d they lack the bounds of the gap, so a restored group "+
			"can skip records", level), "run vtopctl upgrade finalize, and then vtopctl backup now")
	}
	topics := []adminapi.OpenedTopic{}
	for _, name := range slices.Sorted(maps.Keys(c.topics)) {
		t := c.topics[name]
		c.checkTopic(t, reported[name])
		cut, opened := c.cutOver(t, reported[name], req.Force, at)
		cmd.Topics, topics = append(cmd.Topics, cut), append(topics, opened)
	}
	var groups []adminapi.MovedGroup
	cmd.Groups, groups = c.finishGroups(req.IgnoreGroups)
	out, staged := c.result(groups), c.Staged()
	if out.Topics, out.Forced, out.OffsetsExcept = topics, req.Force, staged.Except; staged.StagedAt != 0 {
		out.OffsetsAt = time.UnixMilli(staged.StagedAt).UTC()
	}
	out.Closed = len(ClosedTopics(c.state, req.Import)) - len(topics)
	return cmd, out
}

// Finished describes a cut-over that an earlier request has made.
func Finished(st *fsm.State, req adminapi.FinishRequest) *adminapi.ImportMove {
	c := NewCutover(st, &fsm.Import{Name: req.Import}, nil, nil, nil)
	out := c.result(nil)
	out.Done, out.Repeated, out.DryRun, out.Closed = true, true, req.DryRun, len(ClosedTopics(st, req.Import))
	asked, _ := Select(cmp.Or(req.Topics, ".*"), "")
	for _, name := range slices.Sorted(maps.Keys(c.move.Opened)) {
		t := adminapi.OpenedTopic{Name: name}
		for rg := range st.RangesOfTopic(c.move.Opened[name].ID) {
			t.Ranges = append(t.Ranges, adminapi.OpenedRange{Range: rg.ID.Index, Copied: int64(rg.CutOver.Copied),
				Next: int64(rg.CutOver.Next), Lag: adminapi.Unknown, AgeMS: adminapi.Unknown})
		}
		if len(t.Ranges) > 0 && asked.Has(name) {
			out.Topics, out.Forced = append(out.Topics, t), out.Forced || t.Ranges[0].Next > t.Ranges[0].Copied
		}
	}
	if staged := c.move.Report; staged.StagedAt != 0 && staged.StagedAt <= c.move.FinishedAt {
		out.OffsetsAt, out.OffsetsExcept = time.UnixMilli(staged.StagedAt).UTC(), staged.Except
	}
	return out
}

// Uncopied returns those of the source's topics that an import selects, and neither copies nor has opened. only narrows
// the selection, unless it is empty.
func Uncopied(st *fsm.State, i *fsm.Import, only string, names iter.Seq[string]) []string {
	selected, _ := Select(i.Topics, i.Exclude) // their commands have checked the patterns
	narrowed, _ := Select(cmp.Or(only, ".*"), "")
	opened := st.Moves().Of(i.Name).Opened
	return slices.DeleteFunc(slices.Sorted(names), func(name string) bool {
		t, exists := st.TopicByName(name)
		return exists && t.ImportName() == i.Name || !opened[name].ID.IsZero() ||
			!selected.Has(name) || !narrowed.Has(name)
	})
}

func (c *Cutover) checkNewTopics(only string) {
	if known := c.move.Report.Uncopied; known != "" && !c.answered() {
		c.obstacles.add(known, "some or all partitions had no copy when the source last answered", "")
	}
	for _, name := range Uncopied(c.state, c.imported, only, maps.Keys(c.now.Topics)) {
		if !c.now.Topics[name].Internal {
			c.obstacles.add(name, "the topic is not copied yet", seeStatus)
		}
	}
}

func (c *Cutover) checkTopic(t *fsm.Topic, reported []adminapi.ImportedRange) {
	anyone := acl.Client{Principal: acl.Everyone}
	if _, denied := c.state.Access().ACLs().Decide(anyone, acl.Write, acl.Topic, t.Name); denied {
		c.notes.add(t.Name, "an ACL of this cluster denies Write to everyone", "if it was meant for the source, remove it: "+
			"see vtopctl acl list")
	}
	switch there, err := c.now.Topic(t.Name, t.Source.ID); {
	case !c.answered():
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		c.obstacles.add(t.Name, "the source has deleted the topic, or hides it from the login",
			"check its ACLs. Otherwise delete the copy, or open it with finish --force --topics")
	case err != nil:
		c.Refuse(t.Name, err)
	case len(there.Leaders) != int(t.Ranges):
		c.obstacles.add(t.Name, "its new partitions are not copied yet", seeStatus)
	default:
		for rg := range c.state.RangesOfTopic(t.ID) {
			if err := c.checkRange(t.Name, rg, reportOf(rg, reported)); err != nil {
				c.Refuse(t.Name, err)
			}
		}
	}
}

func reportOf(rg *fsm.Range, reported []adminapi.ImportedRange) adminapi.ImportedRange {
	if int(rg.ID.Index) < len(reported) {
		return reported[rg.ID.Index]
	}
	return adminapi.ImportedRange{SourceEnd: adminapi.Unknown, AgeMS: adminapi.Unknown}
}

func (c *Cutover) checkRange(topic string, rg *fsm.Range, reported adminapi.ImportedRange) error {
	r := SourceRange{Topic: topic, Index: rg.ID.Index}
	switch before, now := c.before.EndsOf(r), c.now.EndsOf(r); {
	case rg.Copy.Stopped != "":
		return Refuse(CopyAgain, rg.Copy.Stopped)
	case now.Err != nil || before.Err != nil:
		return cmp.Or(now.Err, before.Err)
	case now.End != before.End || now.Stable != before.Stable:
		return Refuse("stop its producers", "the source has received records in the last seconds")
	case now.Stable < now.End:
		return Refuse("let its producer end it, or find and abort it with kafka-transactions",
			"a transaction is open at the source")
	case reported.Error != "":
		return Refuse(seeStatus, reported.Error)
	case rg.Floor != now.End, reported.SourceEnd >= 0 && reported.End < int64(now.End): // the report must be of the end
		return Refuse(seeStatus, "the copy does not end where the source ends")
	}
	return nil
}

// cutOver chooses the first offset for clients in each range. A forced one is above all that the source may have used.
func (c *Cutover) cutOver(t *fsm.Topic, reported []adminapi.ImportedRange,
	force bool, now time.Time) (fsm.TopicCutOver, adminapi.OpenedTopic) {
	cut, out := fsm.TopicCutOver{ID: t.ID}, adminapi.OpenedTopic{Name: t.Name}
	known := map[int32]vtop.Offset{}
	for o := range c.state.Moves().Staged(t.ID) {
		known[o.Range.Index] = max(known[o.Range.Index], o.Offset)
	}
	for rg := range c.state.RangesOfTopic(t.ID) {
		at, report := fsm.RangeCutOver{Copied: rg.Floor, Next: rg.Floor}, reportOf(rg, reported)
		one := adminapi.OpenedRange{Range: rg.ID.Index, Lag: adminapi.Unknown, AgeMS: report.AgeMS}
		end, r := vtop.Offset(report.SourceEnd), SourceRange{Topic: t.Name, Index: rg.ID.Index}
		if _, same := c.copyOf(r); same && c.now.EndsOf(r).Err == nil {
			end = c.now.EndsOf(r).End
		} else if known[r.Index] > rg.Floor { // a group has read that far
			end = max(end, known[r.Index])
		}
		if rg.Copy.Missed > 0 && !IsState(t.Name) { // Streams deletes what it has processed
			c.notes.add(t.Name, "the source has deleted some records before their copy", "")
		}
		if force {
			at.Copied = max(at.Copied, vtop.Offset(report.End))
			at.Next = c.forcedEnd(at.Copied, max(at.Copied, rg.LogEnd, end), now)
		}
		for _, g := range *cmp.Or(report.Gaps, new([]adminapi.OffsetSpan)) {
			c.gaps[rg.ID] = append(c.gaps[rg.ID], gap.Gap{From: vtop.Offset(g.From), To: vtop.Offset(g.To)})
		}
		if one.Copied, one.Next = int64(at.Copied), int64(at.Next); end >= 0 {
			one.Lag = c.gaps[rg.ID].Count(at.Copied, end)
		}
		cut.Ranges, out.Ranges = append(cut.Ranges, at), append(out.Ranges, one)
	}
	return cut, out
}
