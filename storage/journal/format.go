package journal

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/codec"
)

// Each node has one journal file. It begins with a base section (the header and the initial frames), which is written
// atomically by a rename. Further frames are appended.
//
//	offset size field
//	     0    8 magic "vtopjrnl"
//	     8    4 version         1
//	    12   16 storage id
//	    28    8 base length     size of the base section; invalid bytes in it are damage, never a torn write
//	    36    4 CRC32C          of the bytes before
//	    40    - frames
//
// A frame:
//
//	 0    4 magic "vjf1"
//	 4    4 length          bytes of the body
//	 8    4 CRC32C          of the body
//	12    - body: 8 synced (all bytes of the file below were synced when this was written), then entries
//
// An entry has 37 bytes: 1 kind, 16 topic id, 4 range index, 8 replica id, 8 value. For each replica and kind, the
// last entry wins. A lost replica stays lost until kindForget, which removes all its earlier entries.
const (
	magic       = "vtopjrnl"
	frameMagic  = "vjf1"
	headerSize  = 40
	frameHeader = 12
	entrySize   = 37
	// maxFrame limits the size of a frame. Larger writes use several frames and one sync.
	maxFrame = 1 << 20
	// maxSize limits how much is read at startup. It is far above the size of a compacted journal.
	maxSize = 1 << 30
)

// kind is the type of an Entry.
type kind uint8

const (
	// kindPromise: value is the epoch promised.
	kindPromise kind = 1
	// kindMark: value is the offset below which everything was synced. A truncation lowers it.
	kindMark kind = 2
	// kindLost: the replica may have lost data (I10); value is 0.
	kindLost kind = 3
	// kindForget: the replica was deleted or set aside; value is 0.
	kindForget kind = 4
	// kindSealed: value is the end of the last sealed segment. Segments below it are in the catalogue, so a missing
	// one is a hole.
	kindSealed kind = 5
	// kindEpochs: value is an Epochs. It belongs to the preceding mark, and the next mark cancels it.
	kindEpochs kind = 6
	// kindRaise: value is an offset below which everything was synced. The next mark cancels it.
	kindRaise kind = 7
)

// Key names one replica.
type Key struct {
	Range     vtop.Range
	ReplicaID vtop.ReplicaID
}

// Entry records one fact about one replica. Create entries with the methods of Key.
type Entry struct {
	kind kind
	Key  Key
	// value depends on the kind.
	value uint64
}

// Promise records that the replica rejects all epochs below e (I6).
func (k Key) Promise(e vtop.Epoch) Entry { return Entry{kindPromise, k, uint64(e)} }

// Mark records that everything below an offset was synced.
func (k Key) Mark(o vtop.Offset) Entry { return Entry{kindMark, k, uint64(o)} }

// Raise is like Mark, but keeps the current mark and its checksum in force.
func (k Key) Raise(o vtop.Offset) Entry { return Entry{kindRaise, k, uint64(o)} }

// Epochs protects the epochs of the last records below a mark.
type Epochs struct {
	// Records is the number of these records, and Sum is the checksum of their epochs.
	Records, Sum uint32
}

// Epochs adds a checksum to the replica's mark. It must be written after that mark.
func (k Key) Epochs(e Epochs) Entry {
	return Entry{kindEpochs, k, uint64(e.Records)<<32 | uint64(e.Sum)}
}

// Sealed records where the last sealed segment ends.
func (k Key) Sealed(end vtop.Offset) Entry { return Entry{kindSealed, k, uint64(end)} }

// Lost records that the replica may have lost data (I10).
func (k Key) Lost() Entry { return Entry{kindLost, k, 0} }

// Forget records that the replica was deleted or set aside.
func (k Key) Forget() Entry { return Entry{kindForget, k, 0} }

func encodeHeader(id vtop.StorageID, baseLength uint64) []byte {
	b := append(make([]byte, 0, headerSize), magic...)
	b = binary.BigEndian.AppendUint32(b, codec.Version)
	b = append(b, id[:]...)
	b = binary.BigEndian.AppendUint64(b, baseLength)
	return binary.BigEndian.AppendUint32(b, codec.Checksum(b))
}

