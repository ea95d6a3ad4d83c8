package gossip

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/storage/vfs"
)

// The file in the state directory that has the keys after a rotation, and the version of its format.
const (
	KeysFile    = "gossip-keys.json"
	KeysVersion = 1
)

const (
	maxKeysFile = 64 << 10
	// maxKeys limits the keys that a node accepts at the same time. An unfinished rotation leaves two.
	maxKeys = 8
)

// ErrKey: this node can't use the key or take this step. Nothing has changed.
var ErrKey = errors.New("gossip key")

// KeyStep is one step of a rotation of the gossip key. All nodes take a step before any node takes the next one,
// so that all nodes can always read each other's messages. Each step can be repeated.
type KeyStep string

// The steps, in their order.
const (
	// KeyAdd makes a node accept the new key.
	KeyAdd KeyStep = "add"
	// KeyUse makes it encrypt with the new key.
	KeyUse KeyStep = "use"
	// KeyRetire makes it accept only the new key.
	KeyRetire KeyStep = "retire"
)

// Keys has the keys that this node accepts; the first one is used to encrypt. After a rotation they are
// stored in StateDir, so that a restart does not return to the key of --gossip-key.
type Keys struct {
	fs   vfs.FS
	path string
	// configured is the SHA-256 of the last --gossip-key in the configuration.
	configured string

	mu   sync.Mutex
	ring *memberlist.Keyring
}

type keysState struct {
	Version int `json:"version"`
	// Configured is the hexadecimal SHA-256 of --gossip-key at the time of the rotation.
	Configured string `json:"configured_sha256"`
	// Keys are in base64. The first one is used to encrypt.
	Keys [][]byte `json:"keys"`
}

// OpenKeys reads the stored keys of the last rotation. They are used if --gossip-key has not changed since
// then, is one of them, or is missing. Any other --gossip-key is a decision of the operator to give all nodes a
// new key with a restart.
func OpenKeys(fsys vfs.FS, dir string, configured []byte, log hclog.Logger) (*Keys, error) {
	k := &Keys{fs: fsys, path: filepath.Join(dir, KeysFile), configured: sha256Hex(configured)}
	keys := [][]byte{configured}
	raw, err := vfs.ReadFile(fsys, k.path, maxKeysFile)
	switch {
	case errors.Is(err, fs.ErrNotExist) && len(configured) == 0:
		return k, nil // gossip is not encrypted
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	default:
		var st keysState
		if err := json.Unmarshal(raw, &st); err != nil || st.Version != KeysVersion || len(st.Keys) == 0 {
			return nil, fmt.Errorf("%s: can't be read (version %d, %d keys, %v): remove it, and start with the --gossip-key "+
				"that the other nodes use now",
				k.path, st.Version, len(st.Keys), err)
		}
		switch {
		case slices.ContainsFunc(st.Keys, func(key []byte) bool { return bytes.Equal(key, configured) }):
			keys = st.Keys
		case len(configured) == 0, st.Configured == k.configured:
			keys, k.configured = st.Keys, st.Configured
			log.Warn("--gossip-key is missing or out of date: using the key of the last rotation; add it to this node's "+
				"configuration", "file", k.path)
		default:
			log.Info("--gossip-key has changed: ignoring the keys of the last rotation", "file", k.path)
		}
	}
	k.ring, err = memberlist.NewKeyring(keys, keys[0])
	return k, err
}

func sha256Hex(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}

// Change takes one step of a rotation. The new keys are written to disk before they are used.
func (k *Keys) Change(step KeyStep, key []byte) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ring == nil {
		return fmt.Errorf("%w: gossip is not encrypted on this node: set the same --gossip-key on every node, and restart "+
			"them one after the other", ErrKey)
	}
	if err := memberlist.ValidateKey(key); err != nil {
		return fmt.Errorf("%w: %d bytes, want 16, 24 or 32", ErrKey, len(key))
	}
	old := k.ring.GetKeys()
	others := slices.DeleteFunc(slices.Clone(old), func(o []byte) bool { return bytes.Equal(o, key) })
	known := len(others) < len(old)
	next := [][]byte{key}
	switch {
	case step == KeyAdd && known:
		return nil
	case step == KeyAdd && len(old) >= maxKeys:
		return fmt.Errorf("%w: the node already accepts %d keys, at most %d", ErrKey, len(old), maxKeys)
	case step == KeyAdd:
		next = append(others, key)
	case !known:
		return fmt.Errorf("%w: step %q needs a key that was added before", ErrKey, step)
	case step == KeyUse:
		next = append(next, others...)
	case step != KeyRetire:
		return fmt.Errorf("%w: unknown step %q", ErrKey, step)
	}
	if err := k.store(next); err != nil {
		return fmt.Errorf("store the gossip keys: %w: %w", vtop.ErrStorage, err)
	}
	return k.install(old, next)
}

// store atomically replaces the file.
func (k *Keys) store(keys [][]byte) error {
	raw, err := json.MarshalIndent(keysState{Version: KeysVersion, Configured: k.configured, Keys: keys}, "", "  ")
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(k.fs, k.path, append(raw, '\n'))
}

// install changes the keyring from old to next. memberlist may read the keyring at any time.
func (k *Keys) install(old, next [][]byte) error {
	for _, key := range next {
		if err := k.ring.AddKey(key); err != nil {
			return err
		}
	}
	if err := k.ring.UseKey(next[0]); err != nil {
		return err
	}
	for _, key := range old {
		if slices.ContainsFunc(next, func(n []byte) bool { return bytes.Equal(n, key) }) {
			continue
		}
		if err := k.ring.RemoveKey(key); err != nil {
			return err
		}
	}
	return nil
}

// Fingerprint returns a text that identifies a key in logs, without revealing it.
func Fingerprint(key []byte) string { return sha256Hex(key)[:16] }
