package audit

import (
	"slices"
	"time"
)

// Outage is a period in which a range acknowledged no record.
type Outage struct {
	Range int32
	From  time.Time
	// Lasted is -1 if no record was acknowledged afterwards.
	Lasted time.Duration
}

// LongestOutage returns the longest gap between acknowledgements, in any range, that began between fault and ended. A
// gap that began earlier counts from fault. Ranges without any acknowledgement are ignored.
func LongestOutage(acks []Ack, fault, ended time.Time) Outage {
	byRange := map[int32][]time.Time{}
	for _, a := range acks {
		byRange[a.Range] = append(byRange[a.Range], a.At)
	}
	worst := Outage{Range: -1, From: fault}
	for r, times := range byRange {
		slices.SortFunc(times, time.Time.Compare)
		i, _ := slices.BinarySearchFunc(times, fault, time.Time.Compare)
		if i == len(times) {
			return Outage{Range: r, From: fault, Lasted: -1}
		}
		for from := fault; i < len(times) && !from.After(ended); i++ {
			if d := times[i].Sub(from); d > worst.Lasted {
				worst = Outage{Range: r, From: from, Lasted: d}
			}
			from = times[i]
		}
	}
	return worst
}
