package kafka

import (
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
)

// The node may limit a response to less than the client asks for: by Config.FetchBytes, by a quota, for a slow reader,
// or while memory is short. The client cannot know that, and may always list its ranges in the same order. So the
// ranges take turns: the next fetch starts to read at the range at which the limit has cut this one.
//
// A response lists the ranges in request order in any case. If the client's own limit applies, they are read in that
// order too, as in Kafka. A fetch session needs no turns, because the node chooses its order.

// turn is the order in which one fetch spends its limit. Its entries are the ranges of the request, counted from 0.
type turn struct {
	first int // the entry at which reading starts
	spare int // record bytes for the entries before first

	// Results of the last pass.
	skipped bool // an entry before first has records left
	// shortened is the first entry that the limit has left with less than it asks for, and unserved the first that it
	// has left with nothing. Both are remembered, because a client may omit a range while it processes its records.
	shortened, unserved position
}

// position is the offset at which a client will continue in a range. The zero value is no position.
type position struct {
	topic  *kmsg.FetchRequestTopic
	index  int32
	offset vtop.Offset
}

// limitedByNode reports whether the node's limit is below the client's.
func (w *fetch) limitedByNode() bool { return w.limit() < int(w.req.MaxBytes) }

// takeTurn finds the entry at which an earlier response to this client was cut.
func (w *fetch) takeTurn() {
	if w.incremental || w.conn.fetches.size > 0 && len(w.conn.fetches.turns) == 0 {
		return
	}
	entry, found := 0, false
	for i := range w.req.Topics {
		t := &w.req.Topics[i]
		topic := w.topicKey(t)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			key := turnKey(topic, p.Partition, vtop.Offset(p.FetchOffset))
			if w.conn.fetches.takeTurnKey(&w.conn.server.turns, key) && !found {
				w.turn.first, found = entry, true
			}
			entry++
		}
	}
}

// saveTurn remembers where the node's limit has cut the response.
func (w *fetch) saveTurn() {
	for _, at := range [...]position{w.turn.shortened, w.turn.unserved} {
		if at.topic != nil && w.limitedByNode() && !w.incremental {
			w.conn.fetches.putTurnKey(&w.conn.server.turns, turnKey(w.topicKey(at.topic), at.index, at.offset))
		}
	}
}

// maxTurnKeys limits fetchState.turns. It leaves room for a client that alternates between sets of ranges.
const maxTurnKeys = 32

// putTurnKey saves a key for this connection, and for the next one of its client.
func (s *fetchState) putTurnKey(shared *turnTable, key uint64) {
	if len(s.turns) == maxTurnKeys {
		s.takeTurnKey(shared, s.turns[0])
	}
	s.turns = append(s.turns, key)
	shared.put(key)
}

// takeTurnKey removes a key, and reports whether it was saved. Only the first fetch of a connection takes the keys of
// other connections, because they may belong to another consumer at the same position.
func (s *fetchState) takeTurnKey(shared *turnTable, key uint64) bool {
	i := slices.Index(s.turns, key)
	if i < 0 {
		return s.size == 0 && shared.take(key)
	}
	s.turns = slices.Delete(s.turns, i, i+1)
	shared.take(key)
	return true
}

// passInTurn encodes a response that starts to read at the turn's first entry. If the entries from there on have
// little, a second pass gives the remaining room to the earlier ones, which saves the client a round trip.
func (w *fetch) passInTurn(out *buffer) {
	t := &w.turn
	if t.spare = 0; !w.limitedByNode() {
		t.first = 0
	}
	switch w.pass(out); {
	case t.first == 0 || w.final:
	case w.bytes == 0:
		t.first = 0
		w.pass(out)
	case t.skipped && t.shortened.topic == nil && t.unserved.topic == nil && w.bytes <= w.limit()/4:
		t.spare = w.limit() - w.bytes
		w.pass(out)
	}
}

// room returns the record bytes that the response has left for the current entry, and whether a first batch may be
// larger.
func (w *fetch) room(r vtop.Range) (bytes int, atLeastOne bool) {
	switch {
	case w.read[r] || w.small && w.behind:
		return 0, false
	case w.small:
		return min(w.limit(), smallFetch) - w.bytes, false
	case w.entry < w.turn.first:
		return w.turn.spare - w.bytes, false
	}
	return w.limit() - w.bytes, w.bytes == 0
}

// noteBehind records that the current entry has more records than the n bytes in the response. limited means that it
// had less room than it asks for.
func (w *fetch) noteBehind(next position, n int, limited bool) {
	t := &w.turn
	early := w.entry < t.first
	switch w.behind = true; {
	case early && t.spare == 0:
		t.skipped = true
	case t.unserved.topic != nil:
	case n == 0 && (limited || early && w.bytes == 0): // in request order, its first batch could have any size
		t.unserved = next
	case limited && t.shortened.topic == nil:
		t.shortened = next
	}
}

var turnSeed = maphash.MakeSeed()

// topicKey identifies the client and a topic. It does not depend on the connection, because some clients open a new
// one for each fetch.
func (w *fetch) topicKey(t *kmsg.FetchRequestTopic) uint64 {
	return maphash.Comparable(turnSeed, struct {
		ip, client, topic string
		id                [16]byte
	}{w.conn.ip, w.frame.client, t.Topic, t.TopicID})
}

// turnKey is never 0. The offset separates consumers that share an address and a client id.
func turnKey(topic uint64, index int32, offset vtop.Offset) uint64 {
	return maphash.Comparable(turnSeed, [...]uint64{topic, uint64(index), uint64(offset)}) | 1<<63
}

// turnTable holds the keys of the positions whose turn is next, in 256 KiB (I13). A full row drops a random key, and
// that client starts in request order if it reconnects.
type turnTable [turnRows][4]atomic.Uint64

const turnRows = 8192

func (t *turnTable) put(key uint64) {
	row := &t[key%turnRows]
	for i := range row {
		if row[i].CompareAndSwap(0, key) {
			return
		}
	}
	row[rand.N(len(row))].Store(key)
}

// take removes a key once, and reports whether the table had it.
func (t *turnTable) take(key uint64) bool {
	row := &t[key%turnRows]
	for i := range row {
		if row[i].Load() == key && row[i].CompareAndSwap(key, 0) {
			return true
		}
	}
	return false
}
