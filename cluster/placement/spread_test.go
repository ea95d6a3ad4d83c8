package placement

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/vtop-log/vtop"
)

// balanced is a cluster whose replicas are balanced with Spread.
type balanced struct {
	disks  []Disk
	ranges []Holding
}

// settle carries out the moves until there are no more. It returns their number and the copied bytes.
func (b *balanced) settle(fail func(string, ...any), limit int) (moves int, copied int64) {
	for {
		next := Spread(b.disks, b.ranges, limit)
		for _, m := range next {
			r := &b.ranges[slices.IndexFunc(b.ranges, func(r Holding) bool { return r.Range == m.Range })]
			if !slices.Equal(r.Target, m.Old) || r.Fixed {
				fail("move %+v of %+v", m, *r)
			}
			if b.racks(m.Target) < b.racks(m.Old) || len(m.Target) != len(m.Old) {
				fail("%v becomes %v, in fewer racks", m.Old, m.Target)
			}
			for i, n := range m.Target {
				if slices.Contains(m.Target[:i], n) || !slices.Contains(m.Old, n) && b.disk(n).Full {
					fail("target %v", m.Target)
				}
			}
			r.Target = m.Target
			copied += m.Bytes
		}
		if moves += len(next); len(next) == 0 {
			return moves, copied
		}
		if moves > 100*len(b.ranges) {
			fail("no end after %d moves", moves)
		}
	}
}

func (b *balanced) disk(node vtop.NodeName) Disk {
	return b.disks[slices.IndexFunc(b.disks, func(d Disk) bool { return d.Name == node })]
}

func (b *balanced) racks(nodes []vtop.NodeName) int {
	racks := map[string]bool{}
	for _, n := range nodes {
		racks[b.disk(n).Rack] = true
	}
	return len(racks)
}

// held returns the bytes, the replicas and the first places of a node.
func (b *balanced) held(node vtop.NodeName) (bytes, replicas, first int64) {
	for _, r := range b.ranges {
		if !slices.Contains(r.Target, node) {
			continue
		}
		bytes, replicas = bytes+r.Bytes, replicas+1
		if r.Target[0] == node {
			first++
		}
	}
	return bytes, replicas, first
}

// random creates a cluster whose ranges are on random nodes.
func random(t *rapid.T, racks int) *balanced {
	b := &balanced{}
	for i := range rapid.IntRange(1, 8).Draw(t, "nodes") {
		b.disks = append(b.disks, Disk{Name: vtop.NodeName(fmt.Sprint("n", i)), Rack: fmt.Sprint(i % racks)})
	}
	most := rapid.SampledFrom([]int{0, 3, 100, 1 << 30}).Draw(t, "largest")
	for i := range rapid.IntRange(0, 60).Draw(t, "ranges") {
		r := Holding{Range: vtop.Range{Index: int32(i)}, Bytes: int64(rapid.IntRange(0, most).Draw(t, "bytes"))}
		at := rapid.IntRange(0, len(b.disks)-1).Draw(t, "first")
		for j := range rapid.IntRange(1, min(3, len(b.disks))).Draw(t, "replicas") {
			r.Target = append(r.Target, b.disks[(at+j)%len(b.disks)].Name)
		}
		b.ranges = append(b.ranges, r)
	}
	return b
}

// Balancing ends for every cluster. After that, each node has its share of the bytes, within a tenth or the
// smallest replica that it could give away or get, plus a quarter. First places are balanced as far as the
// targets allow.
func TestSpread_EndsWithEvenNodes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := random(t, 1)
		b.settle(t.Fatalf, rapid.IntRange(1, 20).Draw(t, "limit"))
		var total int64
		for _, r := range b.ranges {
			total += r.Bytes * int64(len(r.Target))
		}
		share := total / int64(len(b.disks))
		for _, from := range b.disks {
			for _, to := range b.disks {
				a, _, _ := b.held(from.Name)
				c, _, _ := b.held(to.Name)
				for _, r := range b.ranges {
					movable := r.Bytes > 0 && slices.Contains(r.Target, from.Name) && !slices.Contains(r.Target, to.Name)
					if movable && a-c > share/10 && 4*(a-c) >= 5*r.Bytes {
						t.Fatalf("%s has %d bytes, %s %d, the share is %d, and a replica of %d stays", from.Name, a, to.Name, c, share,
							r.Bytes)
					}
				}
			}
		}
	})
}

// The same with racks, full disks and ranges that must not move. Every move is checked.
func TestSpread_KeepsRacksApart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		b := random(t, rapid.IntRange(2, 4).Draw(t, "racks"))
		for i := range b.disks {
			b.disks[i].Full = rapid.IntRange(0, 4).Draw(t, "full") == 0
		}
		for i := range b.ranges {
			b.ranges[i].Fixed = rapid.IntRange(0, 9).Draw(t, "fixed") == 0
		}
		b.settle(t.Fatalf, 8)
	})
}

// grown creates a cluster with ranges on three nodes, and more nodes that joined later.
func grown(ranges, nodes int, racks bool, bytes func(i int) int64) *balanced {
	b := &balanced{}
	for i := range nodes {
		d := Disk{Name: vtop.NodeName(fmt.Sprint("n", i))}
		if racks {
			d.Rack = fmt.Sprint(i % 3)
		}
		b.disks = append(b.disks, d)
	}
	for i := range ranges {
		r := Holding{Range: vtop.Range{Index: int32(i)}, Bytes: bytes(i)}
		for j := range 3 {
			r.Target = append(r.Target, b.disks[(i+j)%3].Name)
		}
		b.ranges = append(b.ranges, r)
	}
	return b
}

