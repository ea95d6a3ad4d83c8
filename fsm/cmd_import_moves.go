package fsm

import (
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/share"
)

// SourceOffsets are offsets that one group has at the source of an import.
type SourceOffsets struct {
	Group   string        `cbor:"1,keyasint,omitempty"`
	Offsets []GroupOffset `cbor:"2,keyasint,omitempty"`
}

func (s *shape) sourceOffsets(groups []SourceOffsets) {
	for _, g := range groups {
		s.groupItem(&GroupItem{Group: g.Group, Epoch: 1, PutOffsets: g.Offsets})
	}
}

// checkGroupCount refuses a list of more than MaxGroups groups at the levels at which that limit applies.
func checkGroupCount(groups int, level Level) error {
	if groups <= MaxGroups {
		return nil
	}
	return feature.Require(feature.GroupMemory, level, fmt.Sprintf("an import of %d groups", groups))
}

// runningMove returns the move of an import that is not paused.
func runningMove(s *State, name string) (ImportMove, *Refusal) {
	if i, ok := s.Import(name); !ok || i.Paused {
		return ImportMove{}, refusef(CodeConflict, "import %q is not running", name)
	}
	return s.moves.Of(name), nil
}

// StageOffsets stores what the Raft leader has read at the source.
//
//	op            61, since level 12
//	proposed by   the Raft leader
//	precondition  the import is running
//	effect        replaces staged offsets, and removes those that are NoOffset. It ignores those that have moved, and
//	              ranges that the import does not copy. Report, if set, replaces that of the import
//	refused       CodeConflict; CodeLimit
//	a repeat      changes nothing
type StageOffsets struct {
	Import string          `cbor:"1,keyasint,omitempty"`
	Groups []SourceOffsets `cbor:"2,keyasint,omitempty"`
	Report *SourceReport   `cbor:"3,keyasint,omitempty"`
}

func (c *StageOffsets) check(s *shape) {
	s.name("name of the import", c.Import)
	if s.sourceOffsets(c.Groups); c.Report == nil {
		return
	}
	s.text("exceptions", c.Report.Except)
	s.text("uncopied topics", c.Report.Uncopied)
	s.atMost("findings", len(c.Report.Behind), maxFindings)
	for _, f := range c.Report.Behind {
		s.text("subject", f.Subject)
		s.text("message", f.Message)
		s.text("hint", f.Hint)
	}
}

func (c *StageOffsets) checkValues(level Level) error { return checkGroupCount(len(c.Groups), level) }

func (c *StageOffsets) apply(d *draft) Outcome {
	move, refusal := runningMove(d.s, c.Import)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	next := d.s.fork()
	for _, g := range c.Groups {
		for _, o := range g.Offsets {
			switch t, ok := next.Topic(o.Range.Topic); {
			case !ok || o.Range.Index >= t.Ranges || t.ImportName() != c.Import ||
				move.Covers(g.Group, t):
			case o.Offset == NoOffset:
				next.moves.unstage(offsetKey(g.Group, o.Range))
			default:
				next.moves.stage(&RestoredOffset{g.Group, o})
			}
		}
	}
	if bytes := next.moves.stagedBytes; bytes > max(maxStagedBytes, d.s.moves.stagedBytes) {
		return Outcome{Refusal: refusef(CodeLimit, "the offsets of sources would take %d bytes, at most %d: delete unused "+
			"groups there, or import fewer topics at a time", bytes, maxStagedBytes)}
	}
	if d.s = next; c.Report != nil {
		move.Report = *c.Report
		d.s.moves.byImport.Set(c.Import, &move)
	}
	return Outcome{}
}

// MoveGroups makes this cluster the owner of some groups' offsets, while the topics stay closed.
//
//	op            62, since level 12
//	proposed by   any node for an operator; the Raft leader for topics that have joined the import after a group's move
//	precondition  the import is running. With Replace or Back, the groups have no members
//	effect        per group that has not moved through that index: for the topics that had joined the import at the Raft
//	              index Through, its offsets are staged and committed. Offsets that it has here stay, unless Replace is
//	              set. With Back, each group loses its move and its offsets for those topics instead
//	refused       CodeConflict; CodeLimit
//	a repeat      changes nothing and succeeds
type MoveGroups struct {
	Import  string          `cbor:"1,keyasint,omitempty"`
	Through uint64          `cbor:"2,keyasint,omitempty"`
	Groups  []SourceOffsets `cbor:"3,keyasint,omitempty"`
	Replace bool            `cbor:"4,keyasint,omitempty"`
	// At is the time from which the offsets expire, in Unix milliseconds.
	At   int64 `cbor:"5,keyasint,omitempty"`
	Back bool  `cbor:"6,keyasint,omitempty"`
}

