package storage

import (
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vtop-log/vtop/storage/vfs"
)

// An arena has arenaPages pages, each with room for pageRounds of the smallest direct write. By default, that is 64 MiB
// in pages of 2 MiB, the size of a huge page.
const (
	arenaPages = 32
	pageRounds = 16
)

// arena is the aligned memory from which a store writes large rounds. Its pages are filled in turn, and keep their
// bytes until their next turn, so that it is also a cache of the newest records. It is mapped on first use.
//
// mu is taken under a log's mu. It guards all fields but pageBytes, and those of the pages.
type arena struct {
	pageBytes int

	mu     sync.Mutex
	memory []byte
	pages  [arenaPages]arenaPage
	// current is the page that is being filled, and used is the number of its bytes that are given out.
	current, used int
	closed        bool
}

// arenaPage is reused only while it has no pins. turn counts its uses.
type arenaPage struct {
	pins int
	turn uint64
}

// place names one use of a page. The zero value names none.
type place struct {
	page *arenaPage
	turn uint64
}

func blocksUp[N int | int64](n N) N {
	return (n + vfs.DirectBlock - 1) / vfs.DirectBlock * vfs.DirectBlock
}

// take returns size bytes, which must be complete blocks, and pins their page. It returns nil if no page has room.
func (a *arena) take(size int) ([]byte, place) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed || size > a.pageBytes || a.memory == nil && !a.mapLocked() {
		return nil, place{}
	}
	if a.used+size > a.pageBytes && !a.turnLocked() {
		return nil, place{}
	}
	page, at := &a.pages[a.current], a.current*a.pageBytes+a.used
	a.used += size
	page.pins++
	return a.memory[at : at+size : at+size], place{page, page.turn}
}

func (a *arena) mapLocked() bool {
	memory, err := unix.Mmap(-1, 0, arenaPages*a.pageBytes, unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return false
	}
	preferHugePages(memory)
	a.memory = memory
	return true
}

// turnLocked continues with the next page that has no pins.
func (a *arena) turnLocked() bool {
	for step := 1; step <= arenaPages; step++ {
		if i := (a.current + step) % arenaPages; a.pages[i].pins == 0 {
			a.current, a.used = i, 0
			a.pages[i].turn++
			return true
		}
	}
	return false
}

// pin keeps a page from being reused. It returns false if that has happened already.
func (a *arena) pin(p place) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.memory == nil || p.page.turn != p.turn {
		return false
	}
	p.page.pins++
	return true
}

func (a *arena) unpin(p place) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p.page.pins--
	a.unmapIfUnusedLocked()
}

// close frees the memory as soon as no page has a pin.
func (a *arena) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	a.unmapIfUnusedLocked()
}

func (a *arena) unmapIfUnusedLocked() {
	if !a.closed || a.memory == nil {
		return
	}
	for i := range a.pages {
		if a.pages[i].pins > 0 {
			return
		}
	}
	_ = unix.Munmap(a.memory) // it fails only for memory that is not mapped
	a.memory = nil
}
