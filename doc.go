// Package vtop defines the value types that all packages share: names and numbers (Range, Epoch, Offset, Lease,
// ReplicaID), the epoch table, which decides which records are valid, and the errors that several packages return.
//
// It contains only values: no goroutines, no use of disk, clock or network, and no imports outside the standard
// library. So fsm, storage and transport can use it without importing each other. docs/internals/protocol.md explains
// each term and the invariants I1 to I13 that comments refer to.
//
// The cbor tags of some structs are part of the format of the metadata (docs/internals/format.md), and must never
// change.
//
// Other modules can rely on the packages vtoptest, credential and transport/tlsid, on the client in transport/adminapi,
// and on the types of this package that those use. Everything else may change in any release: see docs/guarantees.md.
package vtop
