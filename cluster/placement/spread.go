package placement

import (
	"cmp"
	"slices"

	"github.com/vtop-log/vtop"
)

// Disk is a node that takes part in balancing.
type Disk struct {
	Name vtop.NodeName
	Rack string
	// Full: the node gives replicas away, but gets none.
	Full bool
	// Room is the number of bytes that the node can take before it is full, or 0 if that is unknown.
	Room int64
	// WasFull: the disk was full recently, so it gets only replicas that leave it far from full.
	WasFull bool
}

// Takes reports whether a replica of the range fits on the disk.
func (d *Disk) Takes(r Holding) bool {
	need := r.Bytes + r.Bytes/10
	if d.WasFull {
		need = 2 * (r.Bytes + r.Tail)
	}
	return !d.Full && (d.Room == 0 && !d.WasFull || need <= d.Room)
}

// Reserve counts a planned replica against the room.
func (d *Disk) Reserve(r Holding) {
	if d.Room > 0 {
		d.Room = max(d.Room-r.Bytes, 1)
	}
}

// Holding is a range as balancing sees it.
type Holding struct {
	Range vtop.Range
	// Bytes is the size of its sealed segments.
	Bytes int64
	// Tail is the most that its other records can take.
	Tail int64
	// Target are the nodes of the range, the preferred leader first.
	Target []vtop.NodeName
	// Fixed: the range counts for the shares, but its replicas must not move now.
	Fixed bool
}

// Move changes the target of a range: node To takes the replica of node From, or only its place as preferred
// leader.
type Move struct {
	Range    vtop.Range
	From, To vtop.NodeName
	// Bytes is the amount to copy; 0 if only the order changes.
	Bytes       int64
	Old, Target []vtop.NodeName
}

// Spread plans up to limit moves that give the nodes equal shares: first of the bytes, then of the replicas, then
// of the ranges that prefer them as leader. Each range moves at most once per call. The caller carries out the
// moves and calls Spread again, until there are no more moves.
//
// This always ends, for any sizes of ranges. A move for bytes lowers the sum of the squared bytes of the nodes. A
// move for the number of replicas lowers the same sum of replicas; it does not raise the sum of bytes, or it
// keeps the nodes so close together that no more moves for bytes follow. A move for preferred leaders lowers the
// third sum and changes neither of the others.
//
// A move must also gain at least a quarter of what it copies, and differences of less than a tenth of the mean
// are ignored. So ranges that grow don't move back and forth.
//
// A node that gets a replica becomes its preferred leader only until it has its share of those.
//
// A range never has its replicas in fewer racks than before. A range with a replica on a node that is not among
// the disks does not move.
func Spread(disks []Disk, ranges []Holding, limit int) []Move {
	s := newSpread(disks, ranges)
	var moves []Move
	for len(moves) < limit {
		m, ok := s.replica(byBytes)
		if !ok {
			m, ok = s.replica(byCount)
		}
		if !ok {
			break
		}
		moves = append(moves, m)
	}
	if len(moves) == 0 && !s.moving {
		for len(moves) < limit {
			path := s.firstPlaces()
			if len(path) == 0 {
				break
			}
			moves = append(moves, path...)
		}
	}
	return moves
}

// measure is what the nodes should have equal shares of.
type measure int

const (
	byBytes measure = iota
	byCount
)

// load is a node with its ranges and their sums.
type load struct {
	Disk
	sum    [2]int64 // by measure
	first  int64
	ranges []*Holding
}

type spread struct {
	loads  []*load
	byName map[vtop.NodeName]*load
	ranges []Holding
	moving bool
}

func newSpread(disks []Disk, ranges []Holding) *spread {
	s := &spread{byName: map[vtop.NodeName]*load{}, ranges: slices.Clone(ranges)}
	for _, d := range disks {
		l := &load{Disk: d}
		s.loads, s.byName[d.Name] = append(s.loads, l), l
	}
	for i := range s.ranges {
		r := &s.ranges[i]
		s.moving = s.moving || r.Fixed
		for at, node := range r.Target {
			l := s.byName[node]
			if l == nil {
				r.Fixed = true
				continue
			}
			l.add(r, 1)
			l.ranges = append(l.ranges, r)
			if at == 0 {
				l.first++
			}
		}
	}
	return s
}

func (l *load) add(r *Holding, sign int64) {
	l.sum[byBytes] += sign * r.Bytes
	l.sum[byCount] += sign
}

// even returns the largest difference between two nodes that is ignored.
func (s *spread) even(of func(*load) int64) int64 {
	var total int64
	for _, l := range s.loads {
		total += of(l)
	}
	return total / int64(10*max(len(s.loads), 1))
}

// replica finds and records the move that balances the two nodes with the largest difference.
func (s *spread) replica(m measure) (Move, bool) {
	of := func(l *load) int64 { return l.sum[m] }
	even := s.even(of)
	slices.SortFunc(s.loads, func(a, b *load) int {
		return cmp.Or(cmp.Compare(of(b), of(a)), cmp.Compare(a.Name, b.Name))
	})
	for _, from := range s.loads {
		for _, to := range slices.Backward(s.loads) {
			if of(from)-of(to) <= even {
				break
			}
			if r := s.best(from, to, m); r != nil {
				return s.move(r, from, to), true
			}
		}
	}
	return Move{}, false
}

