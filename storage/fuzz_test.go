package storage

import (
	"bytes"
	"testing"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
)

// For any content of the tail's file, recovery must not panic, must keep only valid batches, and must leave a
// writable log.
func FuzzRecoverTail(f *testing.F) {
	var good []byte
	for i := range 3 {
		good = append(good, stamped(plainBatch(2, 20, uint64(i)), vtop.Offset(2*i), 1)...)
	}
	f.Add(good)
	f.Add(good[:len(good)-5])
	f.Add(append(bytes.Clone(good), make([]byte, 100)...))
	f.Add(append(bytes.Clone(good), good...))
	f.Add([]byte{0, 0, 0, 0, 0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 1, 2})
	f.Fuzz(func(t *testing.T, data []byte) {
		fsys, s, l := newDiskLog(t)
		ok(t, s.Close())
		file, err := fsys.CreateNew(l.path(0, layout.Log))
		ok(t, err)
		_, err = file.WriteAt(data, 0)
		ok(t, err)
		s, l = openLog(t, fsys)
		ok(t, l.Err())
		checkLog(t, l)
		got := mustRead(t, l, 0, l.End())
		if !bytes.HasPrefix(data, got) {
			t.Fatal("recovery made up bytes")
		}
		b := plainBatch(1, 10, 9)
		mustLead(t, l, max(l.LastEpoch(), 1), b)
		mustFlush(t, l)
		ok(t, s.Close())
		l = openStore(t, fsys).Get(testRange(0))
		ok(t, l.Err())
		if again := mustRead(t, l, 0, l.End()); !bytes.Equal(again, append(got, b...)) {
			t.Fatal("the log differs after a restart")
		}
	})
}

// A small file that decodes must encode to the same bytes, so decoding neither invents nor ignores anything.
func FuzzSmallFiles(f *testing.F) {
	f.Add(replicaMeta{vtop.UUID{1}, testRange(3), 7, 100, 9}.encode())
	f.Add(Identity{vtop.UUID{1}, vtop.UUID{2}, 3, 0}.encode())
	f.Add(Identity{vtop.UUID{1}, vtop.UUID{2}, 3, 2}.encode())
	x := newIndex(10)
	x.add(5, 0, 1)
	x.add(9, 100, 2)
	f.Add(x.encode(5, 200))
	f.Add(codec.Encode(magicHole, []byte("reason")))
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, err := decodeReplicaMeta(data); err == nil && !bytes.Equal(m.encode(), data) {
			t.Fatalf("replica meta %+v", m)
		}
		if id, err := decodeIdentity(data); err == nil && !bytes.Equal(id.encode(), data) {
			t.Fatalf("identity %+v", id)
		}
		if x, err := decodeIndex(data, 10, 5, 200); err == nil && !bytes.Equal(x.encode(5, 200), data) {
			t.Fatalf("index %+v", x)
		}
	})
}
