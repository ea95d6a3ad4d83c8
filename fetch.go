package vtop

// AnyEpoch means that the client has not sent a leader epoch.
const AnyEpoch Epoch = -1

// FetchSpec is a request for records of one range.
type FetchSpec struct {
	// Offset of the first record to return.
	Offset Offset
	// MaxBytes limits the size of the returned batches. With 0, only the checks are made and the watermarks returned.
	MaxBytes int
	// AtLeastOne returns the first batch even if it is larger than MaxBytes.
	AtLeastOne bool
	// ClientEpoch is the leader epoch that the client knows, or AnyEpoch.
	ClientEpoch Epoch
	// LastFetchedEpoch is the epoch of the client's last record, the one below Offset, or -1. If it is set, the result
	// reports whether the client's log diverges (Diverging). An epoch above the leader's own is refused with
	// ErrEpochUnknown.
	LastFetchedEpoch Epoch
	// Committed stops at the last stable offset, and lists the aborted transactions (read_committed).
	Committed bool
	// Wait waits for records that only the object store has. Otherwise the result is empty until they have arrived.
	Wait bool
}

// FetchResult is the result of a fetch.
type FetchResult struct {
	// Dst is the caller's buffer with the batches appended. It may be a new, larger array.
	Dst []byte
	// HighWatermark and LogStart of the range, or -1 if unknown. A new leader does not know its high watermark until it
	// has reached the start of its epoch (I7). Clients ignore a value of -1 and keep the last one.
	HighWatermark, LogStart Offset
	// Diverging is set if the record before Offset with epoch LastFetchedEpoch is not in this log; then no records are
	// returned. It has the largest epoch that is not above the client's, and the end of that epoch.
	Diverging *EpochOffset
	// Unstable is the number of offsets between the last stable offset and HighWatermark.
	Unstable Offset
	// Aborted has the aborted spans that overlap the batches, sorted by their first offsets, if FetchSpec.Committed is
	// set.
	Aborted []AbortedSpan
}

// LastStable returns the last stable offset, or -1 if HighWatermark is. No record below it is in an open transaction.
func (r FetchResult) LastStable() Offset { return max(r.HighWatermark-r.Unstable, -1) }

// EpochOffset is an offset and its leader epoch, each -1 if it does not exist.
type EpochOffset struct {
	Epoch  Epoch
	Offset Offset
}

// TimeOffset is the result of a search by time. Timestamp is in milliseconds since 1970.
type TimeOffset struct {
	Timestamp int64
	Offset    Offset
	Epoch     Epoch
}

// MaxTimestamp is a special time to search for: it finds the first record with the highest timestamp (KIP-734).
const MaxTimestamp int64 = -3

// AbortedSpan is the part of a range's log that has the records of an aborted transaction. Records of other producers
// may lie between them.
type AbortedSpan struct {
	ProducerID int64
	// First is the offset of the transaction's first record in the range, and Marker is that of its abort marker.
	First, Marker Offset
}
