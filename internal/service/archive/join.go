package archive

import (
	"bytes"
	"context"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/producers"
)

// MaxJoined is the most bytes that Join takes, because it builds the segment in memory (I13).
const MaxJoined = 4 << 20

// joinReads is the number of slices that Join downloads at a time.
const joinReads = 4

// joinedPart is one slice in Join. data is its part of the segment.
type joinedPart struct {
	Object
	data   []byte
	aborts []producers.Abort
}

// Join downloads and verifies consecutive slices of a range (I9), and returns the segment that they form. A log would
// have sealed the same one, so its root depends only on the slices.
//
// Errors: those of OpenObject.
func Join(ctx context.Context, store objstore.Store, cluster vtop.ClusterID, r vtop.Range,
	slices []Object) (*manifest.Manifest, []byte, error) {
	var size int64
	for _, o := range slices {
		if o.Bytes <= 0 || o.Bytes > MaxJoined-size {
			return nil, nil, fmt.Errorf("cannot join a slice of %d bytes after %d: the limit is %d", o.Bytes, size,
				MaxJoined)
		}
		size += o.Bytes
	}
	data, parts := make([]byte, size), make([]*joinedPart, len(slices))
	for i, rest := 0, data; i < len(slices); i, rest = i+1, rest[slices[i].Bytes:] {
		parts[i] = &joinedPart{Object: slices[i], data: rest[:0:slices[i].Bytes]}
	}
	var last *producers.Table
	if err := parallel.Each(ctx, parts, joinReads, func(ctx context.Context, p *joinedPart) error {
		state, err := p.read(ctx, store, p.Key(cluster, r))
		if p == parts[len(parts)-1] {
			last = state
		}
		return err
	}); err != nil {
		return nil, nil, err
	}
	var aborts []producers.Abort // a manifest lists only those of its own segment
	for _, p := range parts {
		aborts = append(aborts, p.aborts...)
	}
	m, err := manifest.ComputeIndexed(bytes.NewReader(data), size, slices[0].Base, last.EncodeWith(aborts))
	return m, data, err
}

// read fills data and aborts, and returns the producer state at the slice's end.
func (p *joinedPart) read(ctx context.Context, store objstore.Store, key string) (state *producers.Table, _ error) {
	object, err := OpenObject(ctx, store, key, p.Object)
	if err != nil {
		return nil, err
	}
	defer object.Close()
	if err := object.Chunks(func(chunk []byte) { p.data = append(p.data, chunk...) }); err != nil {
		return nil, err
	}
	state, p.aborts, err = producers.DecodeWith(producers.Limits{}, object.Manifest.Producers) // no batch is applied
	if err != nil {
		return nil, fmt.Errorf("object %s: %w", key, err)
	}
	return state, nil
}
