// Package kafkadiff is the differential tester: Apache Kafka supplies the expected values. From a seed, it generates a
// script of ordinary actions, runs each step against vtop and against Kafka, and compares every field of the answers.
// It shrinks a script that shows a difference, and prints it. See docs/internals/testing.md.
//
// The files, in the order in which to read them:
//
//	script_test.go              the table of actions, and the generator
//	script_transaction_test.go  the same for scripts with transactions
//	script_share_test.go        the same for scripts with a share group
//	action_*_test.go            one type for each action, and the generators of members and cluster defaults
//	member_test.go              a member of a group, in both protocols
//	worker_test.go              a member of a share group
//	side_test.go                what a script knows about one server: its names, epochs, producers and logs
//	answer_test.go              turns a response into fields that can be compared
//	intended_test.go            the table of intended differences, and so of docs/kafka-differences.md
//	run_test.go                 runs many scripts at the same time, so that they share the restarts
//	shrink_test.go              removes the steps that a difference does not need
//
// To add a request, write a type with a run method and a function that generates it, and add a row to kinds.
package kafkadiff
