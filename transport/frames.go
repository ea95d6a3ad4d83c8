package transport

import (
	"encoding/binary"
	"fmt"
	"reflect"

	"google.golang.org/protobuf/proto"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// FrameType is the first byte of a frame. Numbers are never reused; docs/internals/format.md describes each body.
type FrameType uint8

// Frames of a stream. The leader of a range assigns a handle in its Follow frame. A connection can carry both
// directions of a pair of nodes, each with its own handles: the leader sends Follow, Append, Marks, Reset and Unfollow
// with its own handles, and the follower answers with FollowOK, Refuse, Acks and Rewind.
const (
	// FrameEnd ends the stream in an orderly way. Body: peerpb.End. Only Stream.End sends it.
	FrameEnd FrameType = 1
	// FrameFollow: body peerpb.Follow.
	FrameFollow FrameType = 2
	// FrameFollowOK: body peerpb.FollowOK.
	FrameFollowOK FrameType = 3
	// FrameRefuse: body peerpb.Refuse.
	FrameRefuse FrameType = 4
	// FrameAppend: body Append, then unchanged batches. Sent often.
	FrameAppend FrameType = 5
	// FrameAcks: body one or more Acks. Sent often.
	FrameAcks FrameType = 6
	// FrameMarks: body one or more Marks. Sent often.
	FrameMarks FrameType = 7
	// FrameRewind: body Rewind. The follower's log ends below the batch that it was sent.
	FrameRewind FrameType = 8
	// FrameReset: body peerpb.Reset.
	FrameReset FrameType = 9
	// FrameUnfollow: body peerpb.Unfollow.
	FrameUnfollow FrameType = 10
	// FrameBeat: body peerpb.Beat.
	FrameBeat FrameType = 16
	// FrameBeatAck: body peerpb.BeatAck.
	FrameBeatAck FrameType = 17
)

// frames has the name of each frame type. Control frames also have the type of their protobuf body.
var frames = map[FrameType]struct {
	name string
	body proto.Message
}{
	FrameEnd:      {"end", &peerpb.End{}},
	FrameFollow:   {"follow", &peerpb.Follow{}},
	FrameFollowOK: {"follow-ok", &peerpb.FollowOK{}},
	FrameRefuse:   {"refuse", &peerpb.Refuse{}},
	FrameAppend:   {"append", nil},
	FrameAcks:     {"acks", nil},
	FrameMarks:    {"marks", nil},
	FrameRewind:   {"rewind", nil},
	FrameReset:    {"reset", &peerpb.Reset{}},
	FrameUnfollow: {"unfollow", &peerpb.Unfollow{}},
	FrameBeat:     {"beat", &peerpb.Beat{}},
	FrameBeatAck:  {"beat-ack", &peerpb.BeatAck{}},
}

// String names the type for error texts.
func (t FrameType) String() string {
	if f, ok := frames[t]; ok {
		return f.name
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// Sizes of the fixed bodies in bytes. All integers are big-endian, as in a record batch.
const (
	// AppendHeaderSize: handle u32, epoch i32, segment base i64, base i64, high watermark i64, log start i64.
	AppendHeaderSize = 40
	// AckSize: handle u32, epoch i32, durable end i64, log end i64.
	AckSize = 24
	// MarkSize: handle u32, epoch i32, high watermark i64, log start i64.
	MarkSize = 24
	// RewindSize: handle u32, epoch i32, end i64.
	RewindSize = 16
)

// Append is the fixed header of a FrameAppend. Complete record batches of one segment follow it, without gaps from
// Base on.
type Append struct {
	Handle      uint32
	Epoch       vtop.Epoch
	SegmentBase vtop.Offset
	Base        vtop.Offset
	// HighWatermark and LogStart are those of the leader when it sent the frame.
	HighWatermark vtop.Offset
	LogStart      vtop.Offset
}

// Ack reports the ends of the follower's log under Epoch. Durable is never above End.
type Ack struct {
	Handle  uint32
	Epoch   vtop.Epoch
	Durable vtop.Offset
	End     vtop.Offset
}

// Mark sends the leader's high watermark and log start to a follower when there is no batch to send with them.
type Mark struct {
	Handle        uint32
	Epoch         vtop.Epoch
	HighWatermark vtop.Offset
	LogStart      vtop.Offset
}

// Rewind asks the leader to continue from End.
type Rewind struct {
	Handle uint32
	Epoch  vtop.Epoch
	End    vtop.Offset
}

// AppendTo appends the encoded header to b.
func (a Append) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, a.Handle)
	b = binary.BigEndian.AppendUint32(b, uint32(a.Epoch))
	b = binary.BigEndian.AppendUint64(b, uint64(a.SegmentBase))
	b = binary.BigEndian.AppendUint64(b, uint64(a.Base))
	b = binary.BigEndian.AppendUint64(b, uint64(a.HighWatermark))
	return binary.BigEndian.AppendUint64(b, uint64(a.LogStart))
}

// DecodeAppend splits the body of a FrameAppend. The batches alias body and are not validated.
func DecodeAppend(body []byte) (Append, []byte, error) {
	if len(body) <= AppendHeaderSize {
		return Append{}, nil, refusef(ErrInvalid, "append frame has %d bytes: must have more than %d", len(body),
			AppendHeaderSize)
	}
	a := Append{
		Handle:        binary.BigEndian.Uint32(body),
		Epoch:         vtop.Epoch(binary.BigEndian.Uint32(body[4:])),
		SegmentBase:   vtop.Offset(binary.BigEndian.Uint64(body[8:])),
		Base:          vtop.Offset(binary.BigEndian.Uint64(body[16:])),
		HighWatermark: vtop.Offset(binary.BigEndian.Uint64(body[24:])),
		LogStart:      vtop.Offset(binary.BigEndian.Uint64(body[32:])),
	}
	if a.Epoch <= 0 || a.SegmentBase < 0 || a.Base < a.SegmentBase || a.HighWatermark < 0 || a.LogStart < 0 {
		return Append{}, nil, refusef(ErrInvalid,
			"invalid append frame: epoch %d, segment base %d, base %d, high watermark %d, log start %d",
			a.Epoch, a.SegmentBase, a.Base, a.HighWatermark, a.LogStart)
	}
	return a, body[AppendHeaderSize:], nil
}

// AppendTo appends the encoded acknowledgement to b.
func (a Ack) AppendTo(b []byte) []byte {
	return appendPair(b, a.Handle, a.Epoch, a.Durable, a.End)
}

// DecodeAcks appends the acknowledgements in body to dst.
func DecodeAcks(dst []Ack, body []byte) ([]Ack, error) {
	if len(body) == 0 || len(body)%AckSize != 0 {
		return dst, refusef(ErrInvalid, "acks frame has %d bytes: must be a multiple of %d", len(body), AckSize)
	}
	for ; len(body) > 0; body = body[AckSize:] {
		a := Ack{}
		a.Handle, a.Epoch, a.Durable, a.End = decodePair(body)
		if a.Epoch <= 0 || a.Durable < 0 || a.End < a.Durable {
			return dst, refusef(ErrInvalid, "invalid ack for handle %d: epoch %d, durable end %d, log end %d", a.Handle, a.Epoch,
				a.Durable, a.End)
		}
		dst = append(dst, a)
	}
	return dst, nil
}

// AppendTo appends the encoded mark to b.
func (m Mark) AppendTo(b []byte) []byte {
	return appendPair(b, m.Handle, m.Epoch, m.HighWatermark, m.LogStart)
}

// DecodeMarks appends the marks in body to dst.
func DecodeMarks(dst []Mark, body []byte) ([]Mark, error) {
	if len(body) == 0 || len(body)%MarkSize != 0 {
		return dst, refusef(ErrInvalid, "marks frame has %d bytes: must be a multiple of %d", len(body), MarkSize)
	}
	for ; len(body) > 0; body = body[MarkSize:] {
		m := Mark{}
		m.Handle, m.Epoch, m.HighWatermark, m.LogStart = decodePair(body)
		if m.Epoch <= 0 || m.HighWatermark < 0 || m.LogStart < 0 {
			return dst, refusef(ErrInvalid, "invalid mark for handle %d: epoch %d, high watermark %d, log start %d", m.Handle,
				m.Epoch, m.HighWatermark, m.LogStart)
		}
		dst = append(dst, m)
	}
	return dst, nil
}

// AppendTo appends the encoded rewind to b.
func (r Rewind) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, r.Handle)
	b = binary.BigEndian.AppendUint32(b, uint32(r.Epoch))
	return binary.BigEndian.AppendUint64(b, uint64(r.End))
}

