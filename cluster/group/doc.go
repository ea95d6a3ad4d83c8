// Package group implements the coordinator of Kafka's consumer groups. It manages the members of the groups, the
// ranges that each member reads, and the committed offsets.
//
// A Coordinator serves the groups of the slots (fsm.GroupSlot) whose lease its node holds in the applied state.
// All events of a group are handled in memory, under the group's lock, by a pure state machine. classicGroup
// implements the protocol in which a member assigns the ranges (JoinGroup, SyncGroup). consumerGroup implements
// the one in which the coordinator does (KIP-848), also for share groups. These state machines return everything that
// must survive the process as an fsm.GroupItem.
// Package coord collects the items of all groups into a few commands (UpdateGroups).
// An answer that depends on an item is sent only after the item was applied.
//
// So the replicated state always includes what clients have received. A generation is never used twice, the next
// coordinator knows every member that got its assignment, and no acknowledged commit is lost. The next coordinator
// loads the groups from the applied state, and continues with the same members and generation; only the session
// timers start again. If an item is refused because the coordinator was replaced, the group is dropped from memory,
// and waiting clients get a retriable error.
//
// The package knows neither connections nor the versions of requests; package kafka does.
package group
