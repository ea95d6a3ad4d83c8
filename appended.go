package vtop

// AppendResult is the result of appending one record batch.
type AppendResult struct {
	// Base is the offset of the batch's first record; for a duplicate of an earlier batch, the offset of the original. It
	// is -1 if the batch was not appended. If Err is set too, the batch is in the leader's log, but may not be committed:
	// appending it again would write it twice.
	Base Offset
	// LogStart is the range's log start at that time; -1 if unknown.
	LogStart Offset
	// Err is nil if the batch is as durable as the client has requested (acks). If it wraps ErrTimeout, or ErrNotLeader
	// after the batch was appended, the outcome is unknown. An idempotent producer can then retry: the leader recognizes
	// the duplicate.
	Err error
}
