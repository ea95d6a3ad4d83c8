package traffic

import "time"

// MemoryWait is a long wait of a client for one of the Kafka server's memory budgets.
type MemoryWait struct {
	// Responses is set for the budget of fetched records, and Limit is the size of the budget in bytes.
	Responses bool
	Limit     int64
	// Client is the address of the client that waited, and Waiting the number of requests that did.
	Client  string
	Waited  time.Duration
	Waiting int
	// Holder is the address of the slow client that had the most memory. It is empty if no client was slow.
	Holder string
}
