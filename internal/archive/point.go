package archive

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"

	"github.com/fxamacker/cbor/v2"
	"github.com/zeebo/blake3"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/feature"
	"github.com/vtop-log/vtop/internal/objstore"
)

// Point is one backup of a cluster: its metadata at one Raft index, and the objects that have its records.
type Point struct {
	Cluster        vtop.ClusterID `cbor:"1,keyasint,omitempty"`
	fsm.Point      `cbor:"2,keyasint,omitempty"`
	NextProducerID int64 `cbor:"3,keyasint,omitempty"`
	// Contents are the topics, in order of their names.
	Contents     []Topic                      `cbor:"4,keyasint,omitempty"`
	GroupConfigs map[string]map[string]string `cbor:"5,keyasint,omitempty"`
	Quotas       []fsm.ClientQuota            `cbor:"6,keyasint,omitempty"`
	ACLs         []acl.Entry                  `cbor:"7,keyasint,omitempty"`
	ACLMode      acl.Mode                     `cbor:"8,keyasint,omitempty"`
	// Users names all users. Credentials is empty unless the cluster had a key to encrypt them with.
	Users       []string `cbor:"9,keyasint,omitempty"`
	Credentials []byte   `cbor:"10,keyasint,omitempty"`
	// Loan is nil unless a restore was still copying tiered objects.
	Loan *Loan `cbor:"11,keyasint,omitempty"`
	// Purged names the topics that a Purge has removed from Contents. It is not stored.
	Purged []string `cbor:"-"`
}

// Topic is one topic of a point.
type Topic struct {
	ID     vtop.TopicID      `cbor:"1,keyasint,omitempty"`
	Name   string            `cbor:"2,keyasint,omitempty"`
	Config map[string]string `cbor:"3,keyasint,omitempty"`
	Factor int32             `cbor:"4,keyasint,omitempty"`
	Ranges []Range           `cbor:"5,keyasint,omitempty"`
}

// Range is one range of a point.
type Range struct {
	LogStart vtop.Offset     `cbor:"1,keyasint,omitempty"`
	Epochs   vtop.EpochTable `cbor:"2,keyasint,omitempty"`
	// Objects are contiguous: first sealed segments, then slices. Without any, the log ends at LogStart.
	Objects  []Object               `cbor:"3,keyasint,omitempty"`
	Progress fsm.CompactionProgress `cbor:"4,keyasint,omitempty"`
	// Due are the decisions whose markers the objects may lack.
	Due     []fsm.DueMarker      `cbor:"5,keyasint,omitempty"`
	Offsets []fsm.RestoredOffset `cbor:"6,keyasint,omitempty"`
	// Stale says why the range is as in an earlier point; empty if it is up to date.
	Stale string `cbor:"7,keyasint,omitempty"`
	// Tier has the segments below LogStart, which only the store has. Clients read them from TierStart on.
	TierStart vtop.Offset         `cbor:"8,keyasint,omitempty"`
	Tier      []fsm.StoredSegment `cbor:"9,keyasint,omitempty"`
}

// End returns the offset after the last record.
func (r *Range) End() vtop.Offset {
	if n := len(r.Objects); n > 0 {
		return r.Objects[n-1].End
	}
	return r.LogStart
}

// Bytes returns the size of the segments that are not tiered.
func (r *Range) Bytes() (bytes int64) {
	for _, o := range r.Objects {
		bytes += o.Bytes
	}
	return bytes
}

// Object refers to one uploaded segment.
type Object struct {
	fsm.RestoredSegment `cbor:"1,keyasint,omitempty"`
	// Index and Nonce complete the key. Size is the length of the object, including its header.
	Index uint64 `cbor:"2,keyasint,omitempty"`
	Nonce uint64 `cbor:"3,keyasint,omitempty"`
	Size  int64  `cbor:"4,keyasint,omitempty"`
	// SliceEpoch is set for a slice, which is a part of a segment that was not sealed yet: the epoch of its last record.
	SliceEpoch vtop.Epoch `cbor:"5,keyasint,omitempty"`
}

// Key returns the key of an object of a range.
func (o Object) Key(cluster vtop.ClusterID, r vtop.Range) string {
	return ObjectKey{cluster, r, o.Base, o.Root, o.Index, o.Nonce}.String()
}

// Key returns the point's key.
func (p *Point) Key() PointKey { return KeyOf(p.Cluster, p.Point) }

