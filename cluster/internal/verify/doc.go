// Package verify keeps the last intact copy of a record from being deleted (I15). A copy goes only after the voters
// that stay have read their records from disk, and have found no damage.
//
// An Asker (asker.go) puts the question, as a part of LogEnds. A leader asks before it removes a voter, and package
// aside asks again before it deletes the files. A Verifier (verifier.go) answers for the replicas of one node. Damage
// that it finds is repaired like any other, or from the copy that the asker has set aside (mend.go).
//
// Nothing is stored. After a restart or a change of the leader, the question is put again.
package verify
