package archive

import (
	"bytes"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/vtop-log/vtop"
)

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
