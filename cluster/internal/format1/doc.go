// Package format1 applies the Raft entries of data format 1 (release 0.1), and converts their result to the state
// of package fsm.
//
// The package is frozen. Its rules decide what committed entries meant, and every node must derive the same state from
// them, whichever build it runs. So it shares no rule with package fsm, and a bug of that release stays a rule here.
//
// It has only what the result depends on:
//
//   - The state is the protobuf records of a snapshot, and commands change them in place.
//   - A refused command changes nothing. Its proposer has stopped, so no reason is computed.
//   - The form of a command is not checked, because its proposer did that before it entered the log.
//
// Reasons and causes are part of the state, and so of its hash. They keep the wording of that release (texts.go).
//
// Machine puts this package in front of an fsm.Machine. Package migrate and docs/internals/format.md have the rest.
package format1
