// Package codec adds a header and checksum to the small files of a data directory, and decodes their fields.
package codec

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// Every small file has one frame. All integers are big endian.
//
//	offset size field
//	     0    8 magic           which kind of file
//	     8    4 version         1, unless the kind of file has later ones
//	    12    4 length          bytes of the payload
//	    16    n payload
//	  16+n    4 CRC32C          of all bytes before
//
// A file that is empty, truncated, extended, zeroed or altered fails to decode. It is then rebuilt from the log or
// treated as lost, and never mistaken for an empty payload (E7). Every later version keeps the magic, the version and
// the CRC32C in their places, so that this build can distinguish it from damage.
const (
	headerSize = 16
	// Version is the first format version of all framed files.
	Version = 1
	// MaxFile is the size limit of a small file. Pass it to vfs.ReadFile.
	MaxFile = 16 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC32C of b.
func Checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

// Encode frames a payload. magic has 8 bytes.
func Encode(magic string, payload []byte) []byte { return EncodeVersion(magic, Version, payload) }

// EncodeVersion frames a payload of the given format version.
func EncodeVersion(magic string, version uint32, payload []byte) []byte {
	b := make([]byte, 0, headerSize+len(payload)+4)
	b = append(b, magic...)
	b = binary.BigEndian.AppendUint32(b, version)
	b = binary.BigEndian.AppendUint32(b, uint32(len(payload)))
	b = append(b, payload...)
	return binary.BigEndian.AppendUint32(b, Checksum(b))
}

// Decode returns the payload, aliasing data. Its errors wrap vtop.ErrDamaged, unless the file is intact and needs a
// newer build.
func Decode(magic string, data []byte) ([]byte, error) {
	payload, _, err := DecodeVersion(magic, Version, data)
	return payload, err
}

// DecodeVersion is like Decode for a kind of file whose versions go up to latest.
func DecodeVersion(magic string, latest uint32, data []byte) (payload []byte, version uint32, err error) {
	if len(data) < headerSize+4 {
		return nil, 0, fmt.Errorf("%w: %d bytes, want at least %d", vtop.ErrDamaged, len(data), headerSize+4)
	}
	if got := string(data[:8]); got != magic {
		return nil, 0, fmt.Errorf("%w: magic %q, want %q", vtop.ErrDamaged, got, magic)
	}
	version, body := binary.BigEndian.Uint32(data[8:]), data[:len(data)-4]
	sum, want := Checksum(body), binary.BigEndian.Uint32(data[len(body):])
	switch n := binary.BigEndian.Uint32(data[12:]); {
	case version > latest && sum == want:
		err = feature.NewerFormat(version, latest)
	case version < Version || version > latest:
		err = fmt.Errorf("%w: unsupported format version %d, want %d", vtop.ErrDamaged, version, latest)
	case int64(n) != int64(len(body)-headerSize):
		err = fmt.Errorf("%w: length field %d in a file of %d bytes", vtop.ErrDamaged, n, len(data))
	case sum != want:
		err = fmt.Errorf("%w: CRC32C %08x, want %08x", vtop.ErrDamaged, sum, want)
	default:
		payload = body[headerSize:]
	}
	return payload, version, err
}

// Reader decodes the fields of a payload in order. If the payload is too short, Bad is set and all further fields are
// zero.
type Reader struct {
	// Rest holds the unread bytes.
	Rest []byte
	Bad  bool
}

func (r *Reader) take(n int) []byte {
	if r.Bad || n > len(r.Rest) {
		r.Bad = true
		return nil
	}
	out := r.Rest[:n]
	r.Rest = r.Rest[n:]
	return out
}

// zeros is the value of every field after the end of the payload.
var zeros [8]byte

// integer returns the n bytes of an integer.
func (r *Reader) integer(n int) []byte {
	if b := r.take(n); b != nil {
		return b
	}
	return zeros[:n]
}

// U8 reads one byte.
func (r *Reader) U8() uint8 { return r.integer(1)[0] }

// U16 reads an integer of 2 bytes.
func (r *Reader) U16() uint16 { return binary.BigEndian.Uint16(r.integer(2)) }

// U32 reads an integer of 4 bytes.
func (r *Reader) U32() uint32 { return binary.BigEndian.Uint32(r.integer(4)) }

// U64 reads an integer of 8 bytes.
func (r *Reader) U64() uint64 { return binary.BigEndian.Uint64(r.integer(8)) }

// Bytes reads what AppendBytes wrote. The result aliases the payload.
func (r *Reader) Bytes() []byte { return r.take(int(min(r.U32(), math.MaxInt32))) }

// UUID reads 16 bytes.
func (r *Reader) UUID() (u vtop.UUID) {
	copy(u[:], r.take(len(u)))
	return u
}

// Range reads what AppendRange wrote.
func (r *Reader) Range() vtop.Range { return vtop.Range{Topic: r.UUID(), Index: int32(r.U32())} }

// Done returns an error if the payload was too short or has unread bytes.
func (r *Reader) Done() error {
	if r.Bad || len(r.Rest) > 0 {
		return fmt.Errorf("%w: payload has the wrong length", vtop.ErrDamaged)
	}
	return nil
}

// AppendBytes writes a length of 4 bytes, and then data.
func AppendBytes(b, data []byte) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(len(data))), data...)
}

// AppendRange writes a topic id and a range index: 20 bytes.
func AppendRange(b []byte, r vtop.Range) []byte {
	b = append(b, r.Topic[:]...)
	return binary.BigEndian.AppendUint32(b, uint32(r.Index))
}

// AppendRuns writes 12 bytes for each run: its epoch and its start.
func AppendRuns(b []byte, runs []vtop.EpochRun) []byte {
	for _, run := range runs {
		b = binary.BigEndian.AppendUint32(b, uint32(run.Epoch))
		b = binary.BigEndian.AppendUint64(b, uint64(run.Start))
	}
	return b
}
