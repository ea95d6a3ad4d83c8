package storage

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Identity is who the data directory is.
type Identity struct {
	// Storage was made once, with the directory.
	Storage vtop.StorageID
	// Cluster is zero until SetCluster.
	Cluster vtop.ClusterID
	// Incarnation was counted up, durably, when the store was opened (I5). On disk it is 0 until the journal was made.
	Incarnation vtop.Incarnation
}

func (id Identity) encode() []byte {
	b := append([]byte(nil), id.Storage[:]...)
	b = append(b, id.Cluster[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(id.Incarnation))
	return codec.Encode(magicIdentity, b)
}

func decodeIdentity(data []byte) (Identity, error) {
	payload, err := codec.Decode(magicIdentity, data)
	if err != nil {
		return Identity{}, err
	}
	r := codec.Reader{Rest: payload}
	id := Identity{Storage: r.UUID(), Cluster: r.UUID(), Incarnation: vtop.Incarnation(r.U64())}
	if err := r.Done(); err != nil {
		return Identity{}, err
	}
	if id.Storage.IsZero() {
		return Identity{}, fmt.Errorf("%w: the storage id is zero", vtop.ErrDamaged)
	}
	return id, nil
}

// ErrBadDirectory says that a file without which the data directory must not be used is damaged or missing. Nothing was
// changed. A restart does not help.
var ErrBadDirectory = errors.New("the data directory cannot be used")

// readIdentity returns the identity of the directory. It is zero for a new directory: one that has no identity and
// nothing else either. One that was used and has no good identity is refused: taken for a new one, it would forget what
// it has promised.
func readIdentity(fsys vfs.FS, dir string) (Identity, error) {
	name := filepath.Join(dir, layout.IdentityFile)
	data, err := vfs.ReadFile(fsys, name, codec.MaxFile)
	var id Identity
	switch {
	case err == nil:
		if id, err = decodeIdentity(data); err == nil {
			return id, nil
		}
	case !errors.Is(err, fs.ErrNotExist):
		return Identity{}, fmt.Errorf("read identity: %w: %w", vtop.ErrStorage, err)
	default:
		var used string
		if used, err = usedBy(fsys, dir); err != nil || used == "" {
			return Identity{}, err
		}
		err = fmt.Errorf("%w: the file is missing, and the directory is in use: it has %s", vtop.ErrDamaged, used)
	}
	return Identity{}, fmt.Errorf("%w: %s: %w; nothing was changed. Restore this file from a backup. Or, if other "+
		"nodes have copies of all ranges, "+
		"move the whole data directory of this node away and start it again: it joins as a new disk, and its replicas "+
		"are rebuilt", ErrBadDirectory, name, err)
}

// usedBy names something that only a directory with an identity has; "" if there is nothing.
func usedBy(fsys vfs.FS, dir string) (string, error) {
	if _, err := fsys.Stat(filepath.Join(dir, journal.FileName)); err == nil {
		return "a " + journal.FileName, nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	for _, sub := range []string{layout.RangesDir, layout.StagingDir, layout.AsideDir, layout.TrashDir} {
		names, err := fsys.ReadDir(filepath.Join(dir, sub))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("%w: %w", vtop.ErrStorage, err)
		}
		if len(names) > 0 {
			return filepath.Join(sub, names[0]), nil
		}
	}
	return "", nil
}

func newStorageID() (vtop.StorageID, error) {
	var id vtop.StorageID
	if _, err := rand.Read(id[:]); err != nil {
		return id, fmt.Errorf("make a storage id: %w", err)
	}
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80
	return id, nil
}

// Identity returns who this data directory is. Durable.
func (s *Store) Identity() Identity {
	s.identityMu.Lock()
	defer s.identityMu.Unlock()
	return s.identity
}

// SetCluster writes the cluster id, once: another one than before is refused. Durable when it returns nil.
func (s *Store) SetCluster(id vtop.ClusterID) error {
	return s.updateIdentity(func(now *Identity) error {
		if id.IsZero() || !now.Cluster.IsZero() && now.Cluster != id {
			return fmt.Errorf("data directory %s belongs to cluster %s, not to %s: use an empty directory", s.dir, now.Cluster,
				id)
		}
		now.Cluster = id
		return nil
	})
}

// SetIncarnation raises the incarnation, when the metadata knows a higher one than the disk: the disk is an old
// copy. Durable when it returns nil; refuses to go down.
func (s *Store) SetIncarnation(n vtop.Incarnation) error {
	return s.updateIdentity(func(now *Identity) error {
		if n < now.Incarnation {
			return fmt.Errorf("incarnation %d asked, the data directory is at %d", n, now.Incarnation)
		}
		now.Incarnation = n
		return nil
	})
}

// updateIdentity writes a changed identity before anyone sees it.
func (s *Store) updateIdentity(change func(*Identity) error) error {
	s.identityMu.Lock()
	defer s.identityMu.Unlock()
	next := s.identity
	if err := change(&next); err != nil || next == s.identity {
		return err
	}
	return s.writeIdentity(next)
}

// writeIdentity makes an identity durable, and then that of the store. Nobody else writes it meanwhile.
func (s *Store) writeIdentity(id Identity) error {
	if err := vfs.WriteFileAtomic(s.fs, filepath.Join(s.dir, layout.IdentityFile), id.encode()); err != nil {
		return fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	s.identity = id
	return nil
}
