// Package mutants lists deliberate bugs that the simulation must find. Bugs that would need too many runs are
// assigned to another test. A mutant is a few edits to vtop's source. The edits never touch the working tree: the
// test is built with an overlay of the edited files.
package mutants

// Mutant is one deliberate bug.
type Mutant struct {
	Name string
	// Runs is the number of runs, starting at seed 1, within which the simulation must find the bug.
	Runs  int
	Edits []Edit
}

// Elsewhere is a bug that the simulation does not find reliably, because it needs one specific order of steps that
// are microseconds apart. A test that tries every order must find it.
type Elsewhere struct {
	Name string
	// Package is relative to the module root. Test is the name of a test in it.
	Package, Test string
	Edits         []Edit
}

// Edit replaces the only occurrence of Old in a file.
type Edit struct {
	File     string // from the module root
	Old, New string
}

// All lists the mutants of the cluster simulation. Each has occurred in a real system or violates an invariant.
var All = []Mutant{
	{"acknowledge before the sync", 60, []Edit{{
		"storage/chunk_writer.go", "if err := w.file.SyncData(); err != nil {", "if err := error(nil); err != nil {",
	}}},
	{"acknowledge before the sync of the write journal", 60, []Edit{{
		"storage/writejournal/journal.go", "err = f.SyncData()", "err = nil",
	}}},
	{"acknowledge a round that the write journal has refused", 60, []Edit{{
		"storage/committer.go", "	if !durable {", "	if !durable && m.bytes < 0 {",
	}}},
	{"acknowledge a round before it is written", 60, []Edit{{
		"storage/committer.go", "c.finish(c.commit())", `blocks := slices.Clone(c.blocks)
			for i := range blocks {
				blocks[i].Data = slices.Clone(blocks[i].Data)
			}
			c.finish(true, true)
			c.store.writes.Commit(blocks)`,
	}}},
	{"recycle the write journal before the segments are synced", 100, []Edit{{
		"storage/writejournal/recycle.go", "err := syncSegments();", "err := error(nil);",
	}}},
	{"an unknown producer begins anywhere", 60, []Edit{{
		"storage/append.go", "!c.oldest && b.BaseSequence() != 0", "!c.oldest && b.BaseSequence() < 0",
	}}},
	{"an unknown producer begins with any batch after a failed one", 60, []Edit{{
		"internal/base/resend/resend.go", "case known && f.sequence == a.Sequence:", "case known:",
	}}},
	{"an unknown producer must begin with 0", 60, []Edit{{
		"storage/append.go", "!c.oldest && b.BaseSequence() != 0", "b.BaseSequence() != 0",
	}}},
	{"forget the promise", 60, []Edit{{
		"storage/promises.go", "if err := s.journal.Promise(entries); err != nil {", "if err := error(nil); err != nil {",
	}}},
	{"a minority promotes", 200, []Edit{{
		"cluster/protocol/promotion.go", "if len(given) >= p.Voters.Majority() && own {", "if len(given) >= 1 && own {",
	}}},
	{"start with the own log, not the longest", 400, []Edit{{
		"cluster/protocol/promotion.go", "	case self < c.End:\n		c.Step = StepFetch",
		"	case self < c.End:\n		c.Step, c.End, c.Sources = StepStart, self, nil",
	}}},
	{"a minority commits", 100, []Edit{{
		"cluster/protocol/quorum.go", "	return ends[n-need]\n", "	return ends[n-1]\n",
	}}},
	{"truncate to the known end at the start", 100, []Edit{
		{"cluster/protocol/reconcile.go", "	cut, ok := view.Table.Cut(runs, end)\n",
			"	cut, ok := max(known, 0), known < end\n"},
		{"storage/reconcile.go", "	p.at, p.needed = p.table.Cut(l.runs, l.end)\n",
			"	p.at, p.needed = max(p.floor, 0), p.floor < l.end\n"},
	}},
	{"never cut", 100, []Edit{
		{"cluster/protocol/reconcile.go", "	case !ok:\n		return Decision{Action: Keep}",
			"	case !ok || cut >= 0:\n		return Decision{Action: Keep}"},
		{"storage/reconcile.go", "	if !p.needed {\n		return nil", "	if p.needed = false; !p.needed {\n		return nil"},
	}},
	{"keep the epoch after a restart", 60, []Edit{
		{"ids.go", "l.Holder == n && l.Incarnation == i", "l.Holder == n && i > 0"},
		{"cluster/controller/grant.go", "case incarnation != n.Incarnation || verdict.Incarnation > incarnation:",
			"case n.Incarnation == 0:"},
		{"cluster/replica/engine.go", "	start, _ := rg.Epochs.Last()\n",
			"	if rg.Started {\n		return nil\n	}\n	start, _ := rg.Epochs.Last()\n"},
		{"cluster/protocol/leading.go", "	case known > start:\n", "	case known > start && known < 0:\n"},
		{"cluster/replica/engine.go", "	if dropped == rg.Lease.Epoch {\n", `	if log == nil {
		if log = e.store.Get(s.r); log == nil {
			return
		}
		log.OnDurable(func(_ vtop.Offset, err error) { s.onDurable(log, err) })
		s.mu.Lock()
		s.log = log
		s.mu.Unlock()
	}
	if dropped == rg.Lease.Epoch {
`},
	}},
	{"reuse offsets after a failed write", 100, []Edit{
		{"storage/append.go", "	if e <= l.bannedEpoch {", "	if e < 0 {"},
		{"cluster/replica/engine.go", "	if ld := s.leading.Load(); ld != nil {\n		s.giveUp(ld.epoch, err)",
			"	if ld := s.leading.Load(); ld != nil && ld.epoch < 0 {\n		s.giveUp(ld.epoch, err)"},
	}},
	{"answer a duplicate from the table", 200, []Edit{{
		"cluster/replica/write.go", "		base, last = dup.Base, dup.Last\n",
		"		done(vtop.AppendResult{Base: dup.Base, LogStart: ld.visibleStart()})\n		return\n",
	}}},
	{"do not look for duplicates", 60, []Edit{{
		"storage/append.go", "if c.batch.ProducerID() != batch.NoProducer {", "if c.batch.ProducerID() < -1 {",
	}}},
	{"catalogue before it is committed", 600, []Edit{{
		"cluster/replica/catalogue.go", "known || seg.End > l.highWatermark() || seg.Base < rg.CatalogueEnd",
		"known || seg.Base < rg.CatalogueEnd",
	}}},
	{"serve above the high watermark", 100, []Edit{{
		"cluster/replica/read.go", "	hw = l.highWatermark()\n",
		"	hw = l.log.End()\n",
	}}},
	{"report the end before the epoch's start is committed", 1500, []Edit{{
		"cluster/replica/read.go", "	if hw >= l.start {\n		res.HighWatermark = hw",
		"	if hw >= 0 {\n		res.HighWatermark = hw",
	}}},
	{"a span ends at the next epoch only", 300, []Edit{{
		"epochs.go", "for keep > 0 && t[keep-1].Start >= start {", "for keep > 0 && t[keep-1].Start > start+1000 {",
	}}},
	{"a wiped replica votes", 100, []Edit{
		{"fsm/rules.go", "	d.loseAll(n.Name, reason, at)\n	d.endCoordinators(n.Name)\n", "	d.endCoordinators(n.Name)\n"},
		{"cluster/protocol/forgot.go", "return end < acked && acked > logStart", "return end < 0 && acked > logStart"},
	}},
	{"believe what comes from a source", 600, []Edit{{
		"storage/staging/write.go", "	if err := m.VerifyChunk(i, data); err != nil {\n		return",
		"	if err := error(nil); err != nil {\n		return",
	}}},
	{"keep a moved replica", 300, []Edit{{
		"cluster/internal/aside/sweeper.go", "s.round(s.stopped, automatic)",
		"s.round(s.stopped, func(*item) bool { return false })",
	}}},
	{"a floor above what is committed", 100, []Edit{{
		"cluster/protocol/leading.go", "return Position{l.epoch, l.version, l.high, quorum}, true",
		"return Position{l.epoch, l.version, max(l.high, l.marks.Of(l.self)), quorum}, true",
	}}},
	{"acknowledge what is not durable here", 300, []Edit{{
		"cluster/replica/session.go", "	durable := f.log.Durable()\n", "	durable := f.log.End()\n",
	}}},
	{"recover without the producer state of the last sealed segment", 200, []Edit{{
		"storage/recover_producers.go",
		"			if t, aborts, err := producers.DecodeWith(l.store.opt.producers(), m.Producers); err == nil {",
		"			if t, aborts, err := producers.DecodeWith(l.store.opt.producers(), nil); err == nil {",
	}}},
	{"adopt without producer state", 200, []Edit{{
		"storage/adopt.go", "	l.open(trustNothing)\n",
		"	l.open(trustNothing)\n	l.producers = producers.New(s.opt.producers())\n",
	}}},
	{"compaction keeps values that a tombstone deletes", 100, []Edit{{
		"storage/compact/keys.go", "	k.latest[id] = e.Offset\n", "	if !e.Tombstone {\n		k.latest[id] = e.Offset\n	}\n",
	}}},
	{"compaction drops the producer state", 200, []Edit{{
		"storage/install.go", "= m.End, m.End, n.state, time.Time{}", "= m.End, m.End, l.producers, time.Time{}",
	}}},
	{"answer a commit before it is stored", 60, []Edit{{
		"cluster/group/offsets.go", "errors.Join(err, c.slots.AwaitResult(ctx, done, queued...))", "errors.Join(err, ctx.Err())",
	}}},
}

