package writejournal

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/storage/vfs"
)

// maxUnreadable is how many unreadable pages of a file count as damage. More suggest that the entire disk is failing.
// It may work again later, so its blocks must not be given up.
const maxUnreadable = 16

// readBlocks returns the intact blocks of the files that are in use. skipped is the error of an unreadable page.
func (c *Config) readBlocks(salts [2]salt, size int64) (all []Block, skipped, failed error) {
	for i, s := range salts {
		if !s.inUse() {
			continue
		}
		var blocks []Block
		data, unread, err := readPages(c.FS, c.path(i))
		if err == nil {
			blocks, err = parseFile(data, s)
		}
		if err == nil && int64(len(data)) != size { // the size was durable before StateFile named the file
			err = fmt.Errorf("%w: %d bytes, want %d", vtop.ErrDamaged, len(data), size)
		}
		if err != nil {
			failed = fmt.Errorf("read %s: %w", c.path(i), cmp.Or(unread, err))
		}
		all, skipped = append(all, blocks...), cmp.Or(skipped, unread)
	}
	return all, skipped, failed
}

// Scavenge returns the intact blocks of both files, by the salts in their headers. It is for a journal that does not
// match its StateFile. The blocks may be old, so they must never overwrite anything.
func (j *Journal) Scavenge(inside.Key) (all []Block) {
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
