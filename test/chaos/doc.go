// Package chaos injects faults, chosen from a seed, into a cluster of real processes while producers, consumer groups
// and administrators use it. Each process has its own network namespace and disk. After every round, the package runs
// the checks of docs/internals/faults.md. See docs/internals/testing.md.
package chaos