// appendFrames encodes entries into frames of at most maxFrame bytes. Each frame includes synced.
func appendFrames(b []byte, synced uint64, entries []Entry) []byte {
	const perFrame = (maxFrame - 8) / entrySize
	for first := true; first || len(entries) > 0; first = false {
		n := min(len(entries), perFrame)
		start := len(b)
		b = append(b, frameMagic...)
		b = binary.BigEndian.AppendUint32(b, uint32(8+n*entrySize))
		b = append(b, 0, 0, 0, 0)
		b = binary.BigEndian.AppendUint64(b, synced)
		for _, e := range entries[:n] {
			b = append(b, byte(e.kind))
			b = codec.AppendRange(b, e.Key.Range)
			b = binary.BigEndian.AppendUint64(b, uint64(e.Key.ReplicaID))
			b = binary.BigEndian.AppendUint64(b, e.value)
		}
		body := b[start+frameHeader:]
		binary.BigEndian.PutUint32(b[start+8:], codec.Checksum(body))
		entries = entries[n:]
	}
	return b
}

// parseFrame decodes the frame at the start of b. size is 0 if b does not start with a valid frame.
func parseFrame(b []byte) (size int, synced uint64, entries []Entry) {
	if len(b) < frameHeader+8 || string(b[:4]) != frameMagic {
		return 0, 0, nil
	}
	length := int64(binary.BigEndian.Uint32(b[4:]))
	if length < 8 || length > maxFrame || length > int64(len(b)-frameHeader) || (length-8)%entrySize != 0 {
		return 0, 0, nil
	}
	body := b[frameHeader : frameHeader+length]
	if codec.Checksum(body) != binary.BigEndian.Uint32(b[8:]) {
		return 0, 0, nil
	}
	r := codec.Reader{Rest: body}
	synced = r.U64()
	entries = make([]Entry, 0, len(r.Rest)/entrySize)
	for len(r.Rest) > 0 {
		e := Entry{kind: kind(r.U8()), Key: Key{r.Range(), vtop.ReplicaID(r.U64())}, value: r.U64()}
		entries = append(entries, e)
	}
	return frameHeader + int(length), synced, entries
}

// damageError means that a durable part of the journal can no longer be read.
type damageError struct {
	at     int
	reason string
}

func (d *damageError) Error() string {
	return fmt.Sprintf("the journal is damaged at byte %d: %s", d.at, d.reason)
}

// Is makes errors.Is(err, vtop.ErrDamaged) true.
func (d *damageError) Is(target error) bool { return target == vtop.ErrDamaged }

// parse decodes a journal and returns the entries up to the first invalid frame. If that frame had been synced, parse
// also returns a *damageError. The entries are then incomplete, so the absence of a promise proves nothing (I10). A
// torn write above the last known synced position is not damage. Trailing zeros are preallocated space.
func parse(data []byte, id vtop.StorageID) (entries []Entry, torn int, err error) {
	if len(data) < headerSize || string(data[:8]) != magic ||
		codec.Checksum(data[:headerSize-4]) != binary.BigEndian.Uint32(data[headerSize-4:]) {
		return nil, 0, &damageError{0, "invalid header"}
	}
	r := codec.Reader{Rest: data[8:headerSize]}
	if version := r.U32(); version > codec.Version {
		return nil, 0, feature.NewerFormat(version, codec.Version)
	} else if version != codec.Version {
		return nil, 0, &damageError{8, fmt.Sprintf("unsupported format version %d, want %d", version, codec.Version)}
	}
	if owner := r.UUID(); owner != id {
		return nil, 0, &damageError{12, fmt.Sprintf("it belongs to storage id %s, but this directory has %s", owner, id)}
	}
	synced := r.U64()
	pos := headerSize
	for pos < len(data) {
		size, s, es := parseFrame(data[pos:])
		if size == 0 {
			break
		}
		for _, e := range es {
			if e.kind > kindRaise {
				return nil, 0, &feature.NewerError{What: "entry kind", Found: uint32(e.kind), Supported: uint32(kindRaise)}
			}
			if e.kind < kindPromise {
				return entries, 0, &damageError{pos, fmt.Sprintf("entry of unknown kind %d", e.kind)}
			}
		}
		entries = append(entries, es...)
		synced = max(synced, s)
		pos += size
	}
	if uint64(pos) < max(synced, syncedLater(data[pos:])) {
		return entries, 0, &damageError{pos, "a frame that was synced is corrupt"}
	}
	return entries, len(bytes.TrimRight(data[pos:], "\x00")), nil
}

// syncedLater searches for valid frames after an invalid one, and returns the highest synced position that they
// record.
func syncedLater(b []byte) (synced uint64) {
	for {
		at := bytes.Index(b, []byte(frameMagic))
		if at < 0 {
			return synced
		}
		size, s, _ := parseFrame(b[at:])
		synced = max(synced, s)
		b = b[at+max(size, 1):]
	}
}
