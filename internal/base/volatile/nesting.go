package volatile

import (
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Nesting says where one directory is in relation to another.
type Nesting int

// A directory is Inside itself.
const (
	Apart Nesting = iota
	Inside
	Around
)

// Compare says where store is in relation to dir, by their names, through symbolic links and through bind mounts.
// Neither needs to exist. A store that does not answer in time is compared only by its name.
func Compare(store, dir string) Nesting {
	if n := nesting(absolute(store), absolute(dir)); n != Apart {
		return n
	}
	found := make(chan Nesting, 1)
	go func() { found <- readMounts().compare(store, dir) }()
	select {
	case n := <-found:
		return n
	case <-time.After(storeWait):
		return Apart
	}
}

func (t mounts) compare(store, dir string) Nesting {
	a, b := resolve(store), resolve(dir)
	if n := nesting(a, b); n != Apart {
		return n
	}
	return nesting(t.onDevice(a), t.onDevice(b))
}

// onDevice returns a name that is the same for all mounts of a path without symbolic links.
func (t mounts) onDevice(path string) string {
	m := t.holding(path)
	return filepath.Join("/", m.device, m.root, strings.TrimPrefix(path, m.point))
}

func nesting(a, b string) Nesting {
	below := func(path, dir string) bool { return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/") }
	switch {
	case below(a, b):
		return Inside
	case below(b, a):
		return Around
	}
	return Apart
}

// maxLinks is Linux's limit on the symbolic links in a path.
const maxLinks = 40

// split returns the part of path that exists, without symbolic links, and the names that would be created below it.
func split(path string) (exists, missing string) {
	path = absolute(path)
	for links := 0; path != "/"; {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			return real, missing
		}
		target, err := os.Readlink(path)
		switch {
		case err != nil || links == maxLinks:
			path, missing = filepath.Dir(path), filepath.Join(filepath.Base(path), missing)
		case filepath.IsAbs(target):
			path, links = filepath.Clean(target), links+1
		default:
			parent, _ := filepath.EvalSymlinks(filepath.Dir(path)) // it has the link, so it exists
			path, links = filepath.Join(parent, target), links+1
		}
	}
	return path, missing
}

// resolve returns path without symbolic links, also if it does not exist yet.
func resolve(path string) string { return filepath.Join(split(path)) }

// existing returns path without symbolic links, or else the nearest directory in which it would be created.
func existing(path string) string {
	exists, _ := split(path)
	return exists
}