// Transactions lists the mutants that the simulation with transactions must find.
var Transactions = []Mutant{
	{"admit a batch outside of its transaction", 20, []Edit{{
		"cluster/replica/transactions.go", "	if !st.InTransaction(id, p, l.r) || implicitOnly && !t.Open.Implicit {\n",
		"	if !st.InTransaction(id, p, l.r) && !implicitOnly {\n		return false, nil\n	}\n" +
			"	if !st.InTransaction(id, p, l.r) || implicitOnly && !t.Open.Implicit {\n",
	}}},
	{"no marker at the start of an epoch", 60, []Edit{{
		"cluster/replica/markers.go", "if l.log.Stable() == l.log.End() && !hasDueMarker(e.machine.State(), l.r) {",
		"if l.log != nil {",
	}}},
	{"no marker before the next batch", 60, []Edit{{
		"cluster/replica/transactions.go", "marked = l.writeMarker(w, due) || marked", "_ = due",
	}}},
	{"no confirmation that a leader knows the last ending", 30, []Edit{{
		"cluster/internal/txn/coordinator.go", "return c.confirm(ctx, w.Producer, ranges)", "return nil",
	}}},
	{"a marker is dropped before it is committed", 100, []Edit{{
		"cluster/replica/markers.go", "if scan.end <= floor {", "if scan.end >= 0 {",
	}}},
	{"a late ending counts for the next transaction", 30, []Edit{{
		"cluster/internal/txn/coordinator.go", "c.connections.late(st, t, connected) {", "connected.IsZero() {",
	}}},
	{"a late ending counts after a change of generation", 100, []Edit{{
		"fsm/transaction_rules.go", "open.SharesEpoch = old.Last.Producer == old.Producer", "",
	}}},
	{"a batch joins the last transaction after a change of generation", 60, []Edit{{
		"cluster/replica/transactions.go", " || implicitOnly && !t.Open.Implicit {", " {",
	}}},
	{"read_committed reads up to the high watermark", 10, []Edit{{
		"cluster/replica/read.go", "		hw = min(hw, stable)\n", "",
	}, { // this call would refuse the read
		"cluster/replica/read.go", "aborted, err = log.Aborted(", "aborted, _ = log.Aborted(",
	}}},
	{"the offsets of an aborted transaction commit", 10, []Edit{{
		"fsm/transaction_rules.go", "if d.dropPending(o); commit {", "if d.dropPending(o); o != nil {",
	}}},
}

