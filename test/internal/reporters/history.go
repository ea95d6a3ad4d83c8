package reporters

import (
	"fmt"
	"time"
)

// Outcome is the kind of a delivery report.
type Outcome string

// A record that has expired or failed may still be in the log.
const (
	Pending   Outcome = ""
	Delivered Outcome = "delivered"
	Expired   Outcome = "expired"
	Failed    Outcome = "failed"
)

// Record is a record that a producer has sent, with its delivery report.
type Record struct {
	// Value names the producer and the record. It is unique in a test with one Host for each client library.
	Value   string
	Topic   string
	Range   int32
	Outcome Outcome
	// Offset is the reported offset of a delivered record. It is negative if the client reported none.
	Offset int64
	Error  string
	// Reported is the time at which the report of a delivered record arrived.
	Reported time.Time
}

// History has the records of one producer in the order sent, and its first fatal error.
type History struct {
	Records []Record
	Fatal   error
}

// Counts summarizes histories.
type Counts struct {
	Producers, Sent, Delivered, WithoutOffset, Expired int
}

// Add returns the counts with those of the histories added.
func (c Counts) Add(histories ...History) Counts {
	for _, h := range histories {
		c.Producers++
		c.Sent += len(h.Records)
		for _, r := range h.Records {
			switch r.Outcome {
			case Delivered:
				c.Delivered++
				if r.Offset < 0 {
					c.WithoutOffset++
				}
			case Expired:
				c.Expired++
			}
		}
	}
	return c
}

func (c Counts) String() string {
	return fmt.Sprintf("%d producers sent %d records: %d delivered (%d without an offset), %d timed out",
		c.Producers, c.Sent, c.Delivered, c.WithoutOffset, c.Expired)
}
