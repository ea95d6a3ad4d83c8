package audit

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// wantBreach expects a breach of check whose text contains part. If check is empty, it expects no breach.
func wantBreach(t *testing.T, what string, got []Breach, check, part string) {
	t.Helper()
	if check == "" {
		if len(got) > 0 {
			t.Errorf("%s: got %v, want none", what, got)
		}
		return
	}
	for _, b := range got {
		if b.Check == check && strings.Contains(b.Text, part) {
			return
		}
	}
	t.Errorf("%s: got %v, want %s with %q", what, got, check, part)
}

// Every planted breach is found and attributed to the right check.
func TestCheckLedger_FindsPlantedBreaches(t *testing.T) {
	acks := []Ack{{ID: 1, Offset: 0}, {ID: 2, Offset: 1}, {ID: 3, Offset: 2}}
	rec := func(id uint64, offset int64) Read { return Read{ID: id, Offset: offset, Epoch: 1, Sum: id + 100} }
	good := []Read{rec(1, 0), rec(2, 1), rec(3, 2)}
	late := rec(3, 2)
	late.Epoch = 0
	for name, c := range map[string]struct {
		read        []Read
		starts      map[int32]int64
		check, part string
	}{
		"a good log":          {read: good},
		"below the log start": {read: good[1:], starts: map[int32]int64{0: 1}},
		"others' records":     {read: append(append([]Read(nil), good...), Read{Offset: 3, Epoch: 1, Sum: 7})},
		"lost": {read: []Read{rec(1, 0), rec(3, 2)}, check: K1,
			part: "record 2 was acknowledged at offset 1 of t/0, but that offset has no record"},
		"moved": {read: []Read{rec(1, 0), rec(2, 1), rec(3, 3)}, check: K1, part: "record 3"},
		"rewritten by others": {read: []Read{rec(1, 0), {Offset: 1, Epoch: 1, Sum: 9}, rec(3, 2)}, check: K1,
			part: "but that offset has record 0"},
		"two values at one offset": {read: append(append([]Read(nil), good...), rec(9, 2)), check: K2,
			part: "offset 2 of t/0"},
		"same id, other value": {read: append(append([]Read(nil), good...), Read{ID: 3, Offset: 2, Epoch: 1, Sum: 4}),
			check: K2, part: "offset 2 of t/0"},
		"duplicated": {read: append(append([]Read(nil), good...), rec(3, 3)), check: K4,
			part: "record 3 appears twice, at offset 2 of t/0 and at offset 3 of t/0"},
		"reordered": {read: []Read{rec(2, 0), rec(1, 1), rec(3, 2)}, check: K4, part: "order"},
		"an older epoch after a newer one": {read: []Read{rec(1, 0), rec(2, 1), late}, check: K6,
			part: "epoch 0, after records of epoch 1"},
	} {
		wantBreach(t, name, CheckLedger("t", acks, c.read, c.starts), c.check, c.part)
		if c.check == K4 && name == "duplicated" { // allowed for a producer that is not idempotent
			wantBreach(t, name, CheckPlainLedger("t", acks, c.read, c.starts), "", "")
		}
		if c.check == K1 {
			wantBreach(t, name+", of a plain producer", CheckPlainLedger("t", acks, c.read, c.starts), K1, "")
		}
	}
}

func TestCompareRead_FindsMissingAndChangedRecords(t *testing.T) {
	read := map[place]uint64{{0, 0}: 5, {0, 1}: 6}
	stored := []Read{{Offset: 0, Sum: 5}, {Offset: 1, Sum: 6}}
	wantBreach(t, "the same", compareRead("t", read, stored, nil), "", "")
	wantBreach(t, "below the start", compareRead("t", read, stored[1:], map[int32]int64{0: 1}), "", "")
	wantBreach(t, "gone", compareRead("t", read, stored[:1], nil), K2, "offset 1 of t/0 is missing")
	wantBreach(t, "other", compareRead("t", read, []Read{stored[0], {Offset: 1, Sum: 7}}, nil), K2,
		"offset 1 of t/0 has changed")
}

