package writejournal

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"syscall"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// maxUnreadable is how many unreadable pages of a file count as damage. More suggest that the entire disk is failing.
// It may work again later, so its blocks must not be given up.
const maxUnreadable = 16

// searchBytes is the size of the reads that look for the last block of a file.
const searchBytes = 2 << 20

// readBlocks returns the intact blocks of the files that are in use. skipped is the error of an unreadable page.
func (c *Config) readBlocks(salts [2]salt, sizes [2]int64) (all []Block, skipped, failed error) {
	var blocks [2][]Block
	var unread, errs [2]error
	var reading sync.WaitGroup
	for i, s := range salts {
		if s.inUse() {
			reading.Go(func() { blocks[i], unread[i], errs[i] = readFile(c.FS, c.path(i), s, sizes[i]) })
		}
	}
	reading.Wait()
	for i, err := range errs {
		if err != nil {
			failed = fmt.Errorf("read %s: %w", c.path(i), cmp.Or(unread[i], err))
		}
	}
	return append(blocks[0], blocks[1]...), cmp.Or(unread[0], unread[1]), failed
}

// readFile returns the intact blocks of one file, which must have the expected size.
func readFile(fsys vfs.FS, name string, s salt, want int64) (blocks []Block, skipped, err error) {
	data, size, err := readUsed(fsys, name, s)
	if err != nil {
		data, skipped, err = readPages(fsys, name)
		size = int64(len(data))
	}
	if err == nil {
		blocks, err = parseFile(data, s)
	}
	if err == nil && size != want { // the size was durable before StateFile named the file
		err = fmt.Errorf("%w: %d bytes, want %d", vtop.ErrDamaged, size, want)
	}
	return blocks, skipped, err
}

// readUsed returns a file up to the end of its last block, so that the rest takes no memory, and the file's size.
func readUsed(fsys vfs.FS, name string, s salt) (data []byte, size int64, err error) {
	f, size, err := vfs.OpenSized(fsys, name)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	if size > MaxFileBytes {
		return nil, 0, fmt.Errorf("%w: %d bytes, want at most %d", vtop.ErrDamaged, size, MaxFileBytes)
	}
	end, err := usedBytes(f, size, s, make([]byte, min(size, searchBytes)))
	if err != nil {
		return nil, 0, err
	}
	data = make([]byte, end)
	_, err = io.ReadFull(io.NewSectionReader(f, 0, end), data)
	return data, size, err
}

// usedBytes returns a position in a file behind which there is no valid block with the salt. It searches from the end,
// because valid blocks can follow any amount of damage. The buffer must be larger than a block's header.
func usedBytes(f io.ReaderAt, size int64, s salt, buffer []byte) (int64, error) {
	for to := size; to >= headerSize+blockHeader; {
		from := max(to-int64(len(buffer)), headerSize)
		piece := buffer[:to-from]
		if _, err := io.ReadFull(io.NewSectionReader(f, from, to-from), piece); err != nil {
			return 0, err
		}
		// The pieces overlap, so that each header is complete in one of them.
		if starts := piece[:len(piece)-blockHeader+len(s)]; bytes.Contains(starts, s[:]) { // faster than LastIndex
			at := bytes.LastIndex(starts, s[:])
			return min(from+int64(at)+blockHeader+int64(binary.BigEndian.Uint32(piece[at+12:])), size), nil
		}
		to = from + blockHeader - 1
	}
	return min(size, headerSize), nil
}

// Scavenge returns the intact blocks of both files, by the salts in their headers. It is for a journal that does not
// match its StateFile. The blocks may be old, so they must never overwrite anything.
func (j *Journal) Scavenge() (all []Block) {
	for i := range j.salts {
		data, _, err := readPages(j.cfg.FS, j.cfg.path(i))
		if err != nil || len(data) < headerSize {
			continue
		}
		for _, s := range slices.Compact([]salt{salt(data), salt(data[pageSize:])}) {
			if s.inUse() {
				blocks, _ := parseFile(data, s)
				all = append(all, blocks...)
			}
		}
	}
	return all
}

// readPages reads a file. After EIO it tries each page, and returns zeros for those that fail.
func readPages(fsys vfs.FS, name string) (data []byte, skipped, err error) {
	if data, err = vfs.ReadFile(fsys, name, MaxFileBytes); !errors.Is(err, syscall.EIO) {
		return data, nil, err
	}
	f, size, err := vfs.OpenSized(fsys, name)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	data = make([]byte, min(size, MaxFileBytes))
	for pos, bad := 0, 0; pos < len(data); pos += pageSize {
		page := data[pos:min(pos+pageSize, len(data))]
		if n, err := f.ReadAt(page, int64(pos)); n < len(page) {
			if bad++; bad > maxUnreadable || !errors.Is(err, syscall.EIO) {
				return nil, nil, err
			}
			clear(page)
			skipped = fmt.Errorf("at byte %d: %w", pos, err)
		}
	}
	return data, skipped, nil
}
