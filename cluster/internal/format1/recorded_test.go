package format1

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"flag"
	"fmt"
	"os"
	"testing"
)

const defaultRecorded = "testdata/random.log.gz"

var recordedFile = flag.String("recorded", defaultRecorded, "logs that testdata/record.sh has written")

// recordedEntry is a Raft entry, and the first bytes of the state hash that release 0.1 had after it.
type recordedEntry struct {
	index      uint64
	data, hash []byte
}

func recordedLogs(t testing.TB) (logs [][]recordedEntry) {
	t.Helper()
	file, err := os.Open(*recordedFile)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	plain, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(plain)
	for lines.Scan() {
		var e recordedEntry
		if _, err := fmt.Sscanf(lines.Text(), "%d %x %x", &e.index, &e.data, &e.hash); err != nil {
			t.Fatal(err)
		}
		if e.index == 1 {
			logs = append(logs, nil)
		}
		logs[len(logs)-1] = append(logs[len(logs)-1], e)
	}
	if lines.Err() != nil || len(logs) == 0 {
		t.Fatalf("read %d logs: %v", len(logs), lines.Err())
	}
	return logs
}

func replay(t testing.TB, log []recordedEntry) *State {
	t.Helper()
	s := NewState()
	for _, e := range log {
		if err := s.Apply(e.index, e.data); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// The logs and hashes come from the state machine of release 0.1. Now and then the state goes through a snapshot,
// and is converted, which checks the invariants of format 2.
func TestState_RecordedLogsReplayToTheirHashes(t *testing.T) {
	ops := map[byte]bool{}
	for n, log := range recordedLogs(t) {
		s := NewState()
		for _, e := range log {
			ops[e.data[2]] = true
			if err := s.Apply(e.index, e.data); err != nil {
				t.Fatalf("log %d: %v", n, err)
			}
			if hash, err := s.Hash(); err != nil || !bytes.HasPrefix(hash[:], e.hash) {
				t.Fatalf("log %d, entry %d, op %d: hash %x (%v), but the release had %x", n, e.index, e.data[2], hash, err,
					e.hash)
			}
			if e.index%37 != 0 {
				continue
			}
			data, _ := s.Encode() // Hash has just done the same
			var err error
			if s, err = Decode(data); err == nil {
				_, _, err = s.Convert()
			}
			if err != nil {
				t.Fatalf("log %d, entry %d: %v", n, e.index, err)
			}
		}
	}
	if len(ops) != len(commands) {
		t.Errorf("the logs have %d of %d ops", len(ops), len(commands))
	}
}