// DecodeRewind reads the body of a FrameRewind.
func DecodeRewind(body []byte) (Rewind, error) {
	if len(body) != RewindSize {
		return Rewind{}, refusef(ErrInvalid, "rewind frame has %d bytes: must have %d", len(body), RewindSize)
	}
	r := Rewind{
		Handle: binary.BigEndian.Uint32(body),
		Epoch:  vtop.Epoch(binary.BigEndian.Uint32(body[4:])),
		End:    vtop.Offset(binary.BigEndian.Uint64(body[8:])),
	}
	if r.Epoch <= 0 || r.End < 0 {
		return Rewind{}, refusef(ErrInvalid, "invalid rewind for handle %d: epoch %d, end %d", r.Handle, r.Epoch, r.End)
	}
	return r, nil
}

func appendPair(b []byte, handle uint32, epoch vtop.Epoch, x, y vtop.Offset) []byte {
	b = binary.BigEndian.AppendUint32(b, handle)
	b = binary.BigEndian.AppendUint32(b, uint32(epoch))
	b = binary.BigEndian.AppendUint64(b, uint64(x))
	return binary.BigEndian.AppendUint64(b, uint64(y))
}

func decodePair(b []byte) (handle uint32, epoch vtop.Epoch, x, y vtop.Offset) {
	return binary.BigEndian.Uint32(b), vtop.Epoch(binary.BigEndian.Uint32(b[4:])),
		vtop.Offset(binary.BigEndian.Uint64(b[8:])), vtop.Offset(binary.BigEndian.Uint64(b[16:]))
}