// Metadata lists the mutants that the metadata simulation must find.
var Metadata = []Mutant{
	{"an emptied Raft server votes under its old id", 60, []Edit{
		{"cluster/meta/internal/raftnode/transport.go",
			"if len(r.GetConfiguration().Configuration().Servers) == 0 {",
			"if len(r.GetConfiguration().Configuration().Servers) < 0 {"},
		{"transport/hello.go", `h.GetToServer() != "" && h.GetToServer() != self.ServerID`, `h.GetToServer() == "none"`},
	}},
	{"Raft runs before other nodes were asked about the disk", 150, []Edit{{
		"cluster/meta/admission_disk.go", "	disk := ad.db().Found\n",
		"	if ad.ctx != nil {\n		return nil\n	}\n	disk := ad.db().Found\n",
	}}},
	{"Raft forgets its vote", 30, []Edit{{
		"cluster/meta/internal/raftnode/stablestore.go",
		"	s.keep(func() error { return s.StableStore.SetUint64(key, val) })\n",
		"	s.keep(func() error { return nil })\n",
	}}},
	{"Raft runs with an old log and an old term", 100, []Edit{{
		"cluster/meta/admission_disk.go", "	case k.GetServerId() != self.ServerID:\n", "	case k != nil:\n",
	}}},
	{"Raft runs on a copy next to the original", 200, []Edit{{
		"cluster/meta/admission_copies.go", "		if at := a.resp.GetCopyOf(); at != \"\" {\n",
		"		if at := a.resp.GetCopyOf(); at == \"none\" {\n",
	}}},
	{"Raft runs before a majority of the voters was asked about the disk", 100, []Edit{{
		"cluster/meta/admission_disk.go", "		case !v.quorum():\n", "		case ad.ctx.Err() != nil:\n",
	}}},
}

