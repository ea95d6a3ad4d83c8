package opsim

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// The settings of backups. The interval is short, because a node sweeps only after three of them.
const (
	interval = 20 * time.Second
	keep     = 7 * 24 * time.Hour
)

// site is one cluster with its disk, its store and its clients.
type site struct {
	world *world
	name  string
	dir   string
	// store is nil for a cluster that takes no backups. uploads is the node's access to it.
	store   *store
	uploads *uploads
	// node is nil while the cluster is stopped.
	node *node

	// model is the present one, and settled the one from before the running action.
	model, settled *model
	// snapshot is an older copy of the disk, or nil.
	snapshot *snapshot
}

// snapshot is a copy of a stopped cluster's disk.
type snapshot struct {
	dir   string
	at    time.Time
	model *model
	// tiered has the topics of which the disk lacks records, because they are in the store.
	tiered map[vtop.TopicID]bool
	// hidden has the deleted topics that still wait for their last point.
	hidden map[vtop.TopicID]bool
}

func (w *world) newSite(st *store, m *model) *site {
	s := &site{world: w, name: w.newName("c"), dir: w.newDir(), store: st, model: m, settled: m.clone()}
	if st != nil {
		s.uploads = &uploads{bucket: st.bucket}
	}
	return s
}

func (s *site) start() (err error) {
	backups := archive.Settings{Interval: interval, Keep: keep, Open: s.world.openStore, Shrink: s.world.shrink,
		MergeAfter: 3}
	if s.store != nil {
		backups.Store, backups.URL = s.uploads, s.store.url
	}
	s.node, err = startNode(s.dir, backups, s.world.log.Named(s.name))
	return err
}

func (w *world) openStore(url string) (objstore.Store, error) {
	for _, st := range w.stores {
		if st.url == url {
			return st.bucket, nil
		}
	}
	return nil, fmt.Errorf("store %s not found", url)
}

func (s *site) stop() error {
	n := s.node
	if s.node = nil; n == nil {
		return nil
	}
	return n.stop()
}

// whileStopped stops the cluster, calls work, and starts the cluster again.
func (s *site) whileStopped(work func() error) error {
	return inOrder(s.world.settle, s.stop, work, s.start)
}

// takeSnapshot stops the cluster to copy its disk.
func (s *site) takeSnapshot() (*snapshot, error) {
	c := &snapshot{dir: s.world.newDir(), tiered: map[vtop.TopicID]bool{}, hidden: map[vtop.TopicID]bool{}}
	n := s.node
	return c, s.whileStopped(func() error {
		c.at, c.model = time.Now(), s.model.clone()
		for seg := range n.State().TieredSegments() {
			c.tiered[seg.Range.Topic] = true
		}
		for t := range n.State().HiddenTopics() {
			c.hidden[t.ID] = true
		}
		return replaceDir(s.dir, c.dir)
	})
}

// resume returns the model of a cluster that starts on the snapshot now. A hidden topic waits at most a day.
func (c *snapshot) resume() *model {
	m := c.model.clone()
	for _, t := range m.deleted() {
		if c.hidden[t.id] && time.Since(t.deletedAt) >= day {
			t.unprotected = true
		}
	}
	return m
}

// replaceDir makes one directory a copy of another.
func replaceDir(from, to string) error {
	return errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(from)))
}

// idOf returns the id of a topic, as Metadata does.
func (s *site) idOf(name string) (vtop.TopicID, error) {
	t, ok := s.node.State().TopicByName(name)
	if !ok {
		return vtop.TopicID{}, fmt.Errorf("topic %s not found", name)
	}
	return t.ID, nil
}

// whyBusy returns an error while the cluster takes a point, or copies the tiered records of a restored topic.
func (s *site) whyBusy() error {
	st := s.node.State()
	if st.Backups().Open.ID != 0 {
		return errors.New("a point is open")
	}
	for seg := range st.TieredSegments() {
		if len(seg.Lenders) > 0 {
			return fmt.Errorf("%s still borrows the segment at offset %d", st.RangeName(seg.Range), seg.Base)
		}
	}
	return nil
}

// checkTopics compares all live topics with the model.
func (s *site) checkTopics() error {
	for _, t := range s.model.live() {
		if err := s.node.checkTopic(t); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}
