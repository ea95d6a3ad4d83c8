package repair

import "time"

// meter computes the rate over the last few seconds, for display. It is not safe for concurrent use.
type meter struct {
	at    time.Time
	bytes int64
	rate  float64
}

// update takes the total number of bytes so far and returns bytes per second.
func (m *meter) update(total int64, now time.Time) int64 {
	span := now.Sub(m.at).Seconds()
	if m.at.IsZero() || total < m.bytes {
		m.at, m.bytes = now, total
		return int64(m.rate)
	}
	if span < 0.5 {
		return int64(m.rate)
	}
	fresh := float64(total-m.bytes) / span
	if m.rate == 0 {
		m.rate = fresh
	} else {
		m.rate += (fresh - m.rate) * min(span/5, 1)
	}
	m.at, m.bytes = now, total
	if m.rate < 1 {
		m.rate = 0
	}
	return int64(m.rate)
}
