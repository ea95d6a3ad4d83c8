package producers

import (
	"iter"
	"math/bits"
	"math/rand/v2"

	"github.com/vtop-log/vtop"
)

// A set stores producers by id and in two lists. A range remembers a producer for days after its last batch, so the
// set keeps them packed in pages, without pointers. It holds only a few recent ones unpacked.
type set struct {
	count int
	// links and pages have an entry and a row for each place. The first two places are the sentinels of the lists.
	links  []link
	pages  []page
	origin origin
	// buckets is a hash table of ids. Each bucket begins a chain, and free begins the chain of unused places.
	buckets []place
	free    place
	// removed counts the removals since the set was built.
	removed int

	// holders has the unpacked producers, each at its place modulo the length. latest is the one that was used last.
	holders []holder
	latest  *holder
	// swaps counts the lookups that had to unpack a producer, up to busySwaps.
	swaps int
}

// A set begins with one holder. After busySwaps, producers evidently take turns, and it gets busyHolders: a power of 2.
const busySwaps, busyHolders = 1024, 8

// A holder has the producer of one place, unless that is nowhere.
type holder struct {
	producer
	at place
	// changed is set while the row is missing or out of date.
	changed bool
}

// A place is the index of a producer in a set.
type place uint32

const (
	// Each producer is in one of two circular lists. openList has those with an open span, ordered by its first offset.
	// idleList has the others, ordered by their last batches. The place that is newer than a sentinel is the oldest.
	idleList, openList place = 0, 1
	sentinels                = 2
	// nowhere ends a chain.
	nowhere place = 0
)

type link struct{ newer, older, chain place }

// newSet returns an empty set with room for a number of producers.
func newSet(room int) set {
	links := make([]link, sentinels, sentinels+room)
	links[openList] = link{newer: openList, older: openList}
	holders := make([]holder, 1)
	return set{links: links, pages: make([]page, 0, (cap(links)+pageRows-1)/pageRows), buckets: make([]place, room/2+4),
		holders: holders, latest: &holders[0]}
}

// seed keeps clients from choosing ids that share a bucket. No order depends on it.
var seed = rand.Uint64()

func (s *set) bucket(id int64) *place {
	const golden = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
	high, low := bits.Mul64(uint64(id)^seed, golden)
	i, _ := bits.Mul64((high^low)*golden, uint64(len(s.buckets)))
	return &s.buckets[i]
}

func (s *set) holder(at place) *holder { return &s.holders[int(at)&(len(s.holders)-1)] }

// find returns the producer with an id, or nil. The result is valid until another one is found or added.
func (s *set) find(id int64) *producer {
	if h := s.latest; h.id == id && h.at != nowhere {
		return &h.producer
	}
	return s.search(id)
}

func (s *set) search(id int64) *producer {
	for at := *s.bucket(id); at != nowhere; at = s.links[at].chain {
		if s.id(at) == id {
			if s.latest = s.holder(at); s.latest.at != at {
				s.swapIn(at)
			}
			return &s.latest.producer
		}
	}
	return nil
}

// swapIn unpacks a producer into its holder, which is the latest.
func (s *set) swapIn(at place) {
	s.release(s.latest)
	if len(s.holders) < busyHolders {
		if s.swaps++; s.swaps == busySwaps {
			s.holders = make([]holder, busyHolders)
			s.latest = s.holder(at)
		}
	}
	s.unpack(at, &s.latest.producer)
	s.latest.at = at
}

// add stores a copy of a producer whose id is new, and returns it like find. It becomes the newest of its list.
func (s *set) add(p *producer) *producer {
	if s.count >= 2*len(s.buckets) {
		s.growBuckets()
	}
	at := s.free
	if at != nowhere {
		s.free = s.links[at].chain
	} else {
		at = place(len(s.links))
		s.links = extend(s.links)
	}
	h := s.holder(at)
	s.release(h)
	h.producer, h.at, h.changed, s.latest = *p, at, true, h
	s.count++
	s.index(at)
	s.push(at, p.list())
	return &h.producer
}

// extend appends an empty element. Unlike append, it leaves at most an eighth of a long slice unused.
func extend[E link | page](s []E) []E {
	if len(s) == cap(s) {
		s = append(make([]E, 0, len(s)+len(s)/8+1), s...)
	}
	return s[:len(s)+1]
}

func (s *set) index(at place) {
	bucket := s.bucket(s.id(at))
	s.links[at].chain, *bucket = *bucket, at
}

