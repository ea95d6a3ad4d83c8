package fsm

import (
	"fmt"
	"iter"
	"slices"

	"github.com/vtop-log/vtop"
)

// Import copies topics from another cluster, the source, with their offsets. Section 21 of docs/internals/protocol.md
// has the rules.
type Import struct {
	Name string `cbor:"1,keyasint,omitempty"`
	// Cluster is the source's id, and Brokers are its bootstrap addresses.
	Cluster string   `cbor:"2,keyasint,omitempty"`
	Brokers []string `cbor:"3,keyasint,omitempty"`
	// Login names the file on each node that has the secrets; empty if the source needs none.
	Login string `cbor:"4,keyasint,omitempty"`
	// Topics and Exclude are patterns of names. Only proposers evaluate them.
	Topics  string `cbor:"5,keyasint,omitempty"`
	Exclude string `cbor:"6,keyasint,omitempty"`
	// Factor is the replication factor of new topics, or 0 for the default.
	Factor int32 `cbor:"7,keyasint,omitempty"`
	// Rate limits each node, in bytes a second. With 0, the rate adapts to the client load.
	Rate int64 `cbor:"8,keyasint,omitempty"`
	// NextProducerID is far from the producer ids of the source. No lower one is given out.
	NextProducerID int64 `cbor:"9,keyasint,omitempty"`
	// StartedAt is the time of the last StartImport, in Unix milliseconds by the proposer's clock.
	StartedAt int64 `cbor:"10,keyasint,omitempty"`
	// Paused is set by a recovery of the metadata, which may have lost the end of the import.
	Paused bool `cbor:"11,keyasint,omitempty"`
	// SkipMissed lets a copy pass records that the source has deleted, even if a moved group has not read them.
	SkipMissed bool `cbor:"12,keyasint,omitempty" since:"import-moves"`
}

// TopicSource is the origin of an imported topic. Such a topic is closed: only an import changes its records.
type TopicSource struct {
	// Import names the import that copies the topic. It is empty after a cancellation or a restore.
	Import string `cbor:"1,keyasint,omitempty"`
	// Cluster, Name and ID identify the topic at the source. ID is zero if the source has no topic ids.
	Cluster string       `cbor:"2,keyasint,omitempty"`
	Name    string       `cbor:"3,keyasint,omitempty"`
	ID      vtop.TopicID `cbor:"4,keyasint,omitempty"`
	// Settings are the source's values as they were last copied, without those that equal the built-in defaults.
	Settings map[string]string `cbor:"5,keyasint,omitempty"`
}

// RangeCopy is what the next leader of an imported range cannot learn from its log.
type RangeCopy struct {
	// Version rises with each change. It is 0 until the source has answered a fetch.
	Version uint64 `cbor:"1,keyasint,omitempty"`
	// NextEpoch is one above the source's last leader epoch that the log may have records of, or 0 if it has none.
	NextEpoch int32 `cbor:"2,keyasint,omitempty"`
	// Missed counts the offsets that the source deleted before their copy. The last of them is below SkippedTo.
	Missed    int64       `cbor:"3,keyasint,omitempty"`
	SkippedTo vtop.Offset `cbor:"4,keyasint,omitempty"`
	// A log that reaches FreshEnd has no value that the source had removed at FreshAt (Unix milliseconds), unless it also
	// has the record that replaced the value.
	FreshAt  int64       `cbor:"5,keyasint,omitempty"`
	FreshEnd vtop.Offset `cbor:"6,keyasint,omitempty"`
	// FreshFor is the shortest delete.retention.ms that the source has had since FreshAt.
	FreshFor int64 `cbor:"7,keyasint,omitempty"`
	// Stopped says why the copy can never continue; empty if it can.
	Stopped string `cbor:"8,keyasint,omitempty"`
}

const (
	maxImports       = 32
	maxImportBrokers = 64
	recordImport     = 25
)

var importDomain = domain{
	create: func(s *State) { s.imports = newTreeMap[string, *Import]() },
	fork:   func(from, to *State) { to.imports = from.imports.Copy() },
	check:  checkImports,
	records: []recordKind{
		newRecordKind(recordImport, func(s *State) iter.Seq[*Import] { return values(s.imports) }, loadImport),
	},
}

// Imports iterates over the imports by name. They are shared: do not write to them.
func (s *State) Imports() iter.Seq[*Import] { return values(s.imports) }

// Import finds an import by its name.
func (s *State) Import(name string) (*Import, bool) { return s.imports.Get(name) }

// ImportName returns the name of the import that the topic belongs to, or "". A topic leaves its import while it is
// hidden or has another name.
func (t *Topic) ImportName() string {
	if t.Source == nil || t.Source.Name != t.Name {
		return ""
	}
	return t.Source.Import
}

func loadImport(s *State, i *Import) error {
	if _, twice := s.imports.Set(i.Name, i); twice {
		return fmt.Errorf("duplicate import %q", i.Name)
	}
	return nil
}

func checkImports(s *State) error {
	if n := s.imports.Len(); n > maxImports {
		return fmt.Errorf("I13: %d imports", n)
	}
	for t := range s.allTopics() {
		if t.Source == nil || t.Source.Import == "" {
			continue
		}
		if i, ok := s.Import(t.Source.Import); !ok || i.Cluster != t.Source.Cluster {
			return fmt.Errorf("topic %q belongs to import %q, which is missing or has another source", t.Name,
				t.Source.Import)
		}
	}
	return nil
}

// detached returns a copy that belongs to no import. s may be nil.
func (s *TopicSource) detached() *TopicSource {
	if s != nil {
		s = new(*s)
		s.Import = ""
	}
	return s
}

func pauseImports(d *draft) {
	for _, i := range slices.Collect(d.s.Imports()) {
		i = new(*i)
		i.Paused = true
		d.s.imports.Set(i.Name, i)
	}
}
