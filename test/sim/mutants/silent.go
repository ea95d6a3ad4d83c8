package mutants

// silent lists the mutants of the simulation with a slow disk or a one-way cut. None of them loses a record.
var silent = []Mutant{
	{"leases are renewed behind the writes of the Raft log", 24, []Edit{{
		"cluster/controller/controller.go", "		err := c.cfg.Quorum.VerifyLeader(verify)",
		`		health := c.cfg.SelfHealth()
		_ = wait.Sleep(verify, 4*health.SyncTime)
		err := c.cfg.Quorum.VerifyLeader(verify)`,
	}}},
	{"a slow disk keeps its leases", 8, []Edit{{
		"cluster/controller/slow.go", "	return slowReason(holder)", `	return ""`,
	}}},
}