func (s *set) growBuckets() {
	old := s.buckets
	s.buckets = make([]place, s.count)
	for _, at := range old {
		for at != nowhere {
			next := s.links[at].chain
			s.index(at)
			at = next
		}
	}
}

// remove drops a producer. Its place is used again by add, or given back by shrink.
func (s *set) remove(at place) {
	from := s.bucket(s.id(at))
	for *from != at {
		from = &s.links[*from].chain
	}
	*from, s.links[at].chain, s.free = s.links[at].chain, s.free, at
	s.unlink(at)
	s.count, s.removed = s.count-1, s.removed+1
	if h := s.holder(at); h.at == at {
		h.at, h.changed = nowhere, false
	}
}

// shrink builds the set again if an eighth of its places is unused, or if its producers were replaced several times,
// which leaves the columns wider than they need to be. Either takes a number of removals in proportion to the work.
func (s *set) shrink() {
	if unused := len(s.links) - sentinels - s.count; unused <= s.count/8+4 && s.removed <= 8*s.count+1024 {
		return
	}
	small := newSet(s.count + 1) // the next producer is added before the oldest one is removed
	var p producer
	for _, list := range [...]place{idleList, openList} {
		for at := range s.oldestFirst(list) {
			small.add(s.peek(at, &p))
		}
	}
	*s = small
}

// list returns the list that p belongs in.
func (p *producer) list() place {
	if p.first == NoSpan {
		return idleList
	}
	return openList
}

// requeue makes the latest producer the newest of its list.
func (s *set) requeue() {
	s.unlink(s.latest.at)
	s.push(s.latest.at, s.latest.list())
}

func (s *set) unlink(at place) {
	l := &s.links[at]
	s.links[l.newer].older, s.links[l.older].newer = l.older, l.newer
}

func (s *set) push(at, list place) {
	newest := s.links[list].older
	s.links[at].older, s.links[at].newer = newest, list
	s.links[newest].newer, s.links[list].older = at, at
}

// oldest returns the first place of a list, or the list itself if it is empty.
func (s *set) oldest(list place) place { return s.links[list].newer }

func (s *set) oldestFirst(list place) iter.Seq[place] {
	return func(yield func(place) bool) {
		for at := s.links[list].newer; at != list && yield(at); {
			at = s.links[at].newer
		}
	}
}

func (s *set) newestFirst(list place) iter.Seq[place] {
	return func(yield func(place) bool) {
		for at := s.links[list].older; at != list && yield(at); {
			at = s.links[at].older
		}
	}
}

// release writes the changes of a held producer to its row.
func (s *set) release(h *holder) {
	if !h.changed {
		return
	}
	p := &h.producer
	if len(s.pages) == 0 {
		s.origin = origin{p.id, p.clock, p.ticks, p.last[0].base}
	}
	for int(h.at/pageRows) >= len(s.pages) {
		s.pages = extend(s.pages)
	}
	var r row
	s.origin.pack(p, &r)
	s.pages[h.at/pageRows].write(int(h.at%pageRows), &r)
	h.changed = false
}

func (s *set) unpack(at place, p *producer) {
	var r row
	s.pages[at/pageRows].read(int(at%pageRows), &r)
	s.origin.unpack(&r, p)
}

// peek returns a producer without holding it. It may use spare for that.
func (s *set) peek(at place, spare *producer) *producer {
	if h := s.holder(at); h.at == at {
		return &h.producer
	}
	s.unpack(at, spare)
	return spare
}

// The remaining methods read single fields, which is several times faster than peek.

func (s *set) column(at place, column int) uint64 {
	return s.pages[at/pageRows].column(int(at%pageRows), column)
}

func (s *set) id(at place) int64 {
	if h := s.holder(at); h.at == at {
		return h.id
	}
	return int64(s.column(at, colID)) ^ s.origin.id
}

func (s *set) clock(at place) int64 {
	if h := s.holder(at); h.at == at {
		return h.clock
	}
	return int64(s.column(at, colClock)) ^ s.origin.clock
}

func (s *set) ticks(at place) uint64 {
	if h := s.holder(at); h.at == at {
		return h.ticks
	}
	return s.column(at, colTicks) ^ s.origin.ticks
}

// first requires a place in openList.
func (s *set) first(at place) vtop.Offset {
	if h := s.holder(at); h.at == at {
		return h.first
	}
	return vtop.Offset(s.column(at, colFirst)) ^ s.origin.offset
}

// hasTransactions requires a place in idleList.
func (s *set) hasTransactions(at place) bool {
	if h := s.holder(at); h.at == at {
		return h.spanState != noTransactions
	}
	return s.column(at, colMarker) != 0
}
