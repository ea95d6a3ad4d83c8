// Package liveness decides which nodes are alive. Every node sends heartbeats ("beats") to every Raft voter, not
// only to the Raft leader, so that a new leader knows the state of the nodes immediately. The Tracker of the Raft
// leader turns beats, lost connections and probes of peer ports (gone.go) into verdicts.
//
// No other package decides whether a node is alive. The controller reads the verdicts of the Raft leader's Tracker, and
// the admin API fetches them from there (survey.Survey.Alive). All other code asks this node's Belief, which also
// covers nodes that get no heartbeats. These checks look similar, but answer other questions:
//
//   - Does this Raft server answer, and how far is its log? That decides about votes (raftnode.Node.Probe).
//   - Does a process with this data directory answer? That decides about a node name (admission in cluster/meta).
//   - Has the connection to this leader just started to fail? That delays a Metadata response until the verdict has
//     arrived (pingTable in kafka).
//   - May the cluster be working without this node? It then sends its clients away (package cutoff).
//   - Is this node a member of gossip? That only suggests an address (package gossip).
//   - Did this node respond to the survey? The status uses that if it has no verdict (survey.Survey.responds).
//
// A wrong verdict costs an epoch, but never data. Whether a leaseholder may serve does not depend on the verdict,
// but on the applied state and on the holder's own deadline. The Raft leader acknowledges a beat after it has
// verified its leadership. The acknowledgement extends the deadline to the time when the beat was sent plus the
// lease time. A holder that gets no acknowledgements stops serving by its own monotonic clock (I7).
//
// Disk is a watchdog. It repeatedly measures a small write with fsync. A node whose disk hangs reports this in
// its beats and loses its leases. If the disk hangs for too long, the process exits. Otherwise a Raft leader
// whose disk never answers would stay the leader permanently.
package liveness
