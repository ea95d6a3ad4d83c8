package importverify

import (
	"bytes"
	"crypto/sha256"
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// pairs visits the records of two logs by offset. A side that has none at an offset is nil.
func pairs(there, here iter.Seq2[*kgo.Record, error], visit func(there, here *kgo.Record) error) error {
	next, stop := iter.Pull2(here)
	defer stop()
	ours, err, _ := next()
	// passBelow visits the records that only the copy has before limit, or all of them for nil.
	passBelow := func(limit *kgo.Record) {
		for err == nil && ours != nil && (limit == nil || ours.Offset < limit.Offset) {
			if err = visit(nil, ours); err == nil {
				ours, err, _ = next()
			}
		}
	}
	for theirs, theirErr := range there {
		if theirErr != nil {
			return theirErr
		}
		switch passBelow(theirs); {
		case err != nil:
		case ours == nil || ours.Offset > theirs.Offset:
			err = visit(theirs, nil)
		default:
			if err = visit(theirs, ours); err == nil {
				ours, err, _ = next()
			}
		}
		if err != nil {
			return err
		}
	}
	passBelow(nil)
	return err
}

func same(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

// differs says how two records differ, or returns "". It never quotes them.
func differs(there, here *kgo.Record) string {
	switch {
	case here == nil:
		return "only the source has a record"
	case there == nil:
		return "only the copy has a record"
	case !same(there.Key, here.Key):
		return "the keys differ"
	case !same(there.Value, here.Value):
		return "the values differ"
	case !there.Timestamp.Equal(here.Timestamp) || there.Attrs.TimestampType() != here.Attrs.TimestampType():
		return "the timestamps differ"
	case !slices.EqualFunc(there.Headers, here.Headers,
		func(a, b kgo.RecordHeader) bool { return a.Key == b.Key && same(a.Value, b.Value) }):
		return "the headers differ"
	}
	return ""
}

// lastValues compares logs that are compacted at different times. It needs about 60 bytes for each key.
type lastValues map[keyID]valueEnds

type keyID [16]byte

// valueEnds are the offsets after a key's last record on each side. They are 0 for a key without a value.
type valueEnds struct{ there, here int64 }

func idOf(key []byte) keyID {
	sum := sha256.Sum256(key)
	return keyID(sum[:])
}

func (l lastValues) add(key []byte, there, here *kgo.Record) {
	id := idOf(key)
	if ends := (valueEnds{endOf(there, l[id].there), endOf(here, l[id].here)}); ends == (valueEnds{}) {
		delete(l, id)
	} else {
		l[id] = ends
	}
}

func endOf(r *kgo.Record, before int64) int64 {
	switch {
	case r == nil:
		return before
	case r.Value == nil:
		return 0
	}
	return r.Offset + 1
}
