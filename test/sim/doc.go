// Package sim simulates a complete cluster in one process, on virtual time, from one seed.
//
// A run consists of hosts, clients that write, read and commit offsets, and a plan of faults. Each host runs vtop's
// real code: the state machine, the store on vfs.CrashFS, and cluster.Core, which has the controller, liveness,
// replication, repair and the group coordinator. The run takes place in a testing/synctest bubble, where time advances
// only when all goroutines are blocked, so half a minute of cluster time costs tens of milliseconds. Only three parts
// are simulated: the network (package simnet, call.go), the disks (disk.go), and the metadata log (ledger.go), which
// replaces hashicorp/raft.
//
// The oracle checks every response to a client and every metadata change during the run, and compares all replicas at
// the end. docs/internals/testing.md describes the checks, how exactly a seed reproduces a run, and how to repeat one.
package sim
