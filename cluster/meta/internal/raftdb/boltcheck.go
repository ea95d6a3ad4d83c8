package raftdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
)

// bbolt has checksums only in its two meta pages. It trusts all other pages. If one is damaged, bbolt may return
// less than was stored, or crash the process on its own goroutine. boltFile reads the tree of pages and checks
// everything that follows from other data: the number of a page, its length, and where each key starts. The
// values have checksums of this package: entrySum and VoteRecord.
//
//	page     number u64, kind u16, elements u16, further pages u32; elements of 16 bytes; then keys and values without
//	         gaps
//	branch   offset from the element u32, key length u32, page u64
//	leaf     flags u32, offset from the element u32, key length u32, value length u32
//	meta     magic u32, version u32, page size u32, flags u32, root bucket (page u64, sequence u64), free list u64, pages
//	         u64, transaction u64, FNV-1a of the 56 bytes before
type boltFile struct {
	file     io.ReaderAt
	pageSize int // from the first meta page: that of the machine that has created the file
	pages    uint64
	seen     map[uint64]bool

	transaction uint64 // of the newer meta page
	onlyLast    bool   // read only the last page on each level
}

func newBoltFile(file io.ReaderAt) *boltFile {
	return &boltFile{file: file, seen: map[uint64]bool{}}
}

const (
	boltElement  = 16
	boltBranch   = 1
	boltLeaf     = 2
	boltMetaSize = 56
	boltIsBucket = 1
)

// order is the byte order of bbolt, which is that of the machine.
var order = binary.NativeEndian

// checkPages checks all pages in use.
func checkPages(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return newBoltFile(f).check()
}

func (b *boltFile) check() error {
	root, err := b.metas()
	if err != nil {
		return err
	}
	return b.bucket(root)
}

// metas checks the two meta pages and returns the root bucket of the newer one. Each transaction writes one of
// them, in a single sector. So both must be valid and one transaction apart. bbolt would accept a single valid
// one, and could lose the last transaction.
func (b *boltFile) metas() (root uint64, err error) {
	var transactions [2]uint64
	for i := range transactions {
		page := make([]byte, boltElement+boltMetaSize+8)
		if _, err := b.file.ReadAt(page, int64(i*b.pageSize)); err != nil {
			return 0, err
		}
		meta := page[boltElement:]
		sum := fnv.New64a()
		_, _ = sum.Write(meta[:boltMetaSize])
		if stored := order.Uint64(meta[boltMetaSize:]); stored != sum.Sum64() {
			return 0, fmt.Errorf("meta page %d: %w: stored %x, computed %x", i, errChecksum, stored, sum.Sum64())
		}
		if i == 0 {
			b.pageSize = int(order.Uint32(meta[8:]))
		}
		transactions[i] = order.Uint64(meta[48:])
		if i == 0 || transactions[1] > transactions[0] {
			root, b.pages, b.transaction = order.Uint64(meta[16:]), order.Uint64(meta[40:]), transactions[i]
		}
	}
	if newer, older := max(transactions[0], transactions[1]), min(transactions[0], transactions[1]); newer != older+1 {
		return 0, fmt.Errorf("the meta pages have transactions %d and %d, but they must be consecutive", older, newer)
	}
	return root, nil
}

// bucket checks the tree under a page, and those of its nested buckets.
func (b *boltFile) bucket(root uint64) error {
	return b.tree(root, nil, nil, func(value []byte) error {
		if len(value) < boltElement {
			return fmt.Errorf("bucket of %d bytes, want at least %d", len(value), boltElement)
		}
		none := func([]byte) error { return errors.New("unexpected nested bucket") }
		if child := order.Uint64(value); child != 0 {
			return b.tree(child, nil, nil, none)
		}
		_, err := b.elements(value[boltElement:], 0, nil, nil, none) // a small bucket is stored in the value itself
		return err
	})
}

