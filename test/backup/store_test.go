package backup

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/test/internal/backupcheck"
)

const (
	limit            = 90 * time.Second
	keyID, keySecret = "test-key", "a-secret-of-the-tests"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func contains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

func privateFile(t testing.TB, text string) string {
	path := filepath.Join(t.TempDir(), "secret")
	must(0, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// store is a test's own connection to a store.
type store struct {
	objstore.Store
	t testing.TB
}

// openStore returns a connection that reports an outage after a few attempts.
func openStore(t testing.TB, url string, stall time.Duration) store {
	keys := func() (objstore.Keys, error) { return objstore.Keys{ID: keyID, Secret: keySecret}, nil }
	opt := objstore.Options{Credentials: keys, Stall: stall, Patience: time.Millisecond}
	return store{must(objstore.Open(must(objstore.Parse(url)), opt)), t}
}

func (s store) points() []archive.PointKey {
	return must(archive.ListPoints(s.t.Context(), s, vtop.ClusterID{}))
}

func (s store) lastPoint() *archive.Point {
	keys := s.points()
	return must(archive.ReadPoint(s.t.Context(), s, keys[len(keys)-1]))
}

// lastKey returns the key of the last object that the last point has of a topic's first range.
func (s store) lastKey(topic string) string {
	p := s.lastPoint()
	t := p.Contents[slices.IndexFunc(p.Contents, func(t archive.Topic) bool { return t.Name == topic })]
	return t.Ranges[0].Objects[len(t.Ranges[0].Objects)-1].Key(p.Cluster, vtop.Range{Topic: t.ID})
}

// keys returns the keys that contain a text, in order.
func (s store) keys(part string) []string {
	all := slices.Sorted(maps.Keys(must(backupcheck.Objects(s.t.Context(), s))))
	return slices.DeleteFunc(all, func(key string) bool { return !strings.Contains(key, part) })
}

// committed calls found for each committed record of a topic in a point.
func (s store) committed(p *archive.Point, topic string, found func(batch.Record)) {
	for _, t := range p.Contents {
		for i := 0; i < len(t.Ranges) && t.Name == topic; i++ {
			id := vtop.Range{Topic: t.ID, Index: int32(i)}
			must(0, must(backupcheck.Read(s.t.Context(), s, p, id, &t.Ranges[i])).Committed(found))
		}
	}
}

// values returns the committed values of a topic in the last point, separated by blanks.
func (s store) values(topic string) string {
	var values []string
	s.committed(s.lastPoint(), topic, func(r batch.Record) { values = append(values, string(bytes.TrimSpace(r.Value))) })
	return strings.Join(values, " ")
}

func (s store) verify() *archive.Verdict {
	return must(archive.Verify(s.t.Context(), s, s.points(), true, func(_, _ int64) {}))
}

func (s store) leftovers() error { return backupcheck.Leftovers(s.t.Context(), s) }