// maxBody is the maximum length of a frame's body.
func maxBody(t FrameType) int {
	if t == FrameAppend || t == FrameReset {
		return maxBulk
	}
	return MaxControl
}

// ControlType returns the frame type for m; ok is false if m is not a control message.
func ControlType(m proto.Message) (t FrameType, ok bool) {
	for t, f := range frames {
		if f.body != nil && reflect.TypeOf(f.body) == reflect.TypeOf(m) {
			return t, true
		}
	}
	return 0, false
}

// DecodeControl decodes the body of a control frame. The message does not alias body. Other or unknown types are
// refused with ErrInvalid.
func DecodeControl(t FrameType, body []byte) (proto.Message, error) {
	if frames[t].body == nil {
		return nil, refusef(ErrInvalid, "%s is not a control frame", t)
	}
	m := frames[t].body.ProtoReflect().New().Interface()
	if err := proto.Unmarshal(body, m); err != nil {
		return nil, refusef(ErrInvalid, "%s frame of %d bytes: %v", t, len(body), err)
	}
	return m, nil
}

// RefuseFollow returns the answer to a Follow that the follower refuses; RefusalOf returns err from it. granted is the
// last epoch of the range that the follower knows.
func RefuseFollow(self vtop.NodeName, handle uint32, epoch, granted vtop.Epoch, err error) *peerpb.Refuse {
	return &peerpb.Refuse{Handle: handle, Epoch: int32(epoch), Granted: int32(granted), Error: detailOf(self, err)}
}

// RefusalOf returns the error in a Refuse. It works with errors.Is.
func RefusalOf(r *peerpb.Refuse) error {
	if r.GetError() == nil {
		return refusef(ErrInvalid, "refusal for handle %d has no reason", r.GetHandle())
	}
	return errorOfDetail(r.GetError())
}
