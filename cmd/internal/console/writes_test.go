package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// Each letter is one reading, two seconds after the last:
//
//	w  the high watermark has risen       i  the range is idle
//	e  a new epoch has taken writes       -  no reading
//	x  the range has no leader            r  its leader has no majority
//	?  the responding node cannot know
func TestWrites_ClaimOnlyWhatWasSeen(t *testing.T) {
	for name, c := range map[string]struct{ readings, periods, pause string }{
		"opened after the outage":           {"e", "", "unknown"},
		"no Raft majority":                  {"wwwwxxxxxeww", "wrote 0-4, none 8-16, wrote 18-20", "between 8s and 14s"},
		"no majority of replicas":           {"wwwirrrwww", "wrote 0-2, none 8-12, wrote 14-16", "unknown"},
		"all nodes down":                    {"www-----eww", "wrote 0-2, wrote 16-18", "at most 14s"},
		"a holder that only seems to serve": {"wwwiie", "wrote 0-2", "at most 8s"},
		"a page that was closed":            {"www---www", "wrote 0-2, wrote 12-14", "unknown"},
		"an idle range":                     {"iiixxxe", "none 6-10", "unknown, but over 4s"},
		"an outage long before the epoch":   {"xxx---e", "none 0-4", "unknown"},
		"answers of a node that is cut off": {"i????e", "", "unknown"},
	} {
		var all writes
		began := time.Unix(1000, 0)
		lease := &adminapi.LeaseDetail{Lease: adminapi.Lease{Epoch: 1}}
		for i, letter := range c.readings {
			lease.State, lease.Needs, lease.Uncertain = "serving", "", letter == '?'
			switch letter {
			case '-':
				continue
			case 'e':
				lease.Epoch++
				fallthrough
			case 'w':
				lease.HighWatermark++
			case 'x', '?':
				lease.State = "unavailable"
			case 'r':
				lease.Needs = "n2"
			}
			at := began.Add(time.Duration(2*i) * time.Second)
			all.add(lease, at, at)
		}
		seen := all.of(lease)
		var periods []string
		for _, p := range seen.periods {
			periods = append(periods, fmt.Sprintf("%s %.0f-%.0f", map[bool]string{true: "wrote", false: "none"}[p.wrote],
				p.from.Sub(began).Seconds(), p.to.Sub(began).Seconds()))
		}
		if got, pause := strings.Join(periods, ", "), seen.pauseBefore(2).String(); got != c.periods || pause != c.pause {
			t.Errorf("%s: got %q and the pause %q, want %q and %q", name, got, pause, c.periods, c.pause)
		}
	}
}

func TestWrites_AreLimited(t *testing.T) {
	var all writes
	lease, at := &adminapi.LeaseDetail{}, time.Unix(1000, 0)
	read := func(state string) {
		lease.State, at = state, at.Add(time.Second)
		all.add(lease, at, at)
	}
	for lease.Range = 0; lease.Range <= keptRanges; lease.Range++ {
		read("serving")
	}
	for lease.Epoch = 1; lease.Epoch <= 2*keptItems; lease.Epoch++ {
		read("unavailable")
		read("unavailable")
		read("serving")
	}
	if seen := all.of(lease); len(all.ranges) != keptRanges || all.ranges[rangeKey{}] != nil ||
		len(seen.periods) != keptItems || len(seen.pauses) != keptItems {
		t.Errorf("got %d ranges, %d periods and %d pauses", len(all.ranges), len(seen.periods), len(seen.pauses))
	}
}

// The monotonic clock stands still while a laptop sleeps. By that clock, the readings before and after the sleep would
// be neighbours, and a range would have taken writes throughout.
func TestWrites_UseTheWallClock(t *testing.T) {
	now := time.Now()
	if r := readingOf(&adminapi.Lease{}, now, now); r.asked != now.Round(0) || r.answered != now.Round(0) {
		t.Errorf("got a reading from %v to %v, want times without the monotonic clock", r.asked, r.answered)
	}
}
