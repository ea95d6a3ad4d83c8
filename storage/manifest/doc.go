// Package manifest describes a sealed segment: its offsets and epochs, the BLAKE3 hash of each chunk, the producer
// state at its end, an index of the chunks, and a root hash over all of these.
//
// Compute reads a segment once, in bounded memory, checks its batches and returns its Manifest. The result depends
// only on the log, so the same batches give the same root and an identical manifest file on every replica (I9).
// Encode and Decode implement the file format. VerifyChunk and Verify compare data with a manifest. Walk checks a
// file that has no manifest yet. VerifyPath runs all checks on the files of a stopped node, for vtopctl.
//
// This package writes no files; package storage decides when to write a manifest. Damage is reported as
// vtop.ErrDamaged with its location, and is never repaired here.
package manifest