func (c *MoveGroups) check(s *shape) {
	s.name("name of the import", c.Import)
	s.must(c.Through > 0, "the index is 0")
	s.sourceOffsets(c.Groups)
}

func (c *MoveGroups) checkValues(level Level) error { return checkGroupCount(len(c.Groups), level) }

func (c *MoveGroups) apply(d *draft) Outcome {
	move, refusal := runningMove(d.s, c.Import)
	if refusal != nil {
		return Outcome{Refusal: refusal}
	}
	h := offsetHandover{draft: d, replace: c.Replace, at: c.At,
		inScope: func(t *Topic) bool { return t.ImportName() == c.Import && t.ImportIndex <= c.Through }}
	move.Groups = maps.Collect(maps.All(move.Groups))
	var due []SourceOffsets
	for _, g := range c.Groups {
		if move.Groups[g.Group] >= c.Through {
			continue
		}
		if here, ok := d.s.Group(g.Group); ok && here.Members > 0 && (c.Replace || c.Back) {
			return Outcome{Refusal: refusef(CodeConflict, "group %q has members in this cluster: stop them first", g.Group)}
		}
		if due, move.Groups[g.Group] = append(due, g), c.Through; c.Back {
			delete(move.Groups, g.Group)
		}
	}
	if c.Back {
		return Outcome{Refusal: h.run(due, move, h.giveBack)}
	}
	return Outcome{Refusal: h.run(due, move, h.commit)}
}

// FinishImport opens closed topics. No client sees one of them open without the offsets of its groups.
//
//	op            63, since level 12
//	proposed by   any node for an operator
//	precondition  the topics are closed, belong to the import (or to none, without a name), and have these ranges.
//	              Unless a range gets a gap, the import is running, and the copy is not stopped and has the floor Copied
//	effect        commits the offsets as MoveGroups does. The topics lose their source, and their leases end. The import
//	              is finished if it has no other topic
//	refused       CodeConflict; CodeUnknownRange; CodeLimit
//	a repeat      changes nothing and succeeds
type FinishImport struct {
	Import string          `cbor:"1,keyasint,omitempty"`
	Topics []TopicCutOver  `cbor:"2,keyasint,omitempty"`
	Groups []SourceOffsets `cbor:"3,keyasint,omitempty"`
	// Ignored is added to ImportMove.Ignored.
	Ignored []string `cbor:"4,keyasint,omitempty"`
	// At is the time from which the offsets expire, in Unix milliseconds.
	At int64 `cbor:"5,keyasint,omitempty"`
}

// TopicCutOver has an entry for each range of a topic.
type TopicCutOver struct {
	ID     vtop.TopicID   `cbor:"1,keyasint,omitempty"`
	Ranges []RangeCutOver `cbor:"2,keyasint,omitempty"`
}

func (c *FinishImport) check(s *shape) {
	s.utf8("name of the import", c.Import, MaxName)
	s.must(c.At > 0, "the time is %d", c.At)
	s.sourceOffsets(c.Groups)
	seen := map[vtop.TopicID]struct{}{}
	for _, t := range c.Topics {
		s.must(addNew(seen, t.ID), "topic %s is listed twice", t.ID)
		for _, r := range t.Ranges {
			s.cutOver(r)
		}
	}
}

func (s *shape) cutOver(r RangeCutOver) {
	s.must(r.Copied >= 0 && r.Copied <= r.Next, "invalid gap from offset %d to %d", r.Copied, r.Next)
}

func (c *FinishImport) checkValues(level Level) error {
	for _, t := range c.Topics {
		for _, cut := range t.Ranges {
			if err := checkCutOver(cut, level); err != nil {
				return err
			}
		}
	}
	return checkGroupCount(max(len(c.Groups), len(c.Ignored)), level)
}