// best returns the range that balances two nodes best if it moves from one to the other; nil if no range can move.
// That is not always the largest range: if a node has more bytes and more replicas, it gives away ranges of medium
// size, so that both measures become even.
func (s *spread) best(from, to *load, m measure) *Holding {
	if to.Full {
		return nil
	}
	apart := [2]int64{from.sum[byBytes] - to.sum[byBytes], from.sum[byCount] - to.sum[byCount]}
	ideal := max(apart[byBytes], 0) / max(apart[byCount], 2)
	keepsEven := s.keepsEven(from, to)
	// Among equally good ranges, prefer one that also brings the first places closer to their shares.
	givesFirst := from.first > to.first+1 && s.lacksFirst(to)
	misfit := func(r *Holding) bool { return (r.Target[0] == from.Name) != givesFirst }
	var best *Holding
	for _, r := range from.ranges {
		size := [2]int64{r.Bytes, 1}
		switch {
		case r.Fixed, size[m] == 0, slices.Contains(r.Target, to.Name), 4*apart[m] < 5*size[m],
			apart[byBytes] < r.Bytes && !keepsEven(r), !to.Takes(*r):
		case best != nil && cmp.Or(cmp.Compare(distance(r.Bytes, ideal), distance(best.Bytes, ideal)),
			order(misfit(r), misfit(best))) >= 0:
		case s.racks(swapped(r.Target, from.Name, to.Name)) >= s.racks(r.Target):
			best = r
		}
	}
	return best
}

// lacksFirst reports whether a node is the preferred leader of less than its share of the ranges.
func (s *spread) lacksFirst(l *load) bool { return l.first*int64(len(s.loads)) < int64(len(s.ranges)) }

func distance(a, b int64) int64 { return max(a-b, b-a) }

// keepsEven reports whether the bytes of all nodes stay so close together after a move that no further move for
// bytes is needed.
func (s *spread) keepsEven(from, to *load) func(r *Holding) bool {
	bytes := func(l *load) int64 { return l.sum[byBytes] }
	least, most, even := bytes(from), bytes(from), s.even(bytes)
	for _, l := range s.loads {
		least, most = min(least, bytes(l)), max(most, bytes(l))
	}
	return func(r *Holding) bool { return max(most, bytes(to)+r.Bytes)-min(least, bytes(from)-r.Bytes) <= even/2 }
}

func (s *spread) racks(nodes []vtop.NodeName) int {
	racks := make([]string, 0, len(nodes))
	for _, n := range nodes {
		if rack := s.byName[n].Rack; !slices.Contains(racks, rack) {
			racks = append(racks, rack)
		}
	}
	return len(racks)
}

// swapped returns the target with two nodes exchanged. One of them may not be in the target; it then replaces the
// other.
func swapped(target []vtop.NodeName, a, b vtop.NodeName) []vtop.NodeName {
	out := slices.Clone(target)
	for i, n := range target {
		switch n {
		case a:
			out[i] = b
		case b:
			out[i] = a
		}
	}
	return out
}

func (s *spread) move(r *Holding, from, to *load) Move {
	m := Move{Range: r.Range, From: from.Name, To: to.Name, Bytes: r.Bytes, Old: r.Target,
		Target: swapped(r.Target, from.Name, to.Name)}
	if m.Target[0] == to.Name {
		from.first--
		if !s.lacksFirst(to) {
			m.Target = swapped(m.Target, to.Name, s.fewestFirst(m.Target))
		}
		s.byName[m.Target[0]].first++
	}
	from.add(r, -1)
	to.add(r, 1)
	to.Reserve(*r)
	r.Fixed = true
	return m
}

// fewestFirst returns the node of a target that has the fewest first places. A full node cannot lead.
func (s *spread) fewestFirst(target []vtop.NodeName) vtop.NodeName {
	return slices.MinFunc(target, func(a, b vtop.NodeName) int {
		return cmp.Or(order(s.byName[a].Full, s.byName[b].Full), cmp.Compare(s.byName[a].first, s.byName[b].first))
	})
}

// firstPlaces moves the first place of ranges from a node with many to a node with few. The two nodes need not
// have a range in common: it finds a path over other nodes, and moves one first place along each step, so the
// nodes in between keep their number. If there is no such path, the first places can't be balanced any better.
func (s *spread) firstPlaces() []Move {
	of := func(l *load) int64 { return l.first }
	least := max(2, s.even(of)+1)
	slices.SortFunc(s.loads, func(a, b *load) int {
		return cmp.Or(cmp.Compare(b.first, a.first), cmp.Compare(a.Name, b.Name))
	})
	for _, from := range s.loads {
		if from.first-s.loads[len(s.loads)-1].first < least {
			break
		}
		if way := s.way(from, from.first-least); way != nil {
			return s.lead(way)
		}
	}
	return nil
}

// step makes a node the first in the target of a range.
type step struct {
	r  *Holding
	to *load
}

// way returns the shortest path from a node to one with at most the given number of first places, the last step
// first.
func (s *spread) way(from *load, most int64) []step {
	reached := map[*load]step{from: {}}
	for queue := []*load{from}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		if at.first <= most && !at.Full {
			var way []step
			for ; at != from; at = s.byName[reached[at].r.Target[0]] {
				way = append(way, reached[at])
			}
			return way
		}
		for _, r := range at.ranges {
			if r.Fixed || r.Target[0] != at.Name {
				continue
			}
			for _, node := range r.Target[1:] {
				next := s.byName[node]
				if _, known := reached[next]; !known {
					reached[next] = step{r, next}
					queue = append(queue, next)
				}
			}
		}
	}
	return nil
}

func (s *spread) lead(way []step) (moves []Move) {
	for _, w := range way {
		from := s.byName[w.r.Target[0]]
		moves = append(moves, Move{Range: w.r.Range, From: from.Name, To: w.to.Name, Old: w.r.Target,
			Target: swapped(w.r.Target, from.Name, w.to.Name)})
		from.first--
		w.to.first++
		w.r.Fixed = true
	}
	return moves
}
