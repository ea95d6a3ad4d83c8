package volume

import (
	"time"

	"golang.org/x/sys/unix"
)

const (
	// maxRequestBytes is the most that counts as one read or write.
	maxRequestBytes = 256 << 10
	// burst is the time for which an idle volume saves up its rates.
	burst = 100 * time.Millisecond
)

// Limits is the speed of a volume. Reads and writes share both rates.
type Limits struct {
	RequestsPerSecond, BytesPerSecond int
	// Sync is the time of a flush of the device.
	Sync time.Duration
}

// Cloud is a general-purpose volume without extra provisioning.
var Cloud = Limits{RequestsPerSecond: 3000, BytesPerSecond: 125e6, Sync: time.Millisecond}

// throttle imposes Limits on one request after the other.
type throttle struct {
	Limits
	// requestsPaid and bytesPaid are the times at which the rates have covered all requests so far.
	requestsPaid, bytesPaid time.Time
}

// admit returns the time at which a read or write may end.
func (t *throttle) admit(now time.Time, bytes int) time.Time {
	oldest := now.Add(-burst)
	t.requestsPaid = later(t.requestsPaid, oldest).Add(time.Second / time.Duration(t.RequestsPerSecond))
	t.bytesPaid = later(t.bytesPaid, oldest).Add(time.Second * time.Duration(bytes) / time.Duration(t.BytesPerSecond))
	return later(t.requestsPaid, t.bytesPaid)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// sleepUntil is more exact than time.Sleep, which rounds up to a millisecond in an idle process.
func sleepUntil(end time.Time) {
	for left := time.Until(end); left > 0; left = time.Until(end) {
		_ = unix.Nanosleep(new(unix.NsecToTimespec(left.Nanoseconds())), nil) // a signal ends it early
	}
}
