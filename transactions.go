package vtop

// AbortedSpan is the part of a range's log that has the records of an aborted transaction. Records of other producers
// may lie between them.
type AbortedSpan struct {
	ProducerID int64
	// First is the offset of the transaction's first record in the range, and Marker is that of its abort marker.
	First, Marker Offset
}
