package fsm

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/gap"
)

// StartImport adds an import, or replaces the one with that name.
//
//	op            57, since level 11
//	proposed by   any node for an operator
//	precondition  an import with that name has the same source cluster
//	effect        stores the import, which keeps its topics. No producer id below NextProducerID is allocated any more
//	refused       CodeConflict; CodeLimit
//	a repeat      changes nothing and succeeds
type StartImport struct {
	Import `cbor:"1,keyasint,omitempty"`
	// Resume lets a finished import create topics again.
	Resume bool `cbor:"2,keyasint,omitempty" since:"import-moves"`
}

func (c *StartImport) check(s *shape) {
	s.name("name of the import", c.Name)
	s.name("id of the source cluster", c.Cluster)
	s.must(len(c.Brokers) > 0, "the import has no addresses")
	s.atMost("addresses", len(c.Brokers), maxImportBrokers)
	for _, address := range c.Brokers {
		s.name("an address", address)
	}
	s.utf8("login", c.Login, MaxName)
	s.utf8("the pattern of topics", c.Topics, MaxValue)
	s.utf8("the pattern of excluded topics", c.Exclude, MaxValue)
	s.must(c.Factor >= 0 && c.Rate >= 0, "replication factor %d or rate %d is negative", c.Factor, c.Rate)
	s.atMost("replication factor", int(c.Factor), MaxReplicas)
	s.must(c.NextProducerID >= 0 && c.NextProducerID < 1<<62, "invalid producer id %d", c.NextProducerID)
}

func (c *StartImport) apply(d *draft) Outcome {
	switch old, exists := d.s.Import(c.Name); {
	case exists && old.Cluster != c.Cluster:
		return Outcome{Refusal: refusef(CodeConflict, "import %s copies from cluster %s, but these addresses belong to "+
			"cluster %s: correct them, or choose another name", c.Name, old.Cluster, c.Cluster)}
	case !exists && d.s.imports.Len() >= maxImports:
		return Outcome{Refusal: refusef(CodeLimit, "the cluster has %d imports, which is the limit: add the topics to "+
			"one of them", maxImports)}
	}
	d.s.imports.Set(c.Name, new(c.Import))
	if move := d.s.moves.Of(c.Name); c.Resume && move.FinishedAt != 0 {
		move.FinishedAt = 0
		d.s.moves.byImport.Set(c.Name, &move)
	}
	d.s.nextProducerID = max(d.s.nextProducerID, c.NextProducerID)
	return Outcome{}
}

// CancelImport removes an import.
//
//	op            58, since level 11
//	proposed by   any node for an operator
//	precondition  none
//	effect        its topics belong to no import. They keep their records, and stay closed. Its move is forgotten
//	refused       never
//	a repeat      changes nothing
type CancelImport struct {
	Name string `cbor:"1,keyasint,omitempty"`
}

func (c *CancelImport) check(s *shape) { s.name("name of the import", c.Name) }

func (c *CancelImport) apply(d *draft) Outcome {
	d.s.imports.Delete(c.Name)
	d.s.moves.forget(c.Name)
	for _, t := range slices.Collect(d.s.allTopics()) {
		if t.Source != nil && t.Source.Import == c.Name {
			t = new(*t)
			t.Source = t.Source.detached()
			d.reconfigure(t)
		}
	}
	return Outcome{}
}

// ImportTopic creates a closed topic for an import, or brings one up to date with its source.
//
//	op            59, since level 11
//	proposed by   the Raft leader
//	precondition  the import exists with that source cluster, and is not paused. With Expected 0, as for CreateTopic,
//	              and the import has neither finished nor opened that name.
//	              Otherwise the topic is a copy of the same source, belongs to no other import, and has Expected ranges
//	effect        the topic has the source, the settings in Set, and the ranges. The epochs of new ranges begin far above
//	              SourceEpoch, because clients know the epochs of the source
//	refused       CodeConflict; CodeUnknownRange; the codes of CreateTopic
//	a repeat      is refused if the command has ranges
type ImportTopic struct {
	ID       vtop.TopicID      `cbor:"1,keyasint,omitempty"`
	Source   TopicSource       `cbor:"2,keyasint,omitempty"`
	Set      map[string]string `cbor:"3,keyasint,omitempty"`
	Expected int32             `cbor:"4,keyasint,omitempty"`
	// Ranges are the new ones. They, Factor and At are those of CreateTopic.
	Ranges [][]vtop.NodeName `cbor:"5,keyasint,omitempty"`
	Factor int32             `cbor:"6,keyasint,omitempty"`
	At     int64             `cbor:"7,keyasint,omitempty"`
	// SourceEpoch is the highest leader epoch of the topic at the source.
	SourceEpoch vtop.Epoch `cbor:"8,keyasint,omitempty"`
}

func (c *ImportTopic) check(s *shape) {
	s.uuid("topic id", c.ID)
	s.topicSource(&c.Source)
	s.config(c.Set)
	s.must(c.Expected >= 0, "expected number of ranges %d", c.Expected)
	s.atMost("leader epoch of the source", int(c.SourceEpoch), math.MaxInt32-2*skippedEpochs)
	if c.Expected == 0 || len(c.Ranges) > 0 {
		(&CreateTopic{ID: c.ID, Name: c.Source.Name, Ranges: c.Ranges, Factor: c.Factor}).check(s)
	}
	s.atMost("ranges of one topic", int(c.Expected)+len(c.Ranges), MaxRangesPerTopic)
}

