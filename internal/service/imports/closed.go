// Package imports has the rules of an import. cluster/internal/importer runs them.
//
// Pure functions decide which topics an import selects and closes, which settings, ACLs and quotas it copies, and what
// becomes of a source's batches. A Cutover decides when groups and topics may leave the source, and with which offsets.
// Its inputs are the metadata and two views of the source: see section 22 of docs/internals/protocol.md.
//
// Only a Source does I/O. It reads the other cluster through the Kafka protocol, for the nodes and for vtopctl. It
// changes nothing there, and joins no group.
package imports

import (
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/topicconfig"
)

// ErrClosed refuses a change that only an import may make.
var ErrClosed = errors.New("only the import may do that")

// CheckOpen refuses an imported topic. action is the change, such as "add ranges to".
func CheckOpen(t *fsm.Topic, action string) error {
	if t.Source == nil {
		return nil
	}
	return fmt.Errorf("cannot %s topic %s: it is a copy from cluster %s, and %w; see vtopctl import status", action,
		t.Name, t.Source.Cluster, ErrClosed)
}

// CheckUnreserved refuses a name that an import needs if the source gets such a topic.
func CheckUnreserved(st *fsm.State, name string) error {
	if i := reservedBy(st, name); i != nil {
		return fmt.Errorf("cannot create topic %s: it matches the topics of import %s, and %w. To free the name, run "+
			"vtopctl import start %[2]s --exclude %[1]s", name, i.Name, ErrClosed)
	}
	return nil
}

// CheckRestorable is CheckUnreserved for a topic that comes back. from is its source, or nil. An import continues its
// own copy.
func CheckRestorable(st *fsm.State, name string, from *fsm.TopicSource) error {
	if i := reservedBy(st, name); i != nil && from != nil && from.Cluster == i.Cluster && from.Name == name {
		return nil
	}
	return CheckUnreserved(st, name)
}

func reservedBy(st *fsm.State, name string) *fsm.Import {
	for i := range st.Imports() {
		move := st.Moves().Of(i.Name)
		if _, opened := move.Opened[name]; opened || move.FinishedAt != 0 {
			continue
		}
		if s, err := Select(i.Topics, i.Exclude); err == nil && s.Has(name) {
			return i
		}
	}
	return nil
}

var errNotCopying = errors.New("the import of the range has ended")

// CheckCopying returns nil if the import with that name may change a range.
func CheckCopying(st *fsm.State, name string, r vtop.Range) error {
	i, running := st.Import(name)
	t, _ := st.Topic(r.Topic)
	if rg, ok := st.Range(r); !ok || !running || i.Paused || t.ImportName() != name || rg.Copy.Stopped != "" {
		return errNotCopying
	}
	return nil
}

// NextProducerID returns the lowest producer id that a cluster with an import gives out. A producer that comes from the
// source may keep its id, and its batches would count as duplicates of another producer's. The value depends on the
// cluster, because the source may be a vtop that has imported too. It stays exact in JavaScript.
func NextProducerID(cluster vtop.ClusterID) int64 {
	return (1 + int64(cluster[14]&0x0f)<<8 + int64(cluster[15])) << 40
}

// Deletion returns the settings by which a topic deletes records. An imported one deletes only what its source does.
func Deletion(t *fsm.Topic) (topicconfig.Config, topicconfig.Tiering) {
	cfg, tiering := topicconfig.Parse(t.Settings()), topicconfig.ParseTiering(t.Settings())
	if t.Source != nil {
		cfg.RetentionTime, cfg.RetentionBytes, tiering.Drop = -1, -1, false
		cfg.Compact = cfg.Compact && topicconfig.Parse(t.Source.Settings).Compact
	}
	return cfg, tiering
}
