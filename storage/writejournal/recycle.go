package writejournal

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/wait"
)

// Due receives a value when writes need a new file. Call Recycle then.
func (j *Journal) Due() wait.Signal { return j.due }

// Recycle retires the active file, calls syncSegments, and releases the file. syncSegments must make the data of all
// earlier commits durable in the segment files. After an error, the next call continues the work.
//
// The other file becomes active, unless there was no Commit since the last call. An idle node therefore does no I/O
// and has nothing to replay.
func (j *Journal) Recycle(syncSegments func() error) error {
	var failed error
	if !j.hasRetired() {
		failed = j.rotate()
	}
	if !j.hasRetired() {
		return failed
	}
	if err := syncSegments(); err != nil {
		return errors.Join(failed, err)
	}
	return errors.Join(failed, j.release())
}

// Clear releases both files. The data of all blocks must be durable in the segment files.
func (j *Journal) Clear() error {
	j.activate(none)
	if err := j.release(); err != nil {
		return err
	}
	j.removeEarlier()
	return nil
}

// removeEarlier removes the released files of an earlier process, which are never used again. Their records may now be
// truncated without a new tag, so Scavenge must not find them. After an error, create tries again.
func (j *Journal) removeEarlier() {
	for i, s := range j.salts {
		if _, err := j.cfg.FS.Stat(j.cfg.path(i)); err == nil && !s.inUse() && j.files[i] == nil {
			_ = j.cfg.FS.Remove(j.cfg.path(i))
			_ = j.cfg.FS.SyncDir(j.Dir())
		}
	}
}

// Vanished reports whether the active file was removed, replaced or emptied, and then stops using it. It would still
// take writes, but no start could replay them.
func (j *Journal) Vanished() bool {
	j.writeMu.Lock()
	defer j.writeMu.Unlock()
	if j.active == none || j.files[j.active] == nil {
		return false
	}
	if intact, err := j.isIntact(j.active); intact || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	j.cfg.Log.Error("a file of the write journal was removed or changed; syncing the segment files instead", "file",
		j.cfg.path(j.active))
	j.closeFile(j.active)
	j.due.Send()
	return true
}

// isIntact reports whether an open file still has its name and its size.
func (j *Journal) isIntact(file int) (bool, error) {
	same, err := j.cfg.FS.SameFile(j.cfg.path(file), j.files[file])
	if !same {
		return false, err
	}
	size, err := j.files[file].Size()
	return size == j.sizes[file], err
}

// InUse reports whether the next start would have to replay a file.
func (j *Journal) InUse() bool { return j.salts != [2]salt{} }

// hasRetired reports whether a file is neither active nor released.
func (j *Journal) hasRetired() bool {
	return j.active != 0 && j.salts[0].inUse() || j.active != 1 && j.salts[1].inUse()
}

// rotate retires the active file, even if it fails to activate the other one.
func (j *Journal) rotate() (err error) {
	j.writeMu.Lock()
	used := j.used
	j.writeMu.Unlock()
	next := (j.active + 1) % 2
	if used {
		err = j.prepare(next)
	}
	if !used || err != nil {
		next = none
	}
	j.activate(next)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.failure = err
	return err
}

// Failure returns the reason why the last Recycle could not provide a file that writes needed, or nil.
func (j *Journal) Failure() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.failure
}

func (j *Journal) activate(file int) {
	j.writeMu.Lock()
	defer j.writeMu.Unlock()
	if j.active != none {
		j.remains[j.active].add(j.pos)
	}
	j.active, j.pos, j.used = file, headerSize, false
	select {
	case <-j.due:
	default:
	}
}

// prepare gives a released file a new salt. The salt and the size are durable in the file before StateFile names
// them, and in StateFile before any block has the salt.
func (j *Journal) prepare(file int) error {
	var s salt
	_, _ = rand.Read(s[:]) // it never fails
	s[0] |= 1              // a salt of zeros means that the file is released
	header := make([]byte, headerSize)
	copy(header, s[:])
	copy(header[pageSize:], s[:])
	err := j.create(file)
	if err == nil {
		_, err = j.files[file].WriteAt(header, 0)
	}
	if err == nil {
		err = j.files[file].SyncData()
	}
	if err != nil {
		j.discard(file)
		return err
	}
	j.mu.Lock()
	j.salts[file] = s
	j.mu.Unlock()
	return j.writeState(j.salts)
}

// discard abandons a released file after an error, and frees its space if possible.
func (j *Journal) discard(file int) {
	j.closeFile(file)
	_ = j.cfg.FS.Remove(j.cfg.path(file))
}

// create creates a journal file, unless it is still open from its previous use. It fills the file with zeros, because a
// sync is faster if the file system has no blocks to allocate.
func (j *Journal) create(file int) error {
	fsys, name := j.cfg.FS, j.cfg.path(file)
	if j.files[file] != nil {
		if intact, _ := j.isIntact(file); intact {
			return nil
		}
		j.closeFile(file)
	}
	if err := vfs.RemoveIfExists(fsys, name); err != nil {
		return err
	}
	if err := j.cfg.CheckSpace(j.cfg.FileBytes); err != nil && j.cfg.Dir == "" {
		return err
	}
	f, err := fsys.CreateNew(name)
	if err != nil {
		return err
	}
	j.files[file], j.remains[file] = f, remains{}
	j.setSize(file, j.cfg.FileBytes)
	if err := j.fill(f, 0, j.cfg.FileBytes); err != nil {
		return err
	}
	return fsys.SyncDir(j.Dir())
}

// fill writes zeros between two positions of a file.
func (j *Journal) fill(f vfs.File, from, to int64) error {
	// Larger writes would make Linux cache the file in larger units, and each sync has to process an entire unit.
	page := make([]byte, pageSize)
	pos, end := from, from
	write := func(bytes int64) error {
		for end += bytes; pos < end; pos += pageSize {
			if _, err := f.WriteAt(page[:min(pageSize, to-pos)], pos); err != nil {
				return err
			}
		}
		return nil
	}
	if j.cfg.WriteLarge == nil {
		return write(to - from)
	}
	return j.cfg.WriteLarge(to-from, write, f.SyncData)
}

// release durably ends the use of all files except the active one.
func (j *Journal) release() error {
	var keep [2]salt
	if j.active != none {
		keep[j.active] = j.salts[j.active]
	}
	if err := j.writeState(keep); err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := range j.salts {
		if i != j.active {
			j.salts[i] = salt{}
		}
	}
	return nil
}

// writeState records two different sizes only if both files are in use.
func (j *Journal) writeState(salts [2]salt) error {
	st := state{salts, [2]int64{j.cfg.FileBytes, j.cfg.FileBytes}, j.cfg.Dir}
	for i, s := range salts {
		if s.inUse() {
			if st.sizes[i] = j.sizes[i]; !salts[1-i].inUse() {
				st.sizes[1-i] = j.sizes[i]
			}
		}
	}
	return vfs.WriteFileAtomic(j.cfg.FS, filepath.Join(j.cfg.DataDir, StateFile), st.encode())
}
