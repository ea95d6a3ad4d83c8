// Package journalsize decides how large the files of the write journal should be.
//
// Each change of the file costs a sync for every busy range. So a node with many busy ranges needs a larger file to
// have as few syncs for each byte.
package journalsize

import "time"

const (
	// perRange is the size of a file for each busy range. More would save few disk writes, and a start after a crash
	// would have more to replay.
	perRange = 96 << 10
	// A file that was nearly full grows by at most this factor, so that one burst does not get the largest file.
	growth = 4
	// A size is kept for one to two periods after it was last needed, because growing again costs disk writes.
	period = 2 * time.Minute
	// A file grows by at most one part in roomShare of the free space above the reserve.
	roomShare = 8
	// unit rounds the growth down, so that small changes of the load or the free space cause no I/O.
	unit = 1 << 20
)

// Use describes a file at the end of its turn.
type Use struct {
	// Ranges is the number of ranges that must sync their segments before the file is released.
	Ranges     int
	Bytes      int64
	NearlyFull bool
}

// need returns the size that would have served a use well. A file that was replaced for its age was large enough.
func (u Use) need() int64 {
	bytes := u.Bytes + u.Bytes/4
	if u.NearlyFull {
		bytes = u.Bytes * growth
	}
	return min(bytes, int64(u.Ranges)*perRange)
}

// Sizer remembers the recent needs. It is not safe for concurrent use.
type Sizer struct {
	// Least and Most limit the size of a file.
	Least, Most int64

	// current is the highest need since began, and previous that of the period before.
	current, previous int64
	began             time.Time
}

// Next notes a use, and returns the size for the next file. room is the free space above the disk's reserve.
func (s *Sizer) Next(now time.Time, u Use, room int64) int64 {
	if now.Sub(s.began) >= period {
		s.current, s.previous, s.began = 0, s.current, now
	}
	s.current = max(s.current, u.need())
	extra := min(max(s.current, s.previous)-s.Least, room/roomShare) / unit * unit
	return max(min(s.Least+extra, s.Most), s.Least)
}
