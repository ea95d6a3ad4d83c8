//go:build cluster

package clients

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
)

// outcome is the result shown in a cell.
type outcome string

const (
	ok     outcome = "ok"
	failed outcome = "failed"
	lacks  outcome = "lacks"  // the library doesn't have the feature
	notRun outcome = "notrun" // a runtime is missing, or the feature cannot be tested on this server
)

// result is the saved form of a cell.
type result struct {
	Client  string  `json:"client"`
	Version string  `json:"version"`
	Feature string  `json:"feature"`
	Outcome outcome `json:"outcome"`
	Detail  string  `json:"detail,omitempty"`
	// Cause explains a known failure.
	Cause string `json:"cause,omitempty"`
}

// results are those of one server.
type results struct {
	server string
	mu     sync.Mutex
	cells  []result
}

func newResults(server string) *results { return &results{server: server} }

func (r *results) add(c result) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cells = append(r.cells, c)
}

// keep writes the results to the directory VTOP_CLIENTS_OUT, if it is set. The results of a subset only replace
// those that a complete run has saved.
func (r *results) keep(complete bool) error {
	dir := os.Getenv("VTOP_CLIENTS_OUT")
	if dir == "" {
		return nil
	}
	if !complete {
		saved, err := load(dir, []string{r.server})
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		} else if err != nil {
			return err
		}
		for _, c := range saved[0] {
			if _, again := find(r.cells, c.Client, c.Feature); !again {
				r.cells = append(r.cells, c)
			}
		}
	}
	slices.SortStableFunc(r.cells, func(a, b result) int { return placeOf(a) - placeOf(b) })
	b, err := json.MarshalIndent(r.cells, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, r.server+".json"), append(b, '\n'), 0o600)
}

// placeOf returns the position of a cell in the table. Cells outside the table keep their order.
func placeOf(r result) int {
	features := append(secureFeatures(), pausedFeatures()...)
	c := slices.IndexFunc(allClients(), func(c *client) bool { return c.name == r.Client })
	f := slices.IndexFunc(features, func(f feature) bool { return f.name == r.Feature })
	if f < 0 {
		return 0
	}
	return c*len(features) + f
}