func TestObserver_MissesOnlyRecordsAboveTheLatestStart(t *testing.T) {
	o := newObserver(ObserverConfig{Topic: "t"})
	o.sawRecord(&kgo.Record{Offset: 0})
	o.sawRecord(&kgo.Record{Offset: 1})
	wantBreach(t, "both are deleted", o.Check(nil, map[int32]int64{0: 2}), "", "")
	wantBreach(t, "one is deleted", o.Check(nil, map[int32]int64{0: 1}), K2, "offset 1 of t/0 is missing")
	o.sawStart(kadm.ListedOffset{Offset: 2}, time.Now())
	wantBreach(t, "the observer knows a later start", o.Check(nil, map[int32]int64{0: 1}), "", "")
}

func TestObserver_FindsDecreasingOffsets(t *testing.T) {
	o := newObserver(ObserverConfig{Topic: "t"})
	now := time.Now()
	end := func(epoch int32, offset int64) {
		o.sawEnd(kadm.ListedOffset{Offset: offset, LeaderEpoch: epoch}, now, now)
	}
	end(1, 10)
	end(2, 12)
	wantBreach(t, "a rising end", o.breaches, "", "")
	end(1, 9)
	wantBreach(t, "the response of a deposed leader", o.breaches, K3, "went back from 12 (epoch 2) to 9")
	o.breaches = nil
	end(2, 12)
	end(2, 11)
	wantBreach(t, "end", o.breaches, K3, "went back from 12 (epoch 2) to 11")
	o.sawStart(kadm.ListedOffset{Offset: 4}, now)
	o.sawStart(kadm.ListedOffset{Offset: 3}, now)
	wantBreach(t, "start", o.Check(nil, nil), K3, "start of t/0 went back from 4 to 3")
	if n := o.ForgiveStarts(func(_ int32, asked time.Time) bool { return asked.Equal(now) }); n != 1 {
		t.Errorf("ignored %d lower start offsets from a deposed leader, want 1", n)
	}
	o.sawRecord(&kgo.Record{Offset: 7})
	o.sawRecord(&kgo.Record{Offset: 6})
	wantBreach(t, "reader", o.breaches, K3, "from offset 8 to 6")
}

func TestLeases_FindsTwoHoldersAndDecreasingEpochs(t *testing.T) {
	seen := func(l *Leases, at time.Duration, holder string, epoch int32) {
		l.Saw(time.Unix(0, 0).Add(at), []adminapi.Lease{{Range: 1, Holder: holder, Epoch: epoch, State: "serving"}})
	}
	l := NewLeases(time.Unix(0, 0))
	seen(l, 0, "n1", 3)
	seen(l, time.Second, "n1", 3)
	seen(l, 2*time.Second, "n2", 4)
	seen(l, 3*time.Second, "n1", 3) // a node with stale metadata
	spans, breaches, epochs := l.Outcome()
	wantBreach(t, "a good history", breaches, "", "")
	if want := []Span{{1, "n1", 3, 0, 1000}, {1, "n2", 4, 2000, 2000}}; len(spans) != 2 || spans[0] != want[0] ||
		spans[1] != want[1] || epochs != 2 {
		t.Errorf("spans %+v, epochs %d; want %+v", spans, epochs, want)
	}
	seen(l, 4*time.Second, "n3", 4)
	_, breaches, _ = l.Outcome()
	wantBreach(t, "two holders", breaches, K6, "epoch 4 was held by n2 and by n3")

	detail := func(change func(*adminapi.LeaseDetail)) []Breach {
		l := NewLeases(time.Unix(0, 0))
		seen(l, 0, "n1", 3)
		d := &adminapi.LeaseDetail{Lease: adminapi.Lease{Range: 1, Holder: "n2", Epoch: 4},
			Epochs:  []adminapi.EpochStart{{Epoch: 3, Start: 0}, {Epoch: 4, Start: 9}},
			Changes: []adminapi.LeaseChange{{Epoch: 4, Holder: "n2"}, {Epoch: 3}, {Epoch: 3, Holder: "n1"}}}
		change(d)
		l.History(d)
		_, out, _ := l.Outcome()
		return out
	}
	wantBreach(t, "a good history", detail(func(*adminapi.LeaseDetail) {}), "", "")
	wantBreach(t, "older than an epoch seen before", detail(func(d *adminapi.LeaseDetail) { d.Epoch = 2 }), K6,
		"epoch 3 was seen before")
	wantBreach(t, "a different holder in the history",
		detail(func(d *adminapi.LeaseDetail) { d.Changes[2].Holder = "n3" }), K6,
		"held by n1 and by n3")
	wantBreach(t, "table", detail(func(d *adminapi.LeaseDetail) { d.Epochs[1].Epoch = 3 }), K6, "comes after")
	wantBreach(t, "changes", detail(func(d *adminapi.LeaseDetail) { d.Changes[0].Epoch = 2; d.Changes[0].Holder = "" }),
		K6, "went from epoch 3 to epoch 2")
}

