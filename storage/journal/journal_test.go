package journal

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

var (
	testKey = Key{Range: vtop.Range{Topic: vtop.UUID{1, 2, 3}, Index: 3}, ReplicaID: 7}
	testID  = vtop.StorageID{1}
)

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Corruption of a synced frame is distinguished from a torn write, even in the last frame (I6), because the empty
// frame after it records the sync. Corruption of that empty frame is harmless.
func TestDamage_LastPromiseIsCorrupt(t *testing.T) {
	fsys := vfs.NewCrashFS(1)
	ok(t, fsys.MkdirAll("/data/aside"))
	open := func(mayBeMissing bool) (*Journal, error) {
		j, damage, err := Open(fsys, "/data", "/data/aside", testID, mayBeMissing, hclog.NewNullLogger())
		ok(t, err)
		return j, damage
	}
	j, damage := open(true)
	ok(t, damage)
	ok(t, j.Write(testKey.Promise(3)))
	good, err := vfs.ReadFile(fsys, j.path, maxSize)
	ok(t, err)
	end := int(j.size)
	note := frameHeader + 8
	for at := end - note - entrySize; at < end; at++ {
		bad := bytes.Clone(good)
		bad[at] ^= 0x10
		ok(t, vfs.WriteFileAtomic(fsys, j.path, bad))
		again, damage := open(false)
		if synced := at < end-note; synced != errors.Is(damage, vtop.ErrDamaged) {
			t.Fatalf("byte %d: damage is %v", at, damage)
		} else if got := again.Get(testKey).Promise; !synced && got != 3 {
			t.Fatalf("byte %d: promise is %d, want 3", at, got)
		}
	}
}

// The bytes on disk are pinned: a change needs a new version number and code that reads the old one.
func TestFormat_Golden(t *testing.T) {
	frames := appendFrames(nil, 0, []Entry{testKey.Promise(3), testKey.Mark(12)})
	data := append(encodeHeader(testID, uint64(headerSize+len(frames))), frames...)
	data = appendFrames(data, uint64(len(data)), []Entry{testKey.Lost(), testKey.Forget()})
	want, err := os.ReadFile("testdata/journal.golden")
	ok(t, err)
	if got := hex.EncodeToString(data); got != strings.ReplaceAll(string(want), "\n", "") {
		t.Errorf("the journal is %s, want\n%s", got, want)
	}
}

// An altered journal is reported as damaged, or ends early in its unsynced part. Parsing never panics or invents
// entries.
func FuzzParse(f *testing.F) {
	base := appendFrames(nil, 0, []Entry{testKey.Promise(3)})
	valid := append(encodeHeader(testID, uint64(headerSize+len(base))), base...)
	valid = appendFrames(valid, uint64(len(valid)), []Entry{testKey.Mark(9), testKey.Lost()})
	f.Add(valid)
	f.Add(valid[:len(valid)-3])
	f.Add(valid[:headerSize])
	f.Add(valid[:10])
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, torn, err := parse(data, testID)
		if len(entries)*entrySize > len(data) || torn > len(data) {
			t.Fatalf("%d entries and %d torn bytes of %d", len(entries), torn, len(data))
		}
		if err == nil && bytes.HasPrefix(valid, data) && len(data) < headerSize+len(base) {
			t.Fatal("a journal truncated in its base section was accepted")
		}
	})
}
