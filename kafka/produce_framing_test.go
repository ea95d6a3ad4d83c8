package kafka

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy/xerial"
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/batch"
)

func gzipMember(plain []byte, header gzip.Header) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	w.Header = header
	_, _ = w.Write(plain)
	_ = w.Close()
	return out.Bytes()
}

// lz4Frame has one block, which has plain as literals, except that the four bytes before the last n are a match.
func lz4Frame(plain []byte, n int) []byte {
	literals := len(plain) - 4 - n
	block := slices.Concat([]byte{0xf0, byte(literals - 15)}, plain[:literals], []byte{1, 0, byte(n << 4)},
		plain[len(plain)-n:])
	return slices.Concat(binary.LittleEndian.AppendUint32([]byte("\x04\x22\x4d\x18\x60\x40\x82"), uint32(len(block))),
		block, make([]byte, 4))
}

// framing is the compressed data of a batch, and what the node does with it.
type framing struct {
	codec  batch.Codec
	result string
	body   []byte
}

func framings(plain []byte) map[string]framing {
	a, b, join := plain[:len(plain)/2], plain[len(plain)/2:], slices.Concat[[]byte]
	encoder, _ := zstd.NewWriter(nil, zstd.WithZeroFrames(true))
	gz := func(p []byte) []byte { return gzipMember(p, gzip.Header{}) }
	sn := func(p []byte) []byte { return xerial.Encode(nil, p) }
	zs := func(p []byte) []byte { return encoder.EncodeAll(p, nil) }
	skippable, zero := []byte("\x50\x2a\x4d\x18\x01\x00\x00\x00x"), []byte{0}
	return map[string]framing{
		"gzip":                      {batch.CodecGzip, "kept", gz(plain)},
		"gzip, two members":         {batch.CodecGzip, "rewritten", join(gz(a), gz(b))},
		"gzip, empty first member":  {batch.CodecGzip, "rewritten", join(gz(nil), gz(plain))},
		"gzip, empty last member":   {batch.CodecGzip, "rewritten", join(gz(plain), gz(nil))},
		"gzip, file name":           {batch.CodecGzip, "rewritten", gzipMember(plain, gzip.Header{Name: "records"})},
		"gzip, extra field":         {batch.CodecGzip, "rewritten", gzipMember(plain, gzip.Header{Extra: a})},
		"gzip, trailing byte":       {batch.CodecGzip, "refused", join(gz(plain), zero)},
		"snappy":                    {batch.CodecSnappy, "kept", sn(plain)},
		"snappy, two blocks":        {batch.CodecSnappy, "kept", join(sn(a), sn(b)[16:])},
		"snappy, two streams":       {batch.CodecSnappy, "rewritten", join(sn(a), sn(b))},
		"snappy, empty last stream": {batch.CodecSnappy, "rewritten", join(sn(plain), sn(a)[:16])},
		"snappy, empty block":       {batch.CodecSnappy, "rewritten", join(sn(a), []byte{0, 0, 0, 1, 0}, sn(b)[16:])},
		"snappy, version 0":         {batch.CodecSnappy, "rewritten", join(sn(a)[:8], make([]byte, 8), sn(plain)[16:])},
		"snappy, trailing byte":     {batch.CodecSnappy, "refused", join(sn(plain), zero)},
		"zstd":                      {batch.CodecZstd, "kept", zs(plain)},
		"zstd, two frames":          {batch.CodecZstd, "rewritten", join(zs(a), zs(b))},
		"zstd, empty first frame":   {batch.CodecZstd, "rewritten", join(zs(nil), zs(plain))},
		"zstd, skippable first":     {batch.CodecZstd, "rewritten", join(skippable, zs(plain))},
		"zstd, skippable last":      {batch.CodecZstd, "rewritten", join(zs(plain), skippable)},
		"zstd, trailing byte":       {batch.CodecZstd, "refused", join(zs(plain), zero)},
		"lz4":                       {batch.CodecLZ4, "kept", lz4Frame(plain, 8)},
		"lz4, match at the end":     {batch.CodecLZ4, "rewritten", lz4Frame(plain, 1)},
		"lz4, two frames":           {batch.CodecLZ4, "refused", join(lz4Frame(a, 8), lz4Frame(b, 8))},
		"lz4, skippable first":      {batch.CodecLZ4, "refused", join(skippable, lz4Frame(plain, 8))},
		"lz4, skippable last":       {batch.CodecLZ4, "refused", join(lz4Frame(plain, 8), skippable)},
		"lz4, trailing byte":        {batch.CodecLZ4, "refused", join(lz4Frame(plain, 8), zero)},
	}
}

func TestProduce_ClientsReadEveryAcceptedFraming(t *testing.T) {
	t.Parallel()
	first, second := strings.Repeat("a", 40), strings.Repeat("b", 40)
	records := []batch.Record{{Value: []byte(first)}, {Value: []byte(second)}}
	for name, tc := range framings(batch.Build(batch.Spec{Records: records})[batch.HeaderSize:]) {
		t.Run(name, func(t *testing.T) {
			c := newFakeCluster(t, 1, nil)
			r := c.topic("t", 1)[0]
			b := append(batch.Build(batch.Spec{Codec: tc.codec, Records: records})[:batch.HeaderSize], tc.body...)
			b.Reseal()
			code := produced(dial(t, c.nodes[0]).ask(t, produceRequest(9, 1, "t", 0, b))).ErrorCode
			if tc.result == "refused" {
				wantCode(t, "produce", code, kerr.InvalidRecord)
				return
			} else if code != 0 {
				t.Fatalf("produce: code %d", code)
			}
			stored := c.log(r).batches[0]
			if bytes.Equal(stored[batch.HeaderSize:], tc.body) != (tc.result == "kept") || stored.Codec() != tc.codec {
				t.Errorf("the stored batch has the codec %s, and was not %s", stored.Codec(), tc.result)
			}
			if err := new(batch.Editor).Open(b); err != nil {
				t.Errorf("cannot compact the batch as an older release has stored it: %v", err)
			}
			got := kcat(t, nil, "-C", "-b", c.seeds()[0], "-t", "t", "-e", "-X", "fetch.wait.max.ms=10", "-f", "%s")
			if string(got) != first+second {
				t.Fatalf("kcat has read %q", got)
			}
			if got := consume(t, c.seeds(), "t", 2); string(got[1].Value) != second {
				t.Errorf("franz-go has read %q", got[1].Value)
			}
		})
	}
}
