package compare

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/vtop-log/vtop/test/bench/internal/relay"
)

// relayFileMiB is enough for the records that the consumer's row reads, with their headers.
const relayFileMiB = storedBytes >> 20 * 9 / 8

// StartRelay returns a system in which each topic has a bare relay. The program must call relay.Main first.
func StartRelay(t testing.TB) *System {
	base := t.TempDir()
	running := map[int]*relay.Relay{} // by the number of its directory, which a later topic reuses
	t.Cleanup(func() {
		for _, r := range running {
			r.Stop()
		}
	})
	pids := func() (all []int) {
		for _, r := range running {
			all = append(all, r.PIDs()...)
		}
		return all
	}
	return &System{Name: "relay", PIDs: pids, Dirs: []string{base}, Create: func(spec TopicSpec) Topic {
		number := 0
		for running[number] != nil {
			number++
		}
		dir := filepath.Join(base, strconv.Itoa(number))
		if err := os.MkdirAll(dir, 0o750); err != nil {
			t.Fatal(err)
		}
		r, err := relay.Start(relay.Config{Dir: dir, FileMiB: relayFileMiB, Ranges: spec.Ranges})
		if err != nil {
			t.Fatal(err)
		}
		running[number] = r
		return kafkaTopic(t, []string{r.Addr}, relay.Topic, func() { r.Stop(); delete(running, number) })
	}}
}
