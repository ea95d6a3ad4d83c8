package traffic

import "time"

// windowSeconds is the time over which rates are averaged.
const windowSeconds = 10

// Counts is an amount of traffic. Bytes are those of record batches, after compression.
type Counts struct{ ProducedRecords, ProducedBytes, FetchedBytes int64 }

func (c *Counts) add(more Counts) {
	c.ProducedRecords += more.ProducedRecords
	c.ProducedBytes += more.ProducedBytes
	c.FetchedBytes += more.FetchedBytes
}

// Rates is traffic per second.
type Rates struct{ ProducedRecords, ProducedBytes, FetchedBytes float64 }

// meter counts the traffic of each of the last seconds. It needs no timer. Its times count from the start of the
// process.
type meter struct {
	seconds [windowSeconds + 1]Counts
	// first and last are the times of the first and the last traffic.
	first, last time.Duration
}

func secondOf(at time.Duration) int64 { return int64(at / time.Second) }

func (m *meter) slot(second int64) *Counts { return &m.seconds[second%int64(len(m.seconds))] }

// add first empties the slots of the seconds that have begun since the last traffic.
func (m *meter) add(now time.Duration, c Counts) {
	for s := max(secondOf(m.last)+1, secondOf(now)-windowSeconds); s <= secondOf(now); s++ {
		*m.slot(s) = Counts{}
	}
	m.last = max(m.last, now)
	m.slot(secondOf(m.last)).add(c)
}

// rates averages over the window, or over the time since began if that is shorter.
func (m *meter) rates(began, now time.Duration) Rates {
	var sum Counts
	now = max(now, m.last)
	oldest := max(0, secondOf(now)-windowSeconds)
	for s := oldest; s <= secondOf(m.last); s++ {
		sum.add(*m.slot(s))
	}
	span := max(now-max(began, time.Duration(oldest)*time.Second), time.Second).Seconds()
	return Rates{float64(sum.ProducedRecords) / span, float64(sum.ProducedBytes) / span, float64(sum.FetchedBytes) / span}
}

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
