package fsm

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"github.com/vtop-log/vtop/internal/base/feature"
)

// The format of a state on disk, and on its way to a node that is far behind:
//
//	8 bytes   "VTOPSTAT"
//	2 bytes   format, big endian: 2
//	then records, in this order: the cluster, nodes by name, topics by id, ranges by id, segments by range and base,
//	tombstones by id, repair jobs by id, coordinator slots, groups by slot and id, members by group and id, offsets by
//	group and range, quotas by entity, the group log by slot and position, group settings by group, users by name,
//	ACLs by principal, transactional ids, due markers by range, producer id and number, pending offsets by
//	transactional id, group and range, the backups, the restore and its parts, hidden offsets by range and group:
//	  1 byte    kind (1…23)
//	  4 bytes   length of the body, big endian, at most MaxRecord
//	  n bytes   body: the object in CBOR (codec.go, records.go)
//	1 byte    0: end
//	8 bytes   number of records, big endian
//	4 bytes   CRC32C of everything before
//
// Equal states give equal bytes in every build that understands their feature level. Every later format keeps the first
// ten bytes and the last four, so that this build can distinguish it from damage.
const (
	stateMagic  = "VTOPSTAT"
	stateFormat = 2
	// MaxRecord is the longest record in bytes.
	MaxRecord = 16 << 20
	// recordStep is how many bytes are allocated at a time for a record, because its length field may be wrong.
	recordStep = 64 << 10
)

func newCRC() hash.Hash32 { return crc32.New(crc32.MakeTable(crc32.Castagnoli)) }

// Save writes the state in the format that Load reads. It may run while newer states are created.
func (s *State) Save(w io.Writer) error {
	if err := s.save(w); err != nil {
		return fmt.Errorf("save state at index %d: %w", s.index, err)
	}
	return nil
}

func (s *State) save(w io.Writer) error {
	out := &recordWriter{crc: newCRC()}
	buf := bufio.NewWriterSize(w, 64<<10)
	out.w = io.MultiWriter(buf, out.crc)
	out.bytes(append([]byte(stateMagic), 0, stateFormat))
	for _, kind := range recordKinds {
		kind.save(s, out)
	}
	out.bytes(binary.BigEndian.AppendUint64([]byte{recordEnd}, out.n))
	if out.err != nil {
		return out.err
	}
	if _, err := buf.Write(binary.BigEndian.AppendUint32(nil, out.crc.Sum32())); err != nil {
		return err
	}
	return buf.Flush()
}