func (c *FinishImport) apply(d *draft) Outcome {
	if _, ok := d.s.Import(c.Import); !ok && c.Import != "" {
		return Outcome{Refusal: refusef(CodeConflict, "import %q was cancelled", c.Import)}
	}
	move, closed := d.s.moves.Of(c.Import), map[vtop.TopicID]*Topic{}
	h := offsetHandover{draft: d, at: c.At, inScope: func(t *Topic) bool { return closed[t.ID] != nil }}
	move.Opened = maps.Collect(maps.All(move.Opened))
	for _, cut := range c.Topics {
		t, refusal := d.topic(cut.ID)
		if refusal == nil && t.Source != nil {
			closed[t.ID], move.Opened[t.Name], refusal = t, OpenedTopic{t.ID, t.Source.ID}, c.admits(d.s, t, cut)
		}
		if refusal != nil {
			return Outcome{Refusal: refusal}
		}
	}
	move.Ignored = slices.Compact(slices.Sorted(slices.Values(slices.Concat(move.Ignored, c.Ignored))))
	stays := func(t *Topic) bool { return t.ImportName() == c.Import && closed[t.ID] == nil }
	if !slices.ContainsFunc(slices.Collect(d.s.allTopics()), stays) && (len(closed) > 0 || move.FinishedAt == 0) {
		move.FinishedAt = c.At
	}
	if refusal := h.run(c.Groups, move, h.commit); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	for _, cut := range c.Topics {
		if old := closed[cut.ID]; old != nil {
			open := *old
			open.Source, open.ImportIndex = nil, 0
			d.rename(old, &open, "the import has finished", c.At,
				func(r *Range) { cutOver(d, r, cut.Ranges[r.ID.Index]) })
		}
	}
	d.s.moves.forget("") // nothing watches the source of such topics
	return Outcome{}
}

func (c *FinishImport) admits(s *State, t *Topic, cut TopicCutOver) *Refusal {
	if t.Hidden() || t.ImportName() != c.Import || int(t.Ranges) != len(cut.Ranges) {
		return refusef(CodeConflict, "topic %q has changed since it was checked: try again", t.Name)
	}
	_, idle := runningMove(s, c.Import)
	for r := range s.RangesOfTopic(t.ID) {
		at := cut.Ranges[r.ID.Index]
		if r.LogEnd > at.Next || at.Next == at.Copied && (idle != nil || r.Floor != at.Copied || r.Copy.Stopped != "") {
			return refusef(CodeConflict, "the copy of %s is stopped, or no longer ends at offset %d: try again",
				s.RangeName(r.ID), at.Copied)
		}
	}
	return nil
}

// offsetHandover commits offsets of the source.
type offsetHandover struct {
	*draft
	inScope func(*Topic) bool
	replace bool
	at      int64
}

// run also stores the resulting move. After a refusal, nothing has changed.
func (h offsetHandover) run(groups []SourceOffsets, after ImportMove, each func(SourceOffsets) *Refusal) *Refusal {
	maxGroups := MaxGroups
	if h.s.limitsGroupsByMemory() {
		maxGroups = maxListLength // a snapshot with a longer list could not be read
	}
	if record, _ := encoder.Marshal(&after); len(record) > MaxCommand || len(after.Groups) > maxGroups ||
		len(after.Opened) > MaxTopics || len(after.Ignored) > maxGroups {
		return refusef(CodeLimit, "import %q has moved too many groups and topics: cancel it, and start it again",
			after.Import)
	}
	before := h.s
	h.s = before.fork()
	if refusal := firstRefused(groups, each); refusal != nil {
		h.s = before
		return refusal
	}
	h.s.moves.byImport.Set(after.Import, &after)
	return nil
}

func (h offsetHandover) commit(g SourceOffsets) *Refusal {
	return firstRefused(g.Offsets, func(o GroupOffset) *Refusal {
		t, ok := h.s.Topic(o.Range.Topic)
		if !ok || o.Range.Index >= t.Ranges || !h.inScope(t) {
			return nil
		}
		h.s.moves.stage(&RestoredOffset{g.Group, o})
		_, has := h.s.Offset(g.Group, o.Range)
		if o.Share {
			_, has = h.s.shares.Get(g.Group, o.Range)
		}
		switch {
		case has && !h.replace:
			return nil
		case o.Share:
			r, _ := h.s.Range(o.Range)
			return restoreShare(h.draft, ShareProgress{Group: g.Group, Range: o.Range,
				Progress: share.Progress{Start: max(o.Offset, r.Start())}}, h.at)
		}
		return h.restoreOffset(RestoredOffset{g.Group, o}, h.at)
	})
}

func (h offsetHandover) giveBack(g SourceOffsets) *Refusal {
	for _, p := range slices.Collect(h.s.shares.Of(g.Group)) {
		if t, _ := h.s.Topic(p.Range.Topic); h.inScope(t) {
			h.s.shares.drop(optional(p))
		}
	}
	item := &GroupItem{Group: g.Group}
	for o := range h.s.Offsets(g.Group) {
		if t, ok := h.s.Topic(o.Range.Topic); ok && h.inScope(t) {
			item.DropOffsets = append(item.DropOffsets, o.Range)
		}
	}
	if len(item.DropOffsets) == 0 {
		return nil
	}
	return h.updateGroup(item, h.at)
}