func (s *shape) topicSource(from *TopicSource) {
	s.name("id of the source cluster", from.Cluster)
	s.topicName(from.Name)
	s.config(from.Settings)
}

func (c *ImportTopic) apply(d *draft) Outcome {
	topic, refusal := c.target(d)
	if refusal = cmp.Or(refusal, d.admitsPlacement(c.Ranges)); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	config := changedConfig(topic.Config, c.Set, nil)
	if len(config) > MaxConfigKeys {
		return Outcome{Refusal: refusef(CodeLimit, "topic %q would have %d configuration keys, at most %d", topic.Name,
			len(config), MaxConfigKeys)}
	}
	if refusal := shareNewRanges(d, c.ID, c.Expected, len(c.Ranges)); refusal != nil {
		return Outcome{Refusal: refusal}
	}
	if c.Expected == 0 || !maps.Equal(config, topic.Config) {
		topic.Config, topic.ConfigVersion = config, topic.ConfigVersion+1
	}
	joins := topic.ImportName() == ""
	if topic.Source, topic.Ranges = new(c.Source), c.Expected+int32(len(c.Ranges)); joins {
		joinImport(d, topic)
	}
	d.reconfigure(topic)
	d.s.names.Set(topic.Name, topic.ID)
	d.addRanges(c.ID, c.Expected, c.Factor, c.Ranges)
	for _, r := range slices.Collect(d.s.RangesOfTopic(c.ID))[c.Expected:] {
		r = r.clone()
		r.LastEpoch = max(r.LastEpoch, c.SourceEpoch+skippedEpochs)
		d.putRange(r)
	}
	return Outcome{}
}

// target returns a new topic, or a copy of the existing one.
func (c *ImportTopic) target(d *draft) (*Topic, *Refusal) {
	want := c.Source
	if i, ok := d.s.Import(want.Import); !ok || i.Paused || i.Cluster != want.Cluster {
		return nil, refusef(CodeConflict, "import %q of cluster %s is not running", want.Import, want.Cluster)
	}
	if m := d.s.moves.Of(want.Import); c.Expected == 0 && (m.FinishedAt != 0 || !m.Opened[want.Name].ID.IsZero()) {
		return nil, refusef(CodeConflict, "import %q has finished for topic %q", want.Import, want.Name)
	}
	if c.Expected == 0 {
		return &Topic{ID: c.ID, Name: want.Name, CreatedAt: c.At},
			cmp.Or(d.s.nameFree(want.Name), d.s.idFree(c.ID), d.s.admitsTopics(1))
	}
	old, refusal := d.topic(c.ID)
	if refusal != nil {
		return nil, refusal
	}
	has := old.Source
	if has == nil || has.Cluster != want.Cluster || has.Name != want.Name || old.Name != want.Name ||
		!has.ID.IsZero() && has.ID != want.ID || has.Import != "" && has.Import != want.Import {
		return nil, refusef(CodeConflict, "topic %q has another source, or belongs to another import", old.Name)
	}
	if old.Ranges != c.Expected {
		return nil, refusef(CodeConflict, "topic %q has %d ranges, expected %d", old.Name, old.Ranges, c.Expected)
	}
	return new(*old), nil
}

// UpdateCopies stores what the next leaders of imported ranges must know.
//
//	op            60, since level 11
//	proposed by   the lease holder, before it appends the records that depend on the change
//	precondition  per item: Epoch is the lease's and has started; the topic is imported; the copy is not stopped, and
//	              has a lower version
//	effect        per item: replaces Range.Copy, and adds Gaps
//	refused       per item: CodeUnknownRange; CodeStaleEpoch; CodeNotStarted; CodeConflict
//	a repeat      changes nothing and succeeds
type UpdateCopies struct {
	Items []CopyUpdate `cbor:"1,keyasint,omitempty"`
}

// CopyUpdate is one item of UpdateCopies.
type CopyUpdate struct {
	Range vtop.Range `cbor:"1,keyasint,omitempty"`
	Epoch vtop.Epoch `cbor:"2,keyasint,omitempty"`
	Copy  RangeCopy  `cbor:"3,keyasint,omitempty"`
	// Gaps are those of the source among the next offsets. It is nil if there are none.
	Gaps *gap.List `cbor:"4,keyasint,omitempty" since:"offset-gaps"`
}

func (c *UpdateCopies) check(s *shape) {
	s.items(len(c.Items))
	for _, u := range c.Items {
		s.rangeID(u.Range)
		s.epoch(u.Epoch)
		s.text("reason", u.Copy.Stopped)
		if u.Gaps != nil {
			s.valid(u.Gaps.Check())
		}
	}
}

func (c *UpdateCopies) apply(d *draft) Outcome {
	return eachItem(c.Items, func(u CopyUpdate) Item { return Item{Range: u.Range, Epoch: u.Epoch, Refusal: u.apply(d)} })
}

func (u CopyUpdate) apply(d *draft) *Refusal {
	old, refusal := d.leading(u.Range, u.Epoch, 0)
	if refusal != nil || old.Copy == u.Copy {
		return refusal
	}
	if t, _ := d.s.Topic(u.Range.Topic); t.Source == nil || old.Copy.Stopped != "" || u.Copy.Version <= old.Copy.Version {
		return refusef(CodeConflict, "%s is not being copied, or its copy is past version %d", d.s.RangeName(u.Range),
			u.Copy.Version)
	}
	r := old.clone()
	if r.Copy = u.Copy; u.Gaps != nil {
		for _, g := range *u.Gaps {
			r.Gaps = r.Gaps.With(g)
		}
	}
	d.putRange(r)
	return nil
}
