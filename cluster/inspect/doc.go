// Package inspect implements the admin API. It combines the applied metadata, the local state of this node, and
// the responses of the other nodes. A value that could not be obtained is reported as unknown, never as zero or
// "ok" (I12).
//
// Admin serves the admin port. It is created before the node, so that a node that cannot write to its disk can
// still report that.
//
// The status is built in steps: survey.go queries all nodes, status.go lists every problem, outage.go decides
// what each range needs to take writes, and causes.go condenses the result into root causes and a one-line
// summary.
package inspect
