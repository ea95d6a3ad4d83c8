package archive

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/storage/manifest"
)

// Header is what an object has in front of its segment's bytes.
type Header struct {
	Manifest *manifest.Manifest
	// Before is the producer state at the segment's base. It is empty for a compacted segment.
	Before []byte
}

// encode returns the bytes in front of the segment.
func (h Header) encode() []byte {
	encoded := h.Manifest.Encode()
	body := append(binary.BigEndian.AppendUint32(nil, uint32(len(encoded))), encoded...)
	return appendFrame(nil, objectMagic, firstVersion, append(body, h.Before...))
}

// Write stores a segment under the object's key. It sets Size first.
func (o *Object) Write(ctx context.Context, store objstore.Store, cluster vtop.ClusterID, r vtop.Range, h Header,
	data io.ReaderAt) error {
	head := h.encode()
	o.Size = int64(len(head)) + h.Manifest.Size
	return store.Put(ctx, o.Key(cluster, r), o.Size, func() io.Reader {
		return io.MultiReader(bytes.NewReader(head), io.NewSectionReader(data, 0, h.Manifest.Size))
	})
}

// Reader reads one object from its start. Its errors name the object.
type Reader struct {
	Header
	key  string
	body io.ReadCloser
}

// OpenObject reads the header of an object, and verifies it against the reference. The caller must close the reader.
//
// Errors: objstore.ErrNotFound, vtop.ErrDamaged, feature.ErrNewer, the store's.
func OpenObject(ctx context.Context, store objstore.Store, key string, o Object) (*Reader, error) {
	return openObject(ctx, store, key, o, objstore.All)
}

func openObject(ctx context.Context, store objstore.Store, key string, o Object, limit int64) (*Reader, error) {
	if o.IsPacked() {
		limit = min(limit, o.Size)
	}
	body, err := store.Get(ctx, key, o.At, limit)
	if err != nil {
		return nil, err
	}
	return NewReader(body, key, o)
}

// NewReader is OpenObject for a download that has begun. It closes body after an error.
func NewReader(body io.ReadCloser, key string, o Object) (*Reader, error) {
	h, err := readHeader(body)
	if m := h.Manifest; err == nil && (m.Root != o.Root || m.Base != o.Base || m.End != o.End || m.Size != o.Bytes) {
		err = fmt.Errorf("%w: it contains offsets %d to %d with root %x", vtop.ErrDamaged, m.Base, m.End-1, m.Root)
	}
	if err != nil {
		_ = body.Close()
		return nil, fmt.Errorf("object %s: %w", key, err)
	}
	return &Reader{h, key, body}, nil
}

// ReadHeader is OpenObject for a caller that does not need the segment's bytes.
func ReadHeader(ctx context.Context, store objstore.Store, key string, o Object) (Header, error) {
	r, err := openObject(ctx, store, key, o, max(o.Size-o.Bytes, 1))
	if err != nil {
		return Header{}, err
	}
	r.Close()
	return r.Header, nil
}

func readHeader(r io.Reader) (Header, error) {
	body, err := readFrame(r, objectMagic)
	if err != nil {
		return Header{}, err
	}
	if len(body) < 4 || int64(binary.BigEndian.Uint32(body)) > int64(len(body)-4) {
		return Header{}, fmt.Errorf("%w: the manifest is longer than the header", vtop.ErrDamaged)
	}
	end := 4 + int(binary.BigEndian.Uint32(body))
	m, err := manifest.Decode(body[4:end])
	return Header{m, body[end:]}, err
}

// Chunks verifies each chunk of the segment, and passes it to take, which must not retain it.
func (r *Reader) Chunks(take func(chunk []byte)) error {
	return r.UnverifiedChunks(func(i int, chunk []byte) error {
		err := r.Manifest.VerifyChunk(i, chunk)
		if err == nil {
			take(chunk)
		}
		return err
	})
}

// UnverifiedChunks is Chunks for a caller that verifies each chunk itself. It stops at the first error of take.
func (r *Reader) UnverifiedChunks(take func(i int, chunk []byte) error) error {
	buf := make([]byte, min(r.Manifest.Size, manifest.ChunkSize))
	for i := range r.Manifest.Chunks {
		_, length := r.Manifest.ChunkRange(i)
		err := ReadPart(r.body, buf[:length])
		if err == nil {
			err = take(i, buf[:length])
		}
		if err != nil {
			return fmt.Errorf("object %s: %w", r.key, err)
		}
	}
	return nil
}

// ReadPart fills buf with the next bytes of an object. If the object ends first, the error is vtop.ErrDamaged.
func ReadPart(r io.Reader, buf []byte) error {
	_, err := io.ReadFull(r, buf)
	return truncated(err)
}

// Index verifies every chunk and every batch of the segment. It returns the index of the manifest, also for a segment
// that was sealed without one. It calls pace before each read.
func (r *Reader) Index(pace func(bytes int) error) ([]manifest.IndexEntry, error) {
	m := r.Manifest
	computed, err := manifest.ComputeIndexed(sequential{r.body, pace}, m.Size, m.Base, nil)
	if err == nil && !slices.Equal(computed.Chunks, m.Chunks) {
		err = fmt.Errorf("%w: a chunk does not match its hash", vtop.ErrDamaged)
	}
	if err != nil {
		return nil, fmt.Errorf("object %s: %w", r.key, err)
	}
	return computed.Index, nil
}

// sequential is an io.ReaderAt for a caller that reads every byte once, in order.
type sequential struct {
	body io.Reader
	pace func(bytes int) error
}

func (s sequential) ReadAt(p []byte, _ int64) (int, error) {
	err := s.pace(len(p))
	if err == nil {
		err = ReadPart(s.body, p)
	}
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

// Close ends the download.
func (r *Reader) Close() { _ = r.body.Close() }
