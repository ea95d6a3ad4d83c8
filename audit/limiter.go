package audit

import (
	"slices"
	"time"
)

const (
	// reportEvery is the time between two sums of the same kind of refusal.
	reportEvery = time.Minute
	// maxKinds limits the kinds of refusal that are reported in full at one time. maxKindsPerAddress keeps one host
	// from using all of them.
	maxKinds           = 500
	maxKindsPerAddress = 100
	// maxClients limits the clients whose further refusals are summed separately.
	maxClients = 100
	// frequentRepeats is how many repeats of a frequent change are written in full between two sums.
	frequentRepeats = 9
)

// kind is what repeats of a refusal have in common.
type kind struct {
	principal, address, request, operation, resource string
	result                                           Result
}

func (e Event) kind() kind {
	return kind{e.Principal, e.Address, e.Request, e.Operation, e.Resource, e.Result}
}

// limiter decides which refusals are written immediately, and sums all others. Each refusal is part of exactly one
// written event. Above the limits, a sum names only the client, and then only the result. The zero value is ready to
// use.
type limiter struct {
	// kinds has an entry from the first refusal of a kind until a report finds no repeats. Count is the number of
	// repeats that have not been reported.
	kinds      map[kind]*Event
	perAddress map[string]int // entries in kinds
	overflow   map[kind]*Event
	// repeats counts for entries in kinds the repeats that addFrequent has let pass since the last report.
	repeats map[*Event]int
}

// add reports whether e is the first of its kind, and must be written now. Otherwise it is added to a sum.
func (l *limiter) add(e Event) (first bool) {
	if l.kinds == nil {
		*l = limiter{kinds: map[kind]*Event{}, perAddress: map[string]int{}, overflow: map[kind]*Event{},
			repeats: map[*Event]int{}}
	}
	if sum := l.kinds[e.kind()]; sum != nil {
		sum.repeat(e)
		return false
	}
	if len(l.kinds) >= maxKinds || l.perAddress[e.Address] >= maxKindsPerAddress {
		l.addOverflow(e)
		return false
	}
	sum := e.cloned()
	sum.Count = 0
	l.kinds[sum.kind()] = &sum
	l.perAddress[sum.Address]++
	return true
}

// addFrequent is like add, but also lets the first repeats pass.
func (l *limiter) addFrequent(e Event) (now bool) {
	if sum := l.kinds[e.kind()]; sum != nil && l.repeats[sum] < frequentRepeats {
		l.repeats[sum]++
		return true
	}
	return l.add(e)
}

func (l *limiter) addOverflow(e Event) {
	rest := Event{Time: e.Time, Node: e.Node, Count: 1, Address: e.Address, Result: e.Result,
		Detail: "various requests: too many kinds of refusal to report each one"}
	if e.Result == OK || e.Result == Failed {
		rest.Detail = "various requests: too many changes of groups to report each one"
	}
	if e.Result != Unauthenticated { // a client that has not logged in can claim any number of names
		rest.Principal = e.Principal
	}
	if l.overflow[rest.kind()] == nil && len(l.overflow) >= maxClients {
		rest.Principal, rest.Address = "", ""
	}
	if sum := l.overflow[rest.kind()]; sum != nil {
		sum.repeat(rest)
		return
	}
	sum := rest.cloned()
	l.overflow[sum.kind()] = &sum
}

// repeat adds a refusal of the same kind to a sum.
func (e *Event) repeat(next Event) {
	e.Count, e.Time = e.Count+1, next.Time
	if e.Reason != next.Reason || e.Detail != next.Detail {
		next = next.cloned()
		e.Reason, e.Detail = next.Reason, next.Detail
	}
}

// takeSums returns the refusals that have not been reported, oldest first.
func (l *limiter) takeSums() (sums []Event) {
	for k, sum := range l.kinds {
		if sum.Count > 0 {
			sums, sum.Count = append(sums, *sum), 0
			continue
		}
		delete(l.kinds, k)
		if l.perAddress[k.address]--; l.perAddress[k.address] == 0 {
			delete(l.perAddress, k.address)
		}
	}
	for _, sum := range l.overflow {
		sums = append(sums, *sum)
	}
	clear(l.overflow)
	clear(l.repeats)
	slices.SortFunc(sums, func(a, b Event) int { return a.Time.Compare(b.Time) })
	return sums
}

func (l *limiter) empty() bool { return len(l.kinds) == 0 && len(l.overflow) == 0 }