// Nodes that join get their share of bytes, replicas and first places, and no more is copied than necessary.
func TestSpread_NodesJoin(t *testing.T) {
	for name, c := range map[string]struct {
		nodes int
		racks bool
		bytes func(i int) int64
	}{
		"equal ranges":              {5, false, func(int) int64 { return 10 << 20 }},
		"in racks":                  {6, true, func(int) int64 { return 10 << 20 }},
		"empty ranges":              {5, false, func(int) int64 { return 0 }},
		"large and small ones":      {5, false, func(i int) int64 { return int64(i*i) << 10 }},
		"one node, some are empty":  {4, false, func(i int) int64 { return int64(i%2) << 20 }},
		"many small, a few are big": {5, false, func(i int) int64 { return 1<<20 + int64(1/(1+i%50))<<27 }},
	} {
		b := grown(200, c.nodes, c.racks, c.bytes)
		var total int64
		for _, r := range b.ranges {
			total += 3 * r.Bytes
		}
		_, copied := b.settle(t.Fatalf, 8)
		share, replicas, firsts := total/int64(c.nodes), int64(600/c.nodes), int64(200/c.nodes)
		for _, d := range b.disks {
			bytes, n, first := b.held(d.Name)
			if 10*max(bytes-share, share-bytes) > share || name == "equal ranges" && 10*max(n-replicas, replicas-n) > replicas ||
				max(first-firsts, firsts-first) > max(2, firsts/10) {
				t.Errorf("%s: %s has %d bytes, %d replicas, %d first places; its share is %d, %d, %d", name, d.Name, bytes, n,
					first, share, replicas, firsts)
			}
		}
		if most := share * int64(c.nodes-3) * 11 / 10; copied > most {
			t.Errorf("%s: %d bytes were copied, at most %d are needed", name, copied, most)
		}
	}
}

// Small changes of the sizes of ranges don't make replicas move back and forth.
func TestSpread_StopsThoughSizesChange(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ranges, nodes := rapid.IntRange(1, 30).Draw(t, "ranges"), rapid.IntRange(3, 7).Draw(t, "nodes")
		b := grown(ranges, nodes, false, func(int) int64 { return 1 << 20 })
		b.settle(t.Fatalf, 8)
		var copied int64
		for range 20 {
			for i := range b.ranges {
				b.ranges[i].Bytes = 1<<20 + int64(rapid.IntRange(-1, 1).Draw(t, "percent"))<<20/100
			}
			_, more := b.settle(t.Fatalf, 8)
			copied += more
		}
		if copied > int64(nodes+1)<<20 {
			t.Fatalf("%d bytes were copied on account of changes of a percent", copied)
		}
	})
}

// While nodes join, no node is the preferred leader of much more than the share before they joined. With ranges of
// equal size, the new nodes stay near the new share. Otherwise one node may give away most of its ranges, and the
// others have to lead them until the first places are balanced.
func TestSpread_FirstPlacesDoNotOvershoot(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ranges, nodes := 3*rapid.IntRange(1, 40).Draw(t, "ranges"), rapid.IntRange(4, 6).Draw(t, "nodes")
		most := rapid.SampledFrom([]int{0, 1, 1 << 30}).Draw(t, "largest")
		b := grown(ranges, nodes, false, func(int) int64 { return int64(rapid.IntRange(0, most).Draw(t, "bytes")) })
		for moves := Spread(b.disks, b.ranges, 8); len(moves) > 0; moves = Spread(b.disks, b.ranges, 8) {
			for _, m := range moves {
				b.ranges[m.Range.Index].Target = m.Target
			}
			for i, d := range b.disks {
				share := int64(ranges / nodes)
				if i < 3 || most > 0 {
					share = int64(ranges / 3)
				}
				if _, _, first := b.held(d.Name); first > share+max(2, share/4) {
					t.Fatalf("%s is first in %d of %d ranges, and its share is %d", d.Name, first, ranges, share)
				}
			}
		}
	})
}

func TestSpread_MovesOnlyWhatFits(t *testing.T) {
	for _, c := range []struct {
		name string
		to   Disk
		want int
	}{
		{"the room is unknown", Disk{}, 3},
		{"there is room for two", Disk{Room: 250}, 2},
		{"a replica would fill the disk", Disk{Room: 100}, 0},
		{"a disk that was full has too little for the open segment", Disk{Room: 250, WasFull: true}, 0},
		{"a disk that was full has plenty", Disk{Room: 1000, WasFull: true}, 3},
	} {
		var ranges []Holding
		for i := range int32(6) {
			ranges = append(ranges, Holding{Range: vtop.Range{Index: i}, Bytes: 100, Tail: 50, Target: []vtop.NodeName{"a"}})
		}
		c.to.Name = "b"
		if moves := Spread([]Disk{{Name: "a"}, c.to}, ranges, 10); len(moves) != c.want {
			t.Errorf("%s: got %d moves, want %d", c.name, len(moves), c.want)
		}
	}
}
