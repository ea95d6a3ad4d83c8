package journalsize

import (
	"testing"
	"time"
)

const mib, plenty = 1 << 20, 1 << 40

func newSizer() *Sizer { return &Sizer{Least: 16 * mib, Most: 96 * mib} }

func TestSizer_FollowsTheLoad(t *testing.T) {
	for name, c := range map[string]struct {
		use        Use
		room, want int64
	}{
		"an idle node has the least":            {Use{}, plenty, 16},
		"few busy ranges have the least":        {Use{170, 14 * mib, true}, plenty, 16},
		"many quiet ranges have the least":      {Use{10_000, 12 * mib, false}, plenty, 16},
		"one full file grows by a factor":       {Use{1000, 14 * mib, true}, plenty, 56},
		"the ranges limit the size":             {Use{512, 49 * mib, true}, plenty, 48},
		"the maximum limits the size":           {Use{10_000, 49 * mib, true}, plenty, 96},
		"a file that lasts needs only a margin": {Use{1000, 40 * mib, false}, plenty, 50},
		"a nearly full disk gives a share":      {Use{1000, 49 * mib, true}, 80 * mib, 26},
		"a disk in its reserve gives nothing":   {Use{1000, 49 * mib, true}, -80 * mib, 16},
	} {
		if got := newSizer().Next(time.Unix(1, 0), c.use, c.room); got != c.want*mib {
			t.Errorf("%s: got %d bytes, want %d MiB", name, got, c.want)
		}
	}
}

func TestSizer_KeepsASizeForOneToTwoPeriods(t *testing.T) {
	const step = period / 6
	for burst := time.Duration(0); burst < period; burst += step {
		s, began := newSizer(), time.Unix(1, 0)
		for at := time.Duration(0); at < 4*period; at += step {
			var use Use
			if at == burst {
				use = Use{512, 14 * mib, true}
			}
			got, since := s.Next(began.Add(at), use, plenty), at-burst
			if since >= 0 && since <= period && got != 48*mib || since >= 2*period && got != s.Least {
				t.Errorf("%s after a burst at %s: got %d bytes", since, burst, got)
			}
		}
	}
}

func TestSizer_ShrinksImmediatelyWithoutRoom(t *testing.T) {
	s, now, busy := newSizer(), time.Unix(1, 0), Use{512, 14 * mib, true}
	if s.Next(now, busy, plenty); s.Next(now, busy, 0) != s.Least {
		t.Error("the size stays above the least")
	}
}
