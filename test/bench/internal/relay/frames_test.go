package relay

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/test/harness"
)

func produceFrame() []byte {
	req := harness.ProduceRequest(Topic, 0, -1, 1)
	req.Version = versions[kmsg.Produce]
	return kmsg.NewRequestFormatter().AppendRequest(nil, req, 7)
}

func TestDecode_ChecksTheCRC(t *testing.T) {
	frame := produceFrame()[lengthBytes:]
	if _, correlation, err := decode(frame); err != nil || correlation != 7 {
		t.Fatalf("got the correlation id %d and %v, want 7", correlation, err)
	}
	frame[len(frame)-5]++
	if _, _, err := decode(frame); !errors.Is(err, vtop.ErrCorruptBatch) {
		t.Errorf("a changed record got %v, want %v", err, vtop.ErrCorruptBatch)
	}
}

func TestReadFrames_CompletesTheLastFrame(t *testing.T) {
	frame, buf := produceFrame(), make([]byte, bufferBytes)
	all := slices.Repeat(frame, 3)
	for arrived := 1; arrived <= len(all); arrived++ {
		got, err := readFrames(io.MultiReader(bytes.NewReader(all[:arrived]), bytes.NewReader(all[arrived:])), buf)
		if want := slices.Repeat(frame, 1+(arrived-1)/len(frame)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("after a first read of %d bytes: got %d bytes and %v, want %d", arrived, len(got), err, len(want))
		}
	}
}

func FuzzFrames(f *testing.F) {
	f.Add(produceFrame())
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	buf := make([]byte, bufferBytes)
	f.Fuzz(func(t *testing.T, input []byte) {
		frames, err := readFrames(bytes.NewReader(input), buf)
		if err != nil {
			return
		}
		if !bytes.HasPrefix(input, frames) {
			t.Fatalf("read %x from %x", frames, input)
		}
		for frame := range eachFrame(frames) {
			_, _, _ = decode(frame) // must not panic
		}
	})
}
