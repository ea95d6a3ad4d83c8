package archive

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// A pack has slices of several ranges of one topic, one after the other. Each has the bytes that it would have as an
// object of its own, and only the points say where it begins.

// AppendTo adds a slice to the bytes of a pack. It sets Size and At; the caller sets PackSize once the pack is complete.
func (o *Object) AppendTo(pack []byte, h Header, data []byte) []byte {
	head := h.encode()
	o.At, o.Size = int64(len(pack)), int64(len(head)+len(data))
	return append(append(pack, head...), data...)
}

func (p *Point) hasPacks() bool {
	for _, r := range p.Ranges() {
		if slices.ContainsFunc(r.Objects, Object.IsPacked) {
			return true
		}
	}
	return false
}

// packParts are slices of one pack, in the order of their positions. They have only the fields that verify needs,
// because the points of a large cluster have millions.
type packParts []packPart

type packPart struct {
	at, size int64
	root     [32]byte
}

// with adds a slice, unless the list has it.
func (parts packParts) with(o Object) packParts {
	part := packPart{o.At, o.Size, o.Root}
	i, found := slices.BinarySearchFunc(parts, part, func(a, b packPart) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.size, b.size), slices.Compare(a.root[:], b.root[:]))
	})
	if found {
		return parts
	}
	return slices.Insert(parts, i, part)
}

// verify checks every hash of the slices, in one download.
func (parts packParts) verify(ctx context.Context, store objstore.Store, key string) error {
	next := parts[0].at
	body, err := store.Get(ctx, key, next, objstore.All)
	if err != nil {
		return err
	}
	defer body.Close()
	for _, part := range parts {
		h, err := part.readHeader(body, next)
		if err != nil {
			return fmt.Errorf("object %s, position %d: %w", key, part.at, err)
		}
		if err := (&Reader{h, key, body}).Chunks(func([]byte) {}); err != nil {
			return err
		}
		next = part.at + part.size
	}
	return nil
}

// readHeader continues a download that has reached a position, up to the slice's first batch.
func (part packPart) readHeader(body io.Reader, position int64) (Header, error) {
	if part.at < position {
		return Header{}, fmt.Errorf("%w: the previous slice ends at %d", vtop.ErrDamaged, position)
	}
	if _, err := io.CopyN(io.Discard, body, part.at-position); err != nil {
		return Header{}, truncated(err)
	}
	rest := &io.LimitedReader{R: body, N: part.size}
	h, err := readHeader(rest)
	if m := h.Manifest; err == nil && (m.Root != part.root || m.Size != rest.N) {
		err = fmt.Errorf("%w: it contains offsets %d to %d with root %x", vtop.ErrDamaged, m.Base, m.End-1, m.Root)
	}
	return h, err
}
