// Package migrate rewrites the files of a data directory from format 1 (release 0.1) to format 2. It touches no
// segment, and leaves the commands and states of the metadata to package format1.
//
// A migration has three steps:
//
//  1. Prepare: write the new version of each file next to it. Only this step needs disk space. After a crash or an
//     error, the directory is still one of format 1, and the next migration starts from scratch.
//  2. Commit: replace the directory store/trash by a file. Builds that don't know this package can't create that
//     directory now, so they exit before they read or change anything else.
//  3. Finish: rename each new version into place, then delete the file store/trash. This step can be repeated.
package migrate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

const (
	// preparedSuffix ends the name of a file's new version. Every build ignores or deletes a temporary file.
	preparedSuffix = ".format2" + vfs.TempSuffix
	commitText     = "vtopd is migrating this data directory to format 2. Start the new vtopd to finish that.\n"
	// defaultWorkers is the number of files that are written at the same time, so that their syncs overlap.
	defaultWorkers = 16
)

// Dir is a data directory.
type Dir struct {
	FS   vfs.FS
	Path string
	// Scratch is a directory of the operating system for working copies of raft.db, because bbolt can't use FS. It is
	// created when it is needed, and deleted with all its contents afterwards.
	Scratch string

	workers int
}

func (d Dir) path(elem ...string) string { return filepath.Join(append([]string{d.Path}, elem...)...) }

// Migrate migrates a directory of format 1, or finishes a migration. It does nothing to any other directory. Before it
// changes anything, it calls allow with the node's cluster and the known addresses of its peers.
func (d Dir) Migrate(log hclog.Logger, allow func(Peers) error) (err error) {
	if old, err := d.IsFormat1(); err != nil || !old {
		return err
	}
	lock, err := d.FS.Lock(d.path(storeDir, layout.LockFile))
	if err != nil {
		return fmt.Errorf("lock data directory %s to migrate it: %w: stop the vtopd that uses it", d.Path, err)
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	// Another process may have migrated the directory before this one got the lock.
	if old, err := d.IsFormat1(); err != nil || !old {
		return err
	}
	began := time.Now()
	files, err := d.files()
	if err != nil {
		return err
	}
	if !d.committed() {
		log.Info("migrating the data directory from format 1 to format 2", "dir", d.Path)
		if err := d.prepare(files, allow); err != nil {
			return fmt.Errorf("data directory %s was not migrated, and release 0.1 can still open it: %w", d.Path, err)
		}
		err = d.commit()
	}
	if err == nil {
		err = d.finish(files)
	}
	if err != nil {
		return fmt.Errorf("migrate data directory %s: %w: remove the cause and start this vtopd again", d.Path, err)
	}
	log.Info("migrated the data directory to format 2: never start release 0.1 on it again", "dir", d.Path,
		"took", time.Since(began).Round(time.Millisecond))
	return nil
}

// committed reports whether a migration was committed and is not finished.
func (d Dir) committed() bool {
	trash := d.path(storeDir, layout.TrashDir)
	if info, err := d.FS.Stat(trash); err != nil || info.IsDir {
		return false
	}
	text, _ := vfs.ReadFile(d.FS, trash, 1<<10) // the store has such a file too, from feature level 2 on
	return string(text) != layout.TrashText
}

// prepare writes the new versions of the files. It deletes those of an earlier attempt, because the old release may
// have run since.
func (d Dir) prepare(files []string, allow func(Peers) error) error {
	metadata, err := d.readRaft()
	if err == nil {
		_, err = metadata.replay(0) // the node must be able to start afterwards
	}
	if err != nil {
		return err
	}
	if err := allow(d.peers(metadata)); err != nil {
		return err
	}
	err = d.each(files, func(name string) error {
		data, err := d.convert(name, metadata)
		if err != nil {
			return fmt.Errorf("convert %s: %w", name, err)
		}
		if data != nil {
			return vfs.WriteFileAtomic(d.FS, name+preparedSuffix, data)
		}
		if err := d.FS.Remove(name + preparedSuffix); !errors.Is(err, fs.ErrNotExist) {
			return errors.Join(err, d.FS.SyncDir(filepath.Dir(name)))
		}
		return d.syncParent(name)
	})
	if err != nil {
		for _, name := range files {
			_ = d.FS.Remove(name + preparedSuffix) // only to free the space: nothing reads these files
		}
	}
	return err
}

// commit empties the trash, as every start does, and puts a file in its place.
func (d Dir) commit() error {
	trash := d.path(storeDir, layout.TrashDir)
	if err := d.FS.RemoveAll(trash); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(d.FS, trash, []byte(commitText))
}

// finish syncs even what it finds done, because the previous process may have been killed before its own sync.
func (d Dir) finish(files []string) error {
	if err := d.FS.SyncDir(d.path(storeDir)); err != nil {
		return err
	}
	err := d.each(files, func(name string) error {
		if err := d.FS.Rename(name+preparedSuffix, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return d.syncParent(name)
	})
	if err != nil {
		return err
	}
	if err := d.FS.Remove(d.path(storeDir, layout.TrashDir)); err != nil {
		return err
	}
	return d.FS.SyncDir(d.path(storeDir))
}

// syncParent syncs the directory of a file, if that directory exists.
func (d Dir) syncParent(name string) error {
	if err := d.FS.SyncDir(filepath.Dir(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// each calls do for all files, several at a time, and returns the first error.
func (d Dir) each(files []string, do func(name string) error) error {
	var group errgroup.Group
	group.SetLimit(cmp.Or(d.workers, defaultWorkers))
	for _, name := range files {
		group.Go(func() error { return do(name) })
	}
	return group.Wait()
}

// Peers is what a directory of format 1 knows about the other nodes.
type Peers struct {
	// Cluster is zero if the node has not joined one.
	Cluster vtop.ClusterID
	// Addresses has peer addresses, with repeats. It may include the node's own.
	Addresses []string
}

// peers skips the files that it can't read: the node reports those when it starts.
func (d Dir) peers(metadata *raftState) (p Peers) {
	var known struct {
		Cluster string `json:"cluster_id"`
		Peers   []struct {
			Addresses struct{ Peer string }
		}
	}
	for _, name := range []string{clusterFile, peersFile} {
		data, _ := d.read(d.path(metaDir, name), codec.MaxFile)
		_ = json.Unmarshal(data, &known)
	}
	p.Cluster, _ = vtop.ParseUUID(known.Cluster)
	for _, peer := range known.Peers {
		p.Addresses = append(p.Addresses, peer.Addresses.Peer)
	}
	for _, server := range metadata.servers().Servers {
		p.Addresses = append(p.Addresses, hostPort(server.Address))
	}
	return p
}
