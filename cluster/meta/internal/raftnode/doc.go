// Package raftnode runs one server of hashicorp/raft on the files of package raftdb. It has the corrections of that
// library, so check this list after each upgrade of it.
//
//  1. A server without a configuration votes for any candidate. It is kept from voting (transport.go).
//  2. A follower waits for one to two timeouts, even if the leader's process is known to be gone, or there has never
//     been a leader. It starts the election early (earlyelection.go).
//  3. On slow disks, each election ends the one before it. The timeout grows while elections fail (electiontimeout.go).
//  4. The pause after a failed append grows to ten seconds, and nothing ends it. The failure is reported only when the
//     server is back (unreachable.go).
//  5. A leader sends its commit index every millisecond. Those that repeat it are delayed (idlelog.go).
//  6. The log after a snapshot is limited in entries. It is also limited in bytes (BoundTrailing in snapshot.go).
//  7. Raft panics if it can't store its term or vote. The write waits for disk space instead (stablestore.go).
//  8. A server whose port is blocked knows no leader. It asks the voters (findleader.go).
//  9. VerifyLeader counts non-voters and old answers, and waits for the disk. The answers are counted here (verify.go).
//  10. GetConfiguration reports no index, so a change can't be made conditional. The index is read from the log
//     (configindex.go).
//  11. A leadership transfer may never end, and Raft refuses proposals meanwhile. The node then stops (transfer.go).
//  12. A leader that no other node can connect to keeps its role. It resigns (unfitleader.go).
//  13. A leader whose disk hangs keeps its role. It disconnects from Raft (unfitleader.go).
//  14. Raft logs several lines per second about a peer that is down. They are counted as duplicates (noisylog.go).
//  15. A follower learns of a commit only after a pause. The one that has proposed is told at once (commitnews.go).
//  16. A request on a pooled connection fails if the other server has restarted. Only appends use the pool, and they
//     are repeated on a new connection (pool.go).
//  17. Every proposal waits for the leader's disk. A leader whose disk alone is slow resigns (slowleader.go).
//  18. A new term is stored several times. The repeats are skipped (stablestore.go).
//  19. A future that is queued at the shutdown is never completed. The wait for it ends with Raft (futures.go).
//  20. Raft keeps writing to its log after a failed sync. The node stops (file.go in package raftdb).
package raftnode
