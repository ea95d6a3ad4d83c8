// Package compact removes the records of a log that a later record with the same key has replaced. It has no clock and
// no files, and its output depends only on its arguments, so every replica computes the same bytes.
//
// Log.Plan decides when a pass is due. A pass has three parts:
//
//  1. Keys.Scan reads the records that no earlier pass has covered, and notes the latest offset of each key.
//  2. Log.Steps groups the segments, and Rewrite turns each group into one segment with the same offsets.
//  3. Log.After records that the pass is complete.
//
// The log is valid after every step, so an interrupted pass is simply planned again. A tombstone is removed only after
// a complete pass has removed all older records of its key. The last record of a range is never removed.
//
// A pass covers only segments whose transactions have all ended. It removes the records of aborted ones, whose keys
// don't count, and makes those of committed ones ordinary records. So a compacted segment has no span, and reads the
// same with or without its markers. A marker has no key, is never stretched, and expires like a tombstone.
//
// A topic may have records from before it was compacted. Those without a key are kept, and so are batches that cannot
// be decoded.
package compact