// tree checks a page and those under it. The keys must be at least low and less than high; nil means no limit.
func (b *boltFile) tree(number uint64, low, high []byte, bucket func([]byte) error) error {
	page, err := b.page(number)
	if err != nil {
		return err
	}
	children, err := b.elements(page, number, low, high, bucket)
	if err != nil {
		return fmt.Errorf("page %d: %w", number, err)
	}
	if b.onlyLast && len(children) > 0 {
		children = children[len(children)-1:]
	}
	for i, c := range children {
		end := high
		if i+1 < len(children) {
			end = children[i+1].key
		}
		if err := b.tree(c.page, c.key, end, bucket); err != nil {
			return err
		}
	}
	return nil
}

// page returns the contents of a page, including its further pages.
func (b *boltFile) page(number uint64) ([]byte, error) {
	header := make([]byte, boltElement)
	if number < 2 || number >= b.pages {
		return nil, fmt.Errorf("reference to page %d of %d", number, b.pages)
	}
	if _, err := b.file.ReadAt(header, int64(number)*int64(b.pageSize)); err != nil {
		return nil, fmt.Errorf("page %d: %w", number, err)
	}
	more := uint64(order.Uint32(header[12:]))
	if number+more >= b.pages {
		return nil, fmt.Errorf("page %d has %d further pages, but the file has only %d pages", number, more, b.pages)
	}
	for i := number; i <= number+more; i++ {
		if b.seen[i] {
			return nil, fmt.Errorf("page %d is used twice", i)
		}
		b.seen[i] = true
	}
	page := make([]byte, int(more+1)*b.pageSize)
	if _, err := b.file.ReadAt(page, int64(number)*int64(b.pageSize)); err != nil {
		return nil, fmt.Errorf("page %d: %w", number, err)
	}
	return page, nil
}

type boltChild struct {
	key  []byte
	page uint64
}

// elements checks a page. If the page is a branch, it returns the pages under it. bucket is called for each
// nested bucket.
func (b *boltFile) elements(page []byte, number uint64, low, high []byte,
	bucket func([]byte) error) (children []boltChild, err error) {
	kind, count := order.Uint16(page[8:]), int(order.Uint16(page[10:]))
	if order.Uint64(page) != number || kind != boltBranch && kind != boltLeaf || kind == boltBranch && count == 0 {
		return nil, fmt.Errorf("invalid header: page %d of kind %d with %d elements", order.Uint64(page), kind, count)
	}
	at := boltElement * (1 + count)
	for i := range count {
		start := boltElement * (1 + i)
		e := page[start:][:boltElement]
		offset, keyLen, valueLen, flags := order.Uint32(e), order.Uint32(e[4:]), uint32(0), uint32(0)
		if kind == boltLeaf {
			flags, offset, keyLen, valueLen = order.Uint32(e), order.Uint32(e[4:]), order.Uint32(e[8:]), order.Uint32(e[12:])
		}
		end := at + int(keyLen) + int(valueLen)
		if start+int(offset) != at || end > len(page) || keyLen == 0 || flags > boltIsBucket {
			return nil, fmt.Errorf("element %d of %d: offset %d, key of %d bytes, value of %d, flags %d", i, count, offset,
				keyLen, valueLen, flags)
		}
		key := page[at:][:keyLen]
		if first := i == 0; low != nil && (first && bytes.Compare(key, low) < 0 || !first && bytes.Compare(key, low) <= 0) ||
			high != nil && bytes.Compare(key, high) >= 0 {
			return nil, fmt.Errorf("element %d of %d: key %x is out of order", i, count, key)
		}
		low = key
		if kind == boltBranch {
			children = append(children, boltChild{key: key, page: order.Uint64(e[8:])})
		} else if flags == boltIsBucket {
			if err := bucket(page[at+int(keyLen) : end]); err != nil {
				return nil, fmt.Errorf("bucket %q: %w", key, err)
			}
		}
		at = end
	}
	if want := max(1, (at+b.pageSize-1)/b.pageSize); number != 0 && want*b.pageSize != len(page) {
		return nil, fmt.Errorf("%d bytes used in a page of %d bytes", at, len(page))
	}
	return children, nil
}