// KeyOf returns the key of a point that a cluster's metadata lists.
func KeyOf(cluster vtop.ClusterID, p fsm.Point) PointKey {
	return PointKey{Cluster: cluster, At: p.At, Index: p.Index, ID: p.ID, Partial: p.Stale > 0}
}

// Ranges iterates over all ranges.
func (p *Point) Ranges() iter.Seq2[vtop.Range, *Range] {
	return func(yield func(vtop.Range, *Range) bool) {
		for _, t := range p.Contents {
			for i := range t.Ranges {
				if !yield(vtop.Range{Topic: t.ID, Index: int32(i)}, &t.Ranges[i]) {
					return
				}
			}
		}
	}
}

// Objects iterates over all objects that the point refers to, with their keys.
func (p *Point) Objects() iter.Seq2[string, Object] {
	return func(yield func(string, Object) bool) {
		for id, r := range p.Ranges() {
			for _, seg := range r.Tier {
				if o := ObjectOf(seg); !yield(o.Key(p.Cluster, id), o) {
					return
				}
			}
			for _, o := range r.Objects {
				if !yield(o.Key(p.Cluster, id), o) {
					return
				}
			}
		}
	}
}

// Both kinds of objects begin with a frame: 8 bytes magic, 4 version, 4 length, the body, and the BLAKE3 hash of all
// that. Every later version keeps this layout.
const (
	pointMagic, objectMagic = "vtoppont", "vtopsegm"
	version                 = 1
	frameHead, hashSize     = 16, 32
	maxBody                 = 1 << 30
)

func frame(magic string, body []byte) []byte {
	b := binary.BigEndian.AppendUint32([]byte(magic), version)
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
	sum := blake3.Sum256(b)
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
	if found := binary.BigEndian.Uint32(b[8:]); found != version {
		return nil, fmt.Errorf("it %w", feature.NewerFormat(found, version))
	}
	return b[frameHead:end], nil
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

// WritePoint stores a point, and reads it back.
func WritePoint(ctx context.Context, store objstore.Store, p *Point) error {
	body, err := Marshal(p)
	if err != nil {
		return fmt.Errorf("encode point: %w", err)
	}
	if err := putBytes(ctx, store, p.Key().String(), frame(pointMagic, body)); err != nil {
		return err
	}
	_, err = ReadPoint(ctx, store, p.Key())
	return err
}

// ReadPoint reads and verifies a point, without its purged topics.
//
// Errors: objstore.ErrNotFound, vtop.ErrDamaged, feature.ErrNewer, the store's.
func ReadPoint(ctx context.Context, store objstore.Store, key PointKey) (*Point, error) {
	return readPointAt(ctx, store, key.String(), key)
}

func readPointAt(ctx context.Context, store objstore.Store, object string, key PointKey) (*Point, error) {
	r, err := store.Get(ctx, object)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	p, err := decodePoint(r)
	if err == nil && p.Key() != key {
		err = fmt.Errorf("%w: it contains the point %s", vtop.ErrDamaged, p.Key())
	}
	if err != nil {
		return nil, fmt.Errorf("point %s: %w", object, err)
	}
	return p, p.dropPurged(ctx, store)
}

func decodePoint(r io.Reader) (*Point, error) {
	body, err := readFrame(r, pointMagic)
	if err != nil {
		return nil, err
	}
	p, err := Unmarshal[Point](body)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", vtop.ErrDamaged, err)
	}
	for id, rg := range p.Ranges() {
		if err := rg.check(id); err != nil {
			return nil, fmt.Errorf("%w: range %s: %w", vtop.ErrDamaged, id.IDString(), err)
		}
	}
	return p, nil
}

// check returns an error if the state machine would refuse to restore the range.
func (r *Range) check(id vtop.Range) error {
	return fsm.Check(&fsm.RestoreTopic{ID: id.Topic, Ranges: []fsm.RestoredRange{r.Restored()}})
}

// Restored returns the range as a restore creates it, without its Ending. The caller may change the segments.
func (r *Range) Restored() fsm.RestoredRange {
	out := fsm.RestoredRange{LogStart: r.LogStart, Epochs: r.Epochs, Progress: r.Progress, Offsets: r.Offsets,
		TierStart: r.TierStart, Tier: slices.Clone(r.Tier)}
	for _, o := range r.Objects {
		out.Segments = append(out.Segments, o.RestoredSegment)
	}
	return out
}
