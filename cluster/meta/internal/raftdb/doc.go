// Package raftdb has the files of one Raft server: raft.db with its id, term, vote and log, and the snapshots next to
// it. It knows nothing of other nodes or of the state machine.
//
// Raft trusts its stores, so everything is verified before Raft reads it (I9):
//
//   - the pages of raft.db (boltcheck.go), as they are on the disk and not in the page cache (readback.go);
//   - each log entry (checkedlog.go);
//   - the id, term and vote (voterecord.go);
//   - each snapshot, with its index and configuration (snapshotstore.go).
//
// All writes go through File (file.go), which decides what a failed one means.
//
// Open (db.go) checks all files, and that no entry is missing. Tools read the files of a stopped server with
// OpenStopped, and those of a running one with CopyLive and OpenCopy.
package raftdb
