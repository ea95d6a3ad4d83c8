package gossip

import (
	"fmt"
	"io"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// maxStructBytes limits one encoded struct. The largest one is a member, with less than 1 KiB.
const maxStructBytes = 4 << 10

var msgpack codec.MsgpackHandle

// decodeStruct reads one struct, and decodes it as memberlist will.
func decodeStruct[T userHeader | pushPullHeader | listedMember](r io.Reader) (value T, err error) {
	raw, err := readStruct(r)
	if err == nil {
		err = codec.NewDecoderBytes(raw, &msgpack).Decode(&value)
	}
	return value, err
}

// readStruct returns the bytes of one struct as memberlist encodes it: a short msgpack map of numbers, booleans and
// strings. It never reads ahead. The msgpack library can't do this check, because it allocates the length that a value
// claims, up to 4 GiB for an extension.
func readStruct(r io.Reader) ([]byte, error) {
	s := structReader{r: r}
	head := s.readByte()
	if s.err == nil && head&0xf0 != 0x80 {
		return nil, fmt.Errorf("a message has the msgpack type %#x, want a short map", head)
	}
	for range 2 * (head & 0x0f) { // keys and values
		s.readScalar()
	}
	return s.raw, s.err
}

// structReader collects bytes in raw. After an error, it reads nothing and returns zeros.
type structReader struct {
	r   io.Reader
	raw []byte
	err error
}

func (s *structReader) readScalar() {
	switch kind := s.readByte(); {
	case kind <= 0x7f, kind >= 0xe0, kind == 0xc0, kind == 0xc2, kind == 0xc3: // a small integer, nil, false, true
	case kind >= 0xcc && kind <= 0xd3: // an integer of 1, 2, 4 or 8 bytes, without and with a sign
		s.read(1 << (kind % 4))
	case kind >= 0xa0 && kind <= 0xbf: // a string of up to 31 bytes
		s.read(kind & 0x1f)
	case kind == 0xda: // a string with two bytes of length
		s.read(s.readByte()<<8 | s.readByte())
	default:
		s.err = fmt.Errorf("no vtop node sends the msgpack type %#x", kind)
	}
}

func (s *structReader) readByte() int {
	if s.read(1); s.err != nil {
		return 0
	}
	return int(s.raw[len(s.raw)-1])
}

func (s *structReader) read(n int) {
	switch at := len(s.raw); {
	case s.err != nil:
	case at+n > maxStructBytes:
		s.err = fmt.Errorf("a struct has %d bytes or more, want at most %d bytes", at+n, maxStructBytes)
	default:
		s.raw = append(s.raw, make([]byte, n)...)
		if _, err := io.ReadFull(s.r, s.raw[at:]); err != nil {
			s.err = fmt.Errorf("%w: %w", errCutShort, err)
		}
	}
}
