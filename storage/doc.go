// Package storage implements one node's segment store: the logs of all its replicas, its identity and its promises.
//
// A Store owns one data directory. Open locks the directory, increments the incarnation, reads the journal and
// recovers every replica. A Log is one replica of one range (a Kafka partition). AppendLead and AppendFollow put
// batches into a bounded memory buffer, and Read serves them. The store's committer makes small writes durable, and
// each log's flusher writes its files. A flusher runs only while it has work.
//
// Every change to a log is checked against the lease, through the caller's Fence, in the
// same critical section that applies the change (I3). That critical section does no I/O (I4).
//
// # Terms
//
//   - The tail is the segment that takes appends; Kafka calls it the active segment.
//   - A closed segment takes no appends, but may still be cut (truncated).
//   - A sealed segment is immutable. Its manifest lists hashes of its contents, and their root hash identifies it.
//   - The catalogue is the list of sealed segments and their roots in the cluster metadata.
//   - A hole is a sealed segment that is damaged or missing on this node.
//   - The promise journal, or just the journal, is one file with the promises and durable marks of all replicas.
//   - The write journal makes small writes of all replicas durable with one sync; see committer.go and replay.go.
//   - Pending batches are not durable yet. Journaled ones are durable, but not in their segment yet; see unsynced.go.
//   - The durable mark is an offset in the journal below which the log is known to have been synced.
//   - A checkpoint describes the unsealed records up to one offset, so that recovery does not have to read them.
//   - A promise is a replica's durable commitment to reject all epochs below a given one.
//   - A lost replica may be missing data that it acknowledged, so it must not vote. Only KeepPrefix ends that.
//   - An epoch run is a sequence of records with the same leader epoch, like an entry in Kafka's leader epoch cache.
//   - The incarnation counts how often the data directory has been opened.
//   - To set a replica aside is to move its directory to aside/, where it is kept but no longer used.
//
// Labels such as I3 refer to the invariants in docs/internals/protocol.md; those with other letters, such as E7, to
// docs/internals/faults.md.
//
// # Repair
//
// On the source, Log.Sealed lists the sealed segments and OpenSealed reads them. On the destination, Stage opens the
// area that receives them. Adopt then turns them into a replica atomically, or ReplaceSegment fills a hole with one.
// Scrub searches for holes.
//
// # Transactions
//
// A span is the part of a log from a transaction's first batch to its marker. AppendTransactional and Mark write spans
// under the append lock (markers.go). Stable and Aborted say which records a read_committed consumer gets (aborted.go).
//
// # Compaction
//
// A Compactor turns sealed segments into a prepared segment of the next generation, which is durable but not part of
// the log. Once the catalogue lists it, Switch installs it atomically. Package compact decides which records remain.
//
// # Parts of a Store
//
// These parts have their own locks, or need none: storeDir (the directories), logTable (the replicas), identityFile,
// space, prober, stagings, unreplayed, stopMark, throttle, committer and fileCache. A startup, a creation and an
// adopter each last for one operation.
//
// # Parts of a Log
//
// The append lock, Log.mu, guards the producer table and these types: condition (the replica's state), segments (their
// list), epochRuns (where each epoch begins), writeBuffer (unsynced batches), flusher (the work that is left for the
// disk), exclusive (operations that stop appends), progress (waiters), sealer and checkpointer. These parts work
// without it: replicaDir (files and their formats), flushJob (one round of writes and syncs), readPlan (one read of a
// segment), nameCheck (finds removed files) and recovery (rebuilds the state from the files).
//
// # Lock order
//
// Store.createMu, stagings.mu, Log.opMu (structural changes; held across I/O), the lease lock (Fence.Hold), Log.mu
// (the append lock; never held across I/O), then the store's remaining locks. The locks of package staging come after
// Log.opMu. The journal's lock is held across its sync and comes before Log.mu. The flusher and the committer hold
// none of these while they write or sync.
//
// The package knows nothing about the state machine, the network or majorities. It reports damage but never starts a
// repair. See docs/internals/format.md for the file formats and docs/guarantees.md for what vtop assumes about disks.
package storage
