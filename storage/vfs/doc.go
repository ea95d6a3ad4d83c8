// Package vfs is the interface through which vtop accesses file systems. It has two implementations, which both pass
// the contract suite in vfstest:
//
//   - OS is the real disk.
//   - CrashFS is in memory, tracks what was synced, and can produce any state that a power failure could leave. A Hook
//     can fail, delay or shorten each of its calls.
//
// WriteFileAtomic, MkdirAllSync and ReadFile are built on the interface, so that the sequence of create, write, sync,
// rename and directory sync is implemented only once.
//
// The package knows nothing about logs, ranges or batches. It does not retry. A failed write or sync is reported
// once, and the caller decides what to do (see File.Sync).
package vfs
