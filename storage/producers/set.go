package producers

import (
	"hash/maphash"
	"iter"
	"math/bits"

	"github.com/vtop-log/vtop"
)

// A set stores producers by id and in two lists. A range remembers a producer for days after its last batch, so the
// set keeps them packed in pages, without pointers. Only the producer that was looked up last is unpacked.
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

	// held is the producer at heldAt, unless that is nowhere. While changed is set, its row is missing or out of date.
	held    producer
	heldAt  place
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
	return set{links: links, pages: make([]page, 0, (cap(links)+pageRows-1)/pageRows), buckets: make([]place, room/2+4)}
}

// seed keeps clients from choosing ids that share a bucket. No order depends on it.
var seed = maphash.MakeSeed()

func (s *set) bucket(id int64) *place {
	i, _ := bits.Mul64(maphash.Comparable(seed, id), uint64(len(s.buckets)))
	return &s.buckets[i]
}

// find holds the producer with an id and returns it, or returns nil. The result is valid until another one is held.
func (s *set) find(id int64) *producer {
	if s.heldAt != nowhere && s.held.id == id {
		return &s.held
	}
	for at := *s.bucket(id); at != nowhere; at = s.links[at].chain {
		if s.id(at) == id {
			s.release()
			s.unpack(at, &s.held)
			s.heldAt = at
			return &s.held
		}
	}
	return nil
}

// add holds a copy of a producer whose id is new, and returns it. It becomes the newest of its list.
func (s *set) add(p *producer) *producer {
	s.release()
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
	s.held, s.heldAt, s.changed = *p, at, true
	s.count++
	s.index(at)
	s.push(at, p.list())
	return &s.held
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
	if at == s.heldAt {
		s.heldAt, s.changed = nowhere, false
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

// requeue makes the held producer the newest of its list.
func (s *set) requeue() {
	s.unlink(s.heldAt)
	s.push(s.heldAt, s.held.list())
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

// release writes the changes of the held producer to its row.
func (s *set) release() {
	if !s.changed {
		return
	}
	p := &s.held
	if len(s.pages) == 0 {
		s.origin = origin{p.id, p.clock, p.ticks, p.last[0].base}
	}
	for int(s.heldAt/pageRows) >= len(s.pages) {
		s.pages = extend(s.pages)
	}
	var r row
	s.origin.pack(p, &r)
	s.pages[s.heldAt/pageRows].write(int(s.heldAt%pageRows), &r)
	s.changed = false
}

func (s *set) unpack(at place, p *producer) {
	var r row
	s.pages[at/pageRows].read(int(at%pageRows), &r)
	s.origin.unpack(&r, p)
}

// peek returns a producer without holding it. It may use spare for that.
func (s *set) peek(at place, spare *producer) *producer {
	if at == s.heldAt {
		return &s.held
	}
	s.unpack(at, spare)
	return spare
}

// The remaining methods read single fields, which is several times faster than peek.

func (s *set) column(at place, column int) uint64 {
	return s.pages[at/pageRows].column(int(at%pageRows), column)
}

func (s *set) id(at place) int64 {
	if at == s.heldAt {
		return s.held.id
	}
	return int64(s.column(at, colID)) ^ s.origin.id
}

func (s *set) clock(at place) int64 {
	if at == s.heldAt {
		return s.held.clock
	}
	return int64(s.column(at, colClock)) ^ s.origin.clock
}

func (s *set) ticks(at place) uint64 {
	if at == s.heldAt {
		return s.held.ticks
	}
	return s.column(at, colTicks) ^ s.origin.ticks
}

// first requires a place in openList.
func (s *set) first(at place) vtop.Offset {
	if at == s.heldAt {
		return s.held.first
	}
	return vtop.Offset(s.column(at, colFirst)) ^ s.origin.offset
}

// hasTransactions requires a place in idleList.
func (s *set) hasTransactions(at place) bool {
	if at == s.heldAt {
		return s.held.spanState != noTransactions
	}
	return s.column(at, colMarker) != 0
}
