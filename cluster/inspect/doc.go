// Package inspect implements the admin API. It combines the applied metadata, the local state of this node, and
// the responses of the other nodes. A value that could not be obtained is reported as unknown, never as zero or
// "ok" (I12).
//
// Admin serves the admin port. It is created before the node, so that a node that cannot write to its disk can
// still report that.
//
// This package has the routes, the calls to other nodes, and what a node reports about itself (local*.go). Three
// packages below it work on those reports, and each uses only the ones before it:
//
//   - internal/survey has the facts.
//   - internal/diagnosis explains them: the status, and why a range takes no writes.
//   - internal/planner changes the cluster: repairs, drains and recoveries.
package inspect
