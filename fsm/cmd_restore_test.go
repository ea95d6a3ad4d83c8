package fsm

import "testing"

// A deposed Raft leader resumes after another has created the topics. Its refused command must not fail the restore.
func TestUpdateRestore_LateCreatorChangesNothing(t *testing.T) {
	w := newWorld(t)
	for _, cmd := range rareCommands(w) {
		w.ok(cmd)
	}
	for _, step := range backupStory() {
		if w.ok(step(w.s)); w.s.Restore().Step == RestoreAdopting {
			break
		}
	}
	w.ok(&UpdateRestore{ID: 5, Created: true, Failure: "the restore does not expect the topic now"})
	if r := w.s.Restore(); r.Step != RestoreAdopting || r.Failure != "" {
		t.Errorf("the restore is %+v", r)
	}
}
