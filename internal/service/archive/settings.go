package archive

import (
	"crypto/cipher"
	"time"

	"github.com/vtop-log/vtop/internal/service/objstore"
)

// Settings say where and how often a cluster is backed up. They should be the same on all nodes.
type Settings struct {
	// Store is nil if the node has none. URL names it.
	Store objstore.Store
	URL   string
	// Interval is the time between two points, and Keep the age at which a point expires. A store needs both.
	Interval, Keep time.Duration
	// Key encrypts the credentials of users. Without one, a point does not have them. KeyID is Key.ID.
	Key   cipher.AEAD
	KeyID string
	// CheckPlace, if set, says why the node must not keep backups at URL. Links and mounts may change while it runs.
	CheckPlace func() error
	// Open returns the store at another URL, for a restore. If it is nil, only Store can be read.
	Open func(url string) (objstore.Store, error)

	// The remaining fields are 0 except in tests. Shrink makes a small cluster act like a large one: it divides the limits
	// on the sizes of slices and packs, and no store counts as small. MergeAfter replaces the least number of packed slices
	// that are merged.
	Shrink, MergeAfter int
}