// InOrders lists the bugs that depend on the order of a few steps.
var InOrders = []Elsewhere{
	{"replay a stale block", "storage", "TestWriteJournal_StaleBlocksAreIgnored", []Edit{{
		"storage/patch.go", "if b.Tag != tag {", "if false {",
	}}},
	{"compaction needs no majority", "cluster/replica", "TestCompaction_WaitsForAMajorityAndReportsIt", []Edit{{
		"cluster/compaction/confirm.go", "return count > len(rg.Voters())/2", "return count > 0",
	}}},
	{"compaction forgets a confirmation", "cluster/replica", "TestCompaction_ConfirmedOutputsSurviveTheLeader", []Edit{{
		"cluster/compaction/follow.go", "keepAll := asked == nil &&", "keepAll := false &&",
	}}},
	{"drop the joint majority", "cluster/protocol", "TestExplore_SwarmKeepsInvariants", []Edit{{
		"cluster/protocol/quorum.go", "	if v.Joint() {\n		end = min(", "	if v.Joint() && v.Next == nil {\n		end = min(",
	}}},
	{"remove a voter before its successor votes", "cluster/protocol", "TestPlan_ReachesTheTarget", []Edit{{
		"cluster/protocol/plan.go", "case leaving != 0 && p.complete():", "case leaving != 0:",
	}}},
	{"promote a learner while a lost replica votes", "cluster/protocol", "TestPlan_ReachesTheTarget", []Edit{{
		"cluster/protocol/plan.go", "case lost != 0 && ready != 0:", "case lost != 0 && ready != 0 && p.Target == 0:",
	}}},
	{"close a tail without the fence", "cluster/replica", "TestSealTail_LeaseMovesBetweenAnyTwoSteps", []Edit{{
		"storage/close_tail.go", "l.underLease(e, vtop.FenceLead, func() error {",
		"func(unfenced func() error) error { l.mu.Lock(); defer l.mu.Unlock(); return unfenced() }(func() error {",
	}}},
}

// Upgrades lists changes that would break a cluster of mixed versions, or the way back to the older one.
var Upgrades = []Elsewhere{
	{"a field without a feature", "fsm", "TestReleases_KnowEveryKeyOfTheirLevel", []Edit{{
		"fsm/cmd_set_heal.go", "type SetHeal struct {\n",
		"type SetHeal struct {\n\tBy string `cbor:\"9,keyasint,omitempty\"`\n",
	}}},
	{"a changed rule without a feature", "fsm", "TestReleases_LogsReplayToTheirStateHashes", []Edit{{
		"fsm/cmd_register_node.go", "n.Identity, n.RegisteredAt, n.Pending, n.SilentSince = c.Identity, c.At, nil, 0",
		"n.Identity, n.RegisteredAt = c.Identity, c.At",
	}}},
	{"a new file version below its feature level", "storage", "TestSetLevel_KeepsTheOldIdentityUntilItsLevel", []Edit{{
		"storage/identity.go", "!feature.Enabled(feature.RecordedLevel, level) || ", "",
	}}},
}
