package archive

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"
	"github.com/zeebo/blake3"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// Both kinds of objects begin with a frame: 8 bytes magic, 4 version, 4 length, the body, and the BLAKE3 hash of all
// that. Every later version keeps this layout.
const (
	summaryMagic, pointMagic, objectMagic = "vtopsumm", "vtoppont", "vtopsegm"
	frameHead, hashSize                   = 16, 32
	maxBody                               = 1 << 30
)

// The versions of a frame. A point has the lowest that has its fields, so that older builds read as many as possible.
const (
	firstVersion, tieredVersion, outlivedVersion, importVersion = 1, 2, 3, 4
	// From packedVersion on, the body of a point is compressed.
	packedVersion = 5
	shareVersion  = 6
	// letterVersion has records that wait for their dead letter.
	letterVersion  = 7
	cutOverVersion = 8
	gapsVersion    = 9
	lastVersion    = gapsVersion
)

func appendFrame(b []byte, magic string, version uint32, body []byte) []byte {
	start := len(b)
	b = append(slices.Grow(b, frameHead+len(body)+hashSize), magic...)
	b = binary.BigEndian.AppendUint32(b, version)
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
	sum := blake3.Sum256(b[start:])
	return append(b, sum[:]...)
}

// readFrame returns the verified body of the next frame. It allocates only for bytes that exist.
func readFrame(r io.Reader, magic string) ([]byte, error) {
	var buf bytes.Buffer
	if _, err := io.CopyN(&buf, r, frameHead); err != nil {
		return nil, truncated(err)
	}
	size := int64(binary.BigEndian.Uint32(buf.Bytes()[12:]))
	if string(buf.Bytes()[:8]) != magic || size > maxBody {
		return nil, fmt.Errorf("%w: bad magic or length", vtop.ErrDamaged)
	}
	if _, err := io.CopyN(&buf, r, size+hashSize); err != nil {
		return nil, truncated(err)
	}
	b, end := buf.Bytes(), frameHead+size
	if blake3.Sum256(b[:end]) != [hashSize]byte(b[end:]) {
		return nil, fmt.Errorf("%w: the hash does not match", vtop.ErrDamaged)
	}
	switch found := binary.BigEndian.Uint32(b[8:]); {
	case found < firstVersion || found > lastVersion:
		return nil, fmt.Errorf("it %w", feature.NewerFormat(found, lastVersion))
	case found >= packedVersion && magic == pointMagic:
		return decompress(b[frameHead:end])
	}
	return b[frameHead:end], nil
}

// decodeFrame reads a frame whose body is a struct.
func decodeFrame[T any](r io.Reader, magic string) (*T, error) {
	body, err := readFrame(r, magic)
	if err != nil {
		return nil, err
	}
	v, err := Unmarshal[T](body)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", vtop.ErrDamaged, err)
	}
	return v, nil
}

// truncated reports the end of an object as damage. Other errors are the store's.
func truncated(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return fmt.Errorf("%w: it is truncated", vtop.ErrDamaged)
	}
	return err
}

// The options are constant and valid. Strings are written as bytes, because group ids need not be UTF-8.
var (
	encoder, _ = cbor.EncOptions{Sort: cbor.SortCoreDeterministic, String: cbor.StringToByteString}.EncMode()
	decoder, _ = cbor.DecOptions{
		ExtraReturnErrors: cbor.ExtraDecErrorUnknownField, ByteStringToString: cbor.ByteStringToStringAllowed,
		MaxArrayElements: math.MaxInt32, MaxMapPairs: math.MaxInt32, IndefLength: cbor.IndefLengthForbidden,
	}.DecMode()
)

// Marshal encodes a struct as the parts of a point are encoded.
func Marshal[T any](v *T) ([]byte, error) { return encoder.Marshal(v) }

// Unmarshal reads what Marshal wrote.
func Unmarshal[T any](b []byte) (*T, error) {
	v := new(T)
	return v, decoder.Unmarshal(b, v)
}

// window is how far back the compressed body of a point may refer. Most repeats are in the previous range.
const window = 1 << 20

func compress(body []byte) []byte {
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window), // the options are valid
		zstd.WithSingleSegment(false))
	return w.EncodeAll(body, nil)
}

// decompress allocates only for the bytes that it produces, and not for the length that the data announces.
func decompress(data []byte) ([]byte, error) {
	r, err := zstd.NewReader(bytes.NewReader(data), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window))
	if err != nil {
		return nil, err
	}
	defer r.Close()
	body, err := io.ReadAll(io.LimitReader(r, maxBody+1))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", vtop.ErrDamaged, err)
	} else if len(body) > maxBody {
		return nil, fmt.Errorf("%w: it expands to over %d bytes", vtop.ErrDamaged, maxBody)
	}
	return body, nil
}