// Hash is the SHA-256 of what Save writes. It is equal on all nodes that have applied the same log.
func (s *State) Hash() [sha256.Size]byte {
	h := sha256.New()
	if err := s.save(h); err != nil {
		// writing to a hash never fails, so a record is longer than MaxRecord: a bug
		panic(fmt.Sprintf("hash state at index %d: %v", s.index, err))
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// recordWriter writes records and keeps the first error.
type recordWriter struct {
	w   io.Writer
	crc hash.Hash32
	n   uint64
	buf bytes.Buffer
	err error
}

func (w *recordWriter) bytes(b []byte) {
	if w.err == nil {
		_, w.err = w.w.Write(b)
	}
}

func (w *recordWriter) record(kind byte, object any) {
	if w.err != nil {
		return
	}
	w.buf.Reset()
	w.buf.Write([]byte{kind, 0, 0, 0, 0})
	w.err = encoder.MarshalToBuffer(object, &w.buf)
	size := w.buf.Len() - 5
	if w.err == nil && size > MaxRecord {
		w.err = fmt.Errorf("record of kind %d has %d bytes, at most %d", kind, size, MaxRecord)
	}
	binary.BigEndian.PutUint32(w.buf.Bytes()[1:], uint32(size))
	w.n++
	w.bytes(w.buf.Bytes())
}

// Load reads what Save wrote. It trusts nothing: it checks lengths, counts, checksum, references and invariants. An
// intact state that a newer build has written is refused with a *Fault.
func Load(r io.Reader) (*State, error) { return load(r, false) }

// FindNewer returns a *Fault if r has an intact state of a newer format or feature level, and otherwise nil. It reads
// only the first record of any other state.
func FindNewer(r io.Reader) error {
	_, err := load(r, true)
	if fault, newer := errors.AsType[*Fault](err); newer {
		return fault
	}
	return nil
}

func load(r io.Reader, firstRecordOnly bool) (*State, error) {
	in := &recordReader{crc: newCRC()}
	in.src = bufio.NewReaderSize(r, 64<<10)
	head := in.bytes(len(stateMagic) + 2)
	if in.err != nil {
		return nil, fmt.Errorf("load state: %w", in.err)
	}
	if string(head[:len(stateMagic)]) != stateMagic {
		return nil, errors.New("load state: not a vtop snapshot: bad magic")
	}
	if f := binary.BigEndian.Uint16(head[len(stateMagic):]); f > stateFormat && in.endsWithChecksum() {
		return nil, &Fault{Err: fmt.Errorf("snapshot of format %d: %w", f, feature.NewerFormat(uint32(f), stateFormat))}
	} else if f != stateFormat {
		return nil, fmt.Errorf("load state: format %d, this build reads format %d", f, stateFormat)
	}
	s := NewState()
	for previous := byte(0); in.next(); previous = in.kind {
		switch err := s.loadRecord(previous, in.kind, in.body); {
		case err == nil && firstRecordOnly:
			return s, nil
		case err == nil:
		case !errors.Is(err, feature.ErrNewer):
			return nil, fmt.Errorf("load state: record %d: %w", in.n, err)
		case in.endsWithChecksum():
			return nil, &Fault{Index: s.index, Err: fmt.Errorf("record %d of the snapshot: %w", in.n, err)}
		default:
			return nil, fmt.Errorf("load state: record %d is unreadable, and the checksum does not match", in.n)
		}
	}
	if in.err != nil {
		return nil, fmt.Errorf("load state: record %d: %w", in.n, in.err)
	}
	if err := s.Check(); err != nil {
		return nil, fmt.Errorf("load state: %w", err)
	}
	s.routingIndex = s.index
	return s, nil
}

// recordReader reads records and keeps the first error.
type recordReader struct {
	src  *bufio.Reader
	crc  hash.Hash32
	n    uint64
	kind byte
	body []byte
	err  error
}

// bytes reads n bytes. It allocates in steps, so a wrong length costs at most one step more than the bytes that exist.
func (r *recordReader) bytes(n int) []byte {
	b := make([]byte, 0, min(n, recordStep))
	for len(b) < n && r.err == nil {
		at := len(b)
		b = append(b, make([]byte, min(n-at, recordStep))...)
		_, r.err = io.ReadFull(r.src, b[at:])
	}
	if r.err == io.EOF {
		r.err = io.ErrUnexpectedEOF
	}
	r.crc.Write(b)
	return b
}

// next reads a record. It returns false at the end and after an error.
func (r *recordReader) next() bool {
	kind := r.bytes(1)
	if r.err != nil {
		return false
	}
	if kind[0] == recordEnd {
		r.end()
		return false
	}
	head := r.bytes(4)
	if r.err != nil {
		return false
	}
	size := binary.BigEndian.Uint32(head)
	if size > MaxRecord {
		r.err = fmt.Errorf("record has %d bytes, at most %d", size, MaxRecord)
		return false
	}
	r.kind, r.body = kind[0], r.bytes(int(size))
	r.n++
	return r.err == nil
}

// endsWithChecksum reads the rest without parsing it, and reports whether the last four bytes are the right checksum.
func (r *recordReader) endsWithChecksum() bool {
	for {
		rest, err := r.src.Peek(r.src.Size())
		if len(rest) < crc32.Size {
			return false
		}
		body, last := rest[:len(rest)-crc32.Size], rest[len(rest)-crc32.Size:]
		r.crc.Write(body)
		if err != nil {
			return err == io.EOF && binary.BigEndian.Uint32(last) == r.crc.Sum32()
		}
		_, _ = r.src.Discard(len(body)) // the bytes are in the buffer
	}
}

// end checks the number of records and the checksum, and that nothing follows.
func (r *recordReader) end() {
	count := r.bytes(8)
	sum := r.crc.Sum32()
	stored := r.bytes(4)
	switch {
	case r.err != nil:
	case binary.BigEndian.Uint64(count) != r.n:
		r.err = fmt.Errorf("found %d records, expected %d", r.n, binary.BigEndian.Uint64(count))
	case binary.BigEndian.Uint32(stored) != sum:
		r.err = fmt.Errorf("checksum is %08x, expected %08x", sum, binary.BigEndian.Uint32(stored))
	default:
		if _, err := r.src.ReadByte(); err != io.EOF {
			r.err = errors.New("unexpected bytes after the end")
		}
	}
}
