// Package drill injects faults into a live cluster under load, and reports whether the cluster kept its guarantees.
//
// Run writes and reads with the clients of package audit. It injects one fault at a time, and waits until the cluster
// is healthy before the next. At the end it reads all records back, runs the checks K1 to K6 on them, and returns a
// Report, which can be written as text, JSON or HTML.
//
// Everything that the Kafka protocol can't do goes through Admin. The package starts and kills no processes. Nodes
// that were started with --allow-drills inject the faults into themselves.
package drill
