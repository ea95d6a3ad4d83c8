package mutants

// backups lists the mutants of the simulation with a store.
var backups = []Mutant{
	{"a cut includes later commits", 20, []Edit{{
		"cluster/internal/backup/cut.go", "	return m.Commit && ", "	return false && ",
	}}},
	{"a point omits the due markers", 20, []Edit{{
		"cluster/internal/backup/metadata.go", "		out.Ranges[rg.ID.Index].Due = ", "		_ = ",
	}}},
	{"a sweep keeps only the last point's objects", 20, []Edit{{
		"cluster/internal/backup/sweep.go", "if slices.Contains(gone, kept.ID) {", "if kept != s.st.Backups().Last {",
	}}},
	{"a sweep leaves abandoned points", 20, []Edit{{
		"cluster/internal/backup/sweep.go", "setOf(gone, b.Expired, b.Abandoned)", "setOf(gone, b.Expired)",
	}}},
}
