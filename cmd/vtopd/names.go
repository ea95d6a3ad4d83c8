package main

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/wait"
)

const saveNamesEvery = 5 * time.Second

// rangeNames lets logs and errors print a range as orders/0. The store recovers its replicas, and reports their
// damage, before the metadata is loaded. So the topic names are also saved in a file for the next start. Only messages
// depend on that file: it is not synced, and if it is missing or damaged, they print the topic id.
type rangeNames struct {
	path  string
	saved map[string]string // by topic id, from the previous run
	state atomic.Pointer[func() *fsm.State]
}

func loadRangeNames(dataDir string) *rangeNames {
	n := &rangeNames{path: filepath.Join(dataDir, "meta", "topic-names.json")}
	if text, err := os.ReadFile(n.path); err != nil || json.Unmarshal(text, &n.saved) != nil {
		n.saved = nil
	}
	return n
}

func (n *rangeNames) name(r vtop.Range) string {
	if state := n.state.Load(); state != nil {
		if name := (*state)().RangeName(r); name != r.IDString() {
			return name
		}
	}
	if topic, ok := n.saved[r.Topic.String()]; ok {
		return fmt.Sprintf("%s/%d", topic, r.Index)
	}
	return r.IDString()
}

// follow takes the names from the applied metadata, and saves them when they have changed, until ctx ends.
func (n *rangeNames) follow(ctx context.Context, state func() *fsm.State, log hclog.Logger) {
	n.state.Store(&state)
	var compared uint64 // the index of the last state that had the written names
	for written := n.saved; ctx.Err() == nil; {
		_ = wait.Sleep(ctx, saveNamesEvery) // when ctx ends, the names are saved a last time
		st, names := state(), map[string]string{}
		if st.Index() == compared {
			continue
		}
		for t := range st.StoredTopics() {
			names[t.ID.String()] = t.Name
		}
		if len(names) == 0 || maps.Equal(names, written) { // the state is empty until the Raft log is applied
			compared = st.Index()
			continue
		}
		if err := n.save(names); err != nil {
			log.Debug("failed to save the topic names", "error", err)
			continue
		}
		written = names
	}
}

func (n *rangeNames) save(names map[string]string) error {
	text, err := json.MarshalIndent(names, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(n.path, text, 0o600)
}
