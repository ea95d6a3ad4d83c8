// Package repair rebuilds replicas. It runs the repair jobs whose destination is this node.
//
// A job is stored in the state machine (fsm.RepairJob), and only the Runner on its destination advances it. A task runs
// one job in this process, with one method per step (see steps). Each method reads the current state first, so any step
// can be repeated after a crash. All durable state is in the job and in the staging directory (staging.Area). After a
// restart, the task only has to ask the leader for the list of segments again.
//
// A transfer fetches the listed segments from several sources in parallel. The workers of each source take the next
// missing chunk, so a faster source sends more. Every chunk is verified against a manifest whose root hash is in the
// catalogue. A source that sends bad data is dropped and notified. A budget limits the transfer to the capacity that
// clients do not use.
//
// This package does not change the replicas of a range: the leader adds learners and promotes them to voters. It does
// not serve segments either: replica.Source does.
package repair