func TestPayload_RoundTripAndDamage(t *testing.T) {
	for _, size := range []int{1, 24, 100, 1024} {
		b := Payload(77, size)
		if id, err := PayloadID(b); err != nil || id != 77 || len(b) != max(size, MinPayload) {
			t.Fatalf("size %d: %d bytes, %d, %v", size, len(b), id, err)
		}
		b[len(b)/2] ^= 1
		if _, err := PayloadID(b); err == nil {
			t.Fatalf("size %d: a flipped bit was not seen", size)
		}
	}
	if _, err := PayloadID(nil); err == nil {
		t.Fatal("an empty value has an id")
	}
}

func TestLongestOutage(t *testing.T) {
	at := func(ms int) time.Time { return time.UnixMilli(int64(ms)) }
	for name, c := range map[string]struct {
		acks         map[int32][]int // milliseconds
		fault, ended int
		want         Outage
	}{
		"an outage from before the fault counts from the fault on": {map[int32][]int{0: {0, 90, 500, 510}}, 100, 505,
			Outage{0, at(100), 400 * time.Millisecond}},
		"an outage that begins after the fault has ended does not count": {map[int32][]int{0: {0, 110, 120, 900}}, 100, 115,
			Outage{0, at(100), 10 * time.Millisecond}},
		"no acknowledgement after the fault": {map[int32][]int{0: {0, 50}}, 100, 1000, Outage{0, at(100), -1}},
		"the range that waited longest": {map[int32][]int{0: {110, 120}, 1: {130, 200}}, 100, 150,
			Outage{1, at(130), 70 * time.Millisecond}},
		"no records": {nil, 100, 200, Outage{-1, at(100), 0}},
	} {
		var acks []Ack
		for r, times := range c.acks {
			for _, ms := range times {
				acks = append(acks, Ack{Range: r, At: at(ms)})
			}
		}
		if got := LongestOutage(acks, at(c.fault), at(c.ended)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

// A range can lose its majority, or the cluster all its nodes, without a new epoch.
func TestLeases_SpansEndWhereWritesAreNotKnown(t *testing.T) {
	l := NewLeases(time.Unix(0, 0))
	for _, second := range []int64{0, 1, 2, 3, 4, 74} {
		l.Saw(time.Unix(second, 0), []adminapi.Lease{{Holder: "n1", Epoch: 1, State: "serving",
			Needs: map[int64]string{2: "n2 or n3"}[second]}})
	}
	want := []Span{{0, "n1", 1, 0, 1000}, {0, "n1", 1, 3000, 4000}, {0, "n1", 1, 74_000, 74_000}}
	if spans, _, _ := l.Outcome(); !slices.Equal(spans, want) {
		t.Errorf("got %+v, want %+v", spans, want)
	}
}
