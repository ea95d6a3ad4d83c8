// Package batch implements Kafka's record batch, format 2. Clients send such batches, segments store them, and fetches
// return them, without changes.
//
// Parse returns one Batch of a buffer and checks only its bounds. Check validates everything that is possible without
// decompressing, including the CRC32C. Stamp sets the offset and the leader epoch, which the CRC does not cover. A
// Batch aliases the buffer that it was parsed from. None of these allocates.
//
// Inspect, Find, Recompress and Editor read the records as a stream (scanner.go), with bounded memory and time
// (lanes.go). Records decompresses them all into memory, and a Decoder one at a time. Compaction removes records with
// an Editor. The batches of a compacted log still cover every offset, but an offset may have no record: see
// CheckStored.
//
// The format is documented in format.go. Batches of format 0 and 1 are refused with vtop.ErrUnsupportedBatch. So are
// all control batches but the markers that end transactions (marker.go).
package batch
