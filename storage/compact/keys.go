package compact

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
)

// DefaultMaxKeys is the number of different keys in one pass. They take about 100 MB, however long they are (I13).
const DefaultMaxKeys = 1_500_000

// Pass has all parameters of the compaction function.
type Pass struct {
	// A record is removed if a later record between From and To, exclusive, has the same key.
	From, To vtop.Offset
	// Tombstones and markers below the offset Horizon are removed. It is never above From.
	Horizon vtop.Offset
}

// keyID identifies a key. A short key is stored in full, after its length. A long key is represented by 248 bits of its
// SHA-256, so a producer cannot construct a key that replaces the records of another.
type keyID [sha256.Size]byte

func idOf(key []byte) (id keyID) {
	if len(key) < len(id) {
		copy(id[1:], key)
	} else {
		id = sha256.Sum256(key)
	}
	id[0] = byte(min(len(key), len(id)))
	return id
}

// Keys has the latest offset of each key of a pass. The steps of a pass keep these records, so a replica can build its
// Keys before or after any of them.
type Keys struct {
	pass    Pass
	maxKeys int
	latest  map[keyID]vtop.Offset
	// scanned is the end of the last segment that was scanned, or 0.
	scanned vtop.Offset
	// tombstoneEnd and unreadableEnd are the offsets after the last tombstone and the last undecodable batch, or 0.
	tombstoneEnd, unreadableEnd vtop.Offset
}

// NewKeys returns an empty map for at most maxKeys different keys, which must be at least 1.
func NewKeys(pass Pass, maxKeys int) *Keys {
	return &Keys{pass: pass, maxKeys: maxKeys, latest: map[keyID]vtop.Offset{}}
}

// Pass returns the parameters of the pass. If the map became full, To is the offset of the first key that did not fit.
func (k *Keys) Pass() Pass { return k.pass }

// Needs reports whether the segment with the offsets from base to end must be scanned.
func (k *Keys) Needs(base, end vtop.Offset) bool { return max(base, k.pass.From) < min(end, k.pass.To) }

var errEndOfPass = errors.New("end of the pass")

// Scan adds the keys of a segment. Call it for each segment that the pass Needs, oldest first. After an error, the Keys
// must not be used.
func (k *Keys) Scan(in Input, yield Yield) error {
	if k.scanned != 0 && in.Base != k.scanned {
		return fmt.Errorf("cannot scan segment %d: the previous segment ended at offset %d", in.Base, k.scanned)
	}
	var editor batch.Editor
	err := in.walk(yield, func(b batch.Batch, aborted bool) error {
		switch {
		case b.BaseOffset() >= k.pass.To:
			return errEndOfPass
		case b.LastOffset() < k.pass.From, aborted:
		case b.IsControl(): // it has no key, and expires like a tombstone
			k.tombstoneEnd = b.LastOffset() + 1
		case editor.Open(b) != nil:
			k.unreadableEnd = b.LastOffset() + 1
		default:
			for e := range editor.Entries() {
				k.add(e)
			}
		}
		return nil
	})
	if err != nil && !errors.Is(err, errEndOfPass) {
		return err
	}
	k.scanned = in.End
	return nil
}

func (k *Keys) add(e batch.Entry) {
	if e.Key == nil || e.Offset < k.pass.From || e.Offset >= k.pass.To {
		return
	}
	id := idOf(e.Key)
	if len(k.latest) >= k.maxKeys {
		if _, known := k.latest[id]; !known {
			k.pass.To = e.Offset
			return
		}
	}
	k.latest[id] = e.Offset
	if e.Tombstone {
		k.tombstoneEnd = e.Offset + 1
	}
}

// keeps decides whether a record survives the pass.
func (k *Keys) keeps(e batch.Entry) bool {
	switch {
	case e.Key == nil:
		return true
	case e.Tombstone && e.Offset < k.pass.Horizon:
		return false
	}
	return k.latest[idOf(e.Key)] <= e.Offset // 0 for a key that is not in the map
}
