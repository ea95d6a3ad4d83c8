package relay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/batch"
)

const (
	// lengthBytes is the size of the number in front of each frame.
	lengthBytes = 4
	// A buffer has room for one read, and the rest of the frame in which that read ends.
	readBytes     = 2 << 20
	maxFrameBytes = 4 << 20
	bufferBytes   = readBytes + maxFrameBytes
)

// readFrames reads what has arrived, and then the rest of the last frame. So requests that wait share one sync, and
// no byte has to be moved.
func readFrames(in io.Reader, buf []byte) ([]byte, error) {
	have, err := io.ReadAtLeast(in, buf[:readBytes], 1)
	need := func(end int) {
		if err == nil && end > have {
			_, err = io.ReadFull(in, buf[have:end])
			have = end
		}
	}
	for at := 0; err == nil && at < have; {
		if need(at + lengthBytes); err != nil {
			break
		}
		size := lengthBytes + int64(binary.BigEndian.Uint32(buf[at:]))
		if size > maxFrameBytes {
			return nil, fmt.Errorf("a request has %d bytes, but the limit is %d", size, maxFrameBytes)
		}
		at += int(size)
		need(at)
	}
	return buf[:have], err
}

// eachFrame yields the frames from readFrames, without their lengths.
func eachFrame(frames []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(frames) > 0 {
			end := lengthBytes + int(binary.BigEndian.Uint32(frames))
			if !yield(frames[lengthBytes:end]) {
				return
			}
			frames = frames[end:]
		}
	}
}

// versions has the last version of each request whose header has no tagged fields, or an earlier one.
var versions = map[kmsg.Key]int16{
	kmsg.Produce: 8, kmsg.Fetch: 4, kmsg.ListOffsets: 3, kmsg.Metadata: 6, kmsg.InitProducerID: 1,
}

// decode parses a frame, and checks the CRCs of a Produce request. The batches of that still point into the frame.
func decode(frame []byte) (req kmsg.Request, correlation int32, err error) {
	header := kbin.Reader{Src: frame}
	key, version, correlation := kmsg.Key(header.Int16()), header.Int16(), header.Int32()
	if key == kmsg.ApiVersions {
		return &kmsg.ApiVersionsRequest{Version: version}, correlation, nil
	}
	if want, ok := versions[key]; !ok || version != want {
		return nil, 0, fmt.Errorf("version %d of request %d is not supported", version, key)
	}
	header.UnsafeNullableString() // the client id
	req = key.Request()
	req.SetVersion(version)
	if err := errors.Join(header.Complete(), req.ReadFrom(header.Src)); err != nil {
		return nil, 0, err
	}
	if produce, ok := req.(*kmsg.ProduceRequest); ok {
		err = checkBatches(produce)
	}
	return req, correlation, err
}

func checkBatches(req *kmsg.ProduceRequest) error {
	if len(req.Topics) != 1 {
		return fmt.Errorf("a Produce request has %d topics, want 1", len(req.Topics))
	}
	for _, p := range req.Topics[0].Partitions {
		if err := batch.Batch(p.Records).CheckStored(); err != nil {
			return err
		}
	}
	return nil
}

// appendResponse adds a complete frame to out.
func appendResponse(out []byte, correlation int32, resp kmsg.Response) []byte {
	start := len(out)
	out = resp.AppendTo(kbin.AppendInt32(kbin.AppendInt32(out, 0), correlation))
	binary.BigEndian.PutUint32(out[start:], uint32(len(out)-start-lengthBytes))
	return out
}
