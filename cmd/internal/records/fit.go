package records

import (
	"bytes"
	"fmt"

	"github.com/klauspost/compress/zstd"
)

// textOverhead is room for the parts of a text that are not stored, such as a separator or a line end.
const textOverhead = 64 << 10

// fit finds out from the start of a record's text that the record is too large, so that the rest need not be read.
type fit struct {
	// batch is the size of the topic's largest batch.
	batch int
	// shrinks says that the record may be compressed or encoded. Its text is then compressed too, for an estimate.
	// With escaped, the text is JSON, and the record is compressed if it is from a topic.
	shrinks, escaped bool
	encoder          *zstd.Encoder
	// The first fed bytes of the text have become packed bytes.
	fed, packed int
}

// check takes a text that has grown since the last call, or the first one after reset.
func (f *fit) check(text []byte) error {
	// Escapes and base64 compress worse than the bytes that they stand for, and this level is worse than the highest.
	const margin, step = 8, 256 << 10
	room := f.batch + textOverhead
	switch {
	case len(text) <= room, (f.shrinks || f.escaped) && len(text) <= margin*room:
		return nil
	case !f.shrinks && f.fed == 0 && !(f.escaped && bytes.Contains(text, []byte(`"topic"`))):
		return fmt.Errorf("%w: the record does not fit into a batch of %d; %s, or try --compression zstd", ErrInput,
			f.batch, raiseLimit)
	case f.encoder == nil:
		f.encoder, _ = zstd.NewWriter(f, zstd.WithEncoderConcurrency(1)) // the option is valid
	}
	for f.fed < len(text) && f.packed <= margin*room {
		n, _ := f.encoder.Write(text[f.fed:min(len(text), f.fed+step)]) // fit.Write never fails
		f.fed += n
	}
	if f.packed > margin*room {
		return fmt.Errorf("%w: the record does not fit into a batch of %d, even with compression; %s", ErrInput, f.batch,
			raiseLimit)
	}
	return nil
}

const raiseLimit = "raise the topic's max.message.bytes, up to 64MiB"

// Write counts the output of the encoder.
func (f *fit) Write(data []byte) (int, error) {
	f.packed += len(data)
	return len(data), nil
}

// reset prepares for another text.
func (f *fit) reset() {
	if f.fed > 0 {
		f.encoder.Reset(f)
		f.fed, f.packed = 0, 0
	}
}
