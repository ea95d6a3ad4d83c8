// Package opsim mixes an operator's commands with the work of clients, and compares the result with a model. It runs
// complete nodes in virtual time, each as a cluster of its own. docs/internals/testing.md has the checks.
//
// A seed chooses the steps (plan.go). They act on clusters (site.go), and record in a model what the clients and the
// operator have received (model.go). After each action, the world compares the new points with the model (points.go).
// After each step, it reads all topics (consumer.go), and looks for records that were deleted early (copies.go).
package opsim
