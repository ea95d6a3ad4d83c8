// Package cluster contains tests that run real vtopd processes (make cluster-test). A test that the machine can't run
// (no loop device, no strace, no root) is skipped with the reason.
package cluster
