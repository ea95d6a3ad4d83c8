package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/storage/codec"
	"github.com/vtop-log/vtop/storage/journal"
	"github.com/vtop-log/vtop/storage/layout"
	"github.com/vtop-log/vtop/storage/vfs"
)

// Identity identifies a data directory.
type Identity struct {
	// Storage is generated once, when the directory is created.
	Storage vtop.StorageID
	// Cluster is zero until SetCluster.
	Cluster vtop.ClusterID
	// Incarnation is durably incremented each time the store is opened (I5). On disk it is 0 until the journal
	// exists.
	Incarnation vtop.Incarnation
	// Level is the feature level that SetLevel has recorded, or 0. The store writes the files of a later feature only if
	// this level has it, so a build that could not read them stops at this file.
	Level uint32
}

// identityWithLevel is the version of the file that has Identity.Level.
const identityWithLevel = 2

func (id Identity) encode() []byte {
	b := append([]byte(nil), id.Storage[:]...)
	b = append(b, id.Cluster[:]...)
	b = binary.BigEndian.AppendUint64(b, uint64(id.Incarnation))
	if id.Level == 0 {
		return codec.Encode(magicIdentity, b)
	}
	return codec.EncodeVersion(magicIdentity, identityWithLevel, binary.BigEndian.AppendUint32(b, id.Level))
}

func decodeIdentity(data []byte) (Identity, error) {
	payload, version, err := codec.DecodeVersion(magicIdentity, identityWithLevel, data)
	if err != nil {
		return Identity{}, err
	}
	r := codec.Reader{Rest: payload}
	id := Identity{Storage: r.UUID(), Cluster: r.UUID(), Incarnation: vtop.Incarnation(r.U64())}
	if version == identityWithLevel {
		id.Level = r.U32()
	}
	if id.Level > feature.Max {
		return Identity{}, feature.NewerLevel(id.Level)
	}
	if err := r.Done(); err != nil {
		return Identity{}, err
	}
	if id.Storage.IsZero() {
		return Identity{}, fmt.Errorf("%w: the storage id is zero", vtop.ErrDamaged)
	}
	return id, nil
}

// ErrBadDirectory means that an essential file of the data directory is damaged or missing, or that a file needs a
// newer build. Nothing was changed, and a restart will not help.
var ErrBadDirectory = errors.New("the data directory cannot be used")

// readIdentity returns the directory's identity, or the zero value for a new, empty directory. It rejects a used
// directory without a valid identity, because treating it as new would discard its promises.
func readIdentity(fsys vfs.FS, dir string) (Identity, error) {
	name := filepath.Join(dir, layout.IdentityFile)
	data, err := vfs.ReadFile(fsys, name, codec.MaxFile)
	var id Identity
	switch {
	case err == nil:
		if id, err = decodeIdentity(data); err == nil {
			return id, nil
		} else if errors.Is(err, feature.ErrNewer) {
			return Identity{}, refuseNewer(name, err)
		}
	case !errors.Is(err, fs.ErrNotExist):
		return Identity{}, fmt.Errorf("read identity: %w: %w", vtop.ErrStorage, err)
	default:
		var used string
		if used, err = usedBy(fsys, dir); err != nil || used == "" {
			return Identity{}, err
		}
		err = fmt.Errorf("%w: the file is missing, but the directory has been used: it contains %s", vtop.ErrDamaged, used)
	}
	return Identity{}, fmt.Errorf("%w: %s: %w; nothing was changed. Restore this file from a backup. Or, if other "+
		"nodes have copies of all ranges, move this node's data directory away and start it again: "+
		"the node joins with an empty disk and its replicas are rebuilt", ErrBadDirectory, name, err)
}

// usedBy names a file that proves the directory has been used, or returns "".
func usedBy(fsys vfs.FS, dir string) (string, error) {
	if _, err := fsys.Stat(filepath.Join(dir, journal.FileName)); err == nil {
		return "a " + journal.FileName, nil
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	for _, sub := range []string{layout.RangesDir, layout.StagingDir, layout.AsideDir, trashOf(fsys, dir)} {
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

// Identity returns the durable identity of this data directory.
func (s *Store) Identity() Identity { return s.identity.get() }

// SetCluster durably records the cluster id. It fails if a different id is already recorded.
func (s *Store) SetCluster(id vtop.ClusterID) error {
	return s.identity.update(func(now *Identity) error {
		if id.IsZero() || !now.Cluster.IsZero() && now.Cluster != id {
			return fmt.Errorf("data directory %s belongs to cluster %s, not to %s: use an empty directory", s.dir, now.Cluster,
				id)
		}
		now.Cluster = id
		return nil
	})
}

// SetIncarnation durably raises the incarnation, and refuses to lower it. It is needed when the metadata has a higher
// incarnation than the disk, which means that the disk is an old copy.
func (s *Store) SetIncarnation(n vtop.Incarnation) error {
	return s.identity.update(func(now *Identity) error {
		if n < now.Incarnation {
			return fmt.Errorf("cannot lower the incarnation to %d: the data directory is at %d", n, now.Incarnation)
		}
		now.Incarnation = n
		return nil
	})
}

// SetLevel durably records the feature level of the cluster. It never lowers the recorded level, and records no level
// whose builds could not read the record.
func (s *Store) SetLevel(level uint32) error {
	if !feature.Enabled(feature.RecordedLevel, level) || level <= s.Identity().Level {
		return nil
	}
	s.createMu.Lock()
	err := s.keepFormat1Out()
	s.createMu.Unlock()
	if err != nil {
		return fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	return s.identity.update(func(now *Identity) error {
		now.Level = max(now.Level, level)
		return nil
	})
}

// identityFile keeps the identity in memory equal to the one on disk. It is safe for concurrent use.
type identityFile struct {
	*storeDir
	mu sync.Mutex
	id Identity
}

func (f *identityFile) get() Identity {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.id
}

// update changes the identity. The change is durable before it becomes visible.
func (f *identityFile) update(change func(*Identity) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := f.id
	if err := change(&next); err != nil || next == f.id {
		return err
	}
	return f.write(next)
}

// write makes an identity durable and then stores it in memory. The caller must exclude other writers.
func (f *identityFile) write(id Identity) error {
	if err := vfs.WriteFileAtomic(f.fs, filepath.Join(f.dir, layout.IdentityFile), id.encode()); err != nil {
		return fmt.Errorf("%w: %w", vtop.ErrStorage, err)
	}
	f.id = id
	return nil
}
