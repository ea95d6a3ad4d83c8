package mutants

// operator lists the mutants of the model test of the operator's commands.
var operator = []Mutant{
	{"the last points before a loss are thinned", 20, []Edit{{
		"cluster/internal/backup/thin.go", "held := holds.until(p, keep).After(now)", "held := false",
	}}},
	{"claimed points are thinned", 20, []Edit{{
		"cluster/internal/backup/claim.go", "feature.Enabled(feature.HeldPoints, st.Cluster().Level) {",
		"false && feature.Enabled(feature.HeldPoints, st.Cluster().Level) {",
	}}},
	{"the same cluster id is taken for the same history", 20, []Edit{{
		"cluster/internal/restore/producers.go", "case isAhead(producer, owner):", "case false:",
	}}},
	{"a recovery drops the tail of a lost replica", 20, []Edit{{
		"storage/prefix.go", "		err = m.readTail()", "		_ = m.readTail",
	}}},
	{"gaps: a recovery leaves none", 20, []Edit{{
		"fsm/cmd_recover_range.go", "if !c.Complete {", "if false {",
	}}},
	{"gaps: a restore leaves none", 20, []Edit{{
		"fsm/cmd_finish_restore.go", "rg.CatalogueEnd; t.Gap {", "rg.CatalogueEnd; false {",
	}}},
	{"gaps: only known offsets count", 20, []Edit{{
		"internal/base/gap/gap.go", "clock > known {", "clock < 0 {",
	}}},
	{"a deletion drops the pending offsets", 20, []Edit{{
		"fsm/cmd_hidden_topics.go", "if !d.s.hidesPending() {", "if true {",
	}}},
	{"a purge of a lost history hides a topic in new points", 40, []Edit{{
		"cluster/internal/backup/attempt.go", "outlive(p, purges, ", "outlive(p, purges[:0], ",
	}}},
}
