package display

import (
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// Age says how old an unfinished record is.
func Age(u *adminapi.Unfinished, now time.Time) string {
	if u.Time.IsZero() {
		return "?"
	}
	return Seconds(max(now.Sub(u.Time), 0).Milliseconds())
}

// HeldBy says who or what an unfinished record waits for.
func HeldBy(u *adminapi.Unfinished) string {
	switch {
	case u.DeadLetter:
		return "(its dead letter is due)"
	case u.Member == "":
		return "(no member)"
	}
	return u.Member
}
