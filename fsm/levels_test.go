package fsm

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// recording is what a release has written into testdata/releases. test/upgrade makes and checks these files.
type recording struct {
	level Level
	// keys has "TYPE" and "TYPE KEY" for everything that the release decodes.
	keys map[string]bool
	// lines are those of the logs: "log SEED", "command HEX" and "hash HEX".
	lines []string
}

func eachRelease(t *testing.T, test func(*testing.T, recording)) {
	dirs, err := filepath.Glob("testdata/releases/*")
	if err != nil || len(dirs) == 0 {
		t.Fatalf("found no recordings of releases: %v", err)
	}
	for _, dir := range dirs {
		t.Run(filepath.Base(dir), func(t *testing.T) { test(t, readRecording(t, dir)) })
	}
}

func readRecording(t *testing.T, dir string) recording {
	t.Helper()
	keys, errKeys := os.ReadFile(filepath.Join(dir, "keys"))
	zipped, errLogs := os.ReadFile(filepath.Join(dir, "logs.gz"))
	logs, errZip := gzip.NewReader(bytes.NewReader(zipped))
	if err := errors.Join(errKeys, errLogs, errZip); err != nil {
		t.Fatal(err)
	}
	r := recording{keys: map[string]bool{}}
	for line := range strings.Lines(string(keys)) {
		words := strings.Fields(line)
		r.keys[words[0]] = true
		for _, field := range words[1:] {
			key, _, _ := strings.Cut(field, ":")
			r.keys[words[0]+" "+key] = true
		}
	}
	lines := bufio.NewScanner(logs)
	for lines.Scan() {
		r.lines = append(r.lines, lines.Text())
	}
	if _, err := fmt.Sscanf(r.lines[0], "level %d", &r.level); err != nil || lines.Err() != nil {
		t.Fatal(err, lines.Err())
	}
	return r
}

// A rule that changes without a branch on the feature level makes the nodes of a mixed cluster diverge.
func TestReleases_LogsReplayToTheirStateHashes(t *testing.T) {
	eachRelease(t, func(t *testing.T, r recording) {
		var m *Machine
		log, compared := "", 0
		for _, line := range r.lines {
			switch word, value, _ := strings.Cut(line, " "); word {
			case "log":
				m, log = New(Options{}), value
			case "command":
				data, err := hex.DecodeString(value)
				if err != nil {
					t.Fatal(err)
				}
				m.Apply(&raft.Log{Index: m.Applied() + 1, Data: data})
			case "hash":
				if hash := m.State().Hash(); hex.EncodeToString(hash[:8]) != value {
					t.Fatalf("log %s, index %d: the state differs from the release's: a changed rule needs a feature",
						log, m.Applied())
				}
				compared++
			}
		}
		if compared == 0 {
			t.Error("the recording has no hash")
		}
	})
}

// A node stops at a command or a key that it does not know, at every start.
func TestReleases_KnowEveryKeyOfTheirLevel(t *testing.T) {
	eachRelease(t, func(t *testing.T, r recording) {
		var visit func(reflect.Type)
		visit = func(typ reflect.Type) {
			for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
				typ = typ.Elem()
			}
			if typ.Kind() != reflect.Struct {
				return
			}
			for f := range typ.Fields() {
				key, _, _ := strings.Cut(f.Tag.Get("cbor"), ",")
				if _, err := strconv.Atoi(key); err != nil || !feature.Enabled(featureOf(f), r.level) {
					continue
				}
				if !r.keys[typ.String()+" "+key] {
					t.Errorf("the release does not know %s.%s: it needs a feature above level %d", typ, f.Name, r.level)
				}
				visit(f.Type)
			}
		}
		for _, typ := range encodedTypes(t) {
			cmd, isCommand := reflect.New(typ).Interface().(Command)
			switch {
			case typ == reflect.TypeFor[Outcome](): // unknown keys are ignored there
			case isCommand && !feature.Enabled(commands[OpOf(cmd)].since, r.level):
			case isCommand || r.keys[typ.String()]: // only later commands create a later kind of record
				visit(typ)
			}
		}
	})
}

func TestCheckFields_RefusesAFieldBelowItsLevel(t *testing.T) {
	type item struct {
		Old int
		New string `since:"recorded-level"`
	}
	type command struct {
		Items []item
		ByKey map[string]*item
	}
	findLaterFields(reflect.TypeFor[*command](), laterFields)
	for name, c := range map[string]struct {
		cmd     command
		refused bool
	}{
		"only old fields":        {command{Items: []item{{Old: 1}}, ByKey: map[string]*item{"a": nil}}, false},
		"a new field in a list":  {command{Items: []item{{Old: 1}, {New: "x"}}}, true},
		"a new field in a table": {command{ByKey: map[string]*item{"a": {New: "x"}}}, true},
	} {
		err := checkFields(reflect.ValueOf(&c.cmd), LevelFirst)
		if (err != nil) != c.refused || c.refused && !strings.Contains(err.Error(), "item.New needs feature level 2") {
			t.Errorf("%s, at level 1: %v", name, err)
		}
		if err := checkFields(reflect.ValueOf(&c.cmd), LevelMax); err != nil {
			t.Errorf("%s, at the highest level: %v", name, err)
		}
	}
}

// A node of level 1 would refuse the command as invalid, so the states would diverge.
func TestAlterACLs_SubnetNeedsItsLevel(t *testing.T) {
	w := newWorld(t)
	cmd := &AlterACLs{Add: []acl.Entry{{Type: acl.Topic, Pattern: acl.Literal, Name: "t", Principal: "User:a",
		Host: "10.0.0.0/8", Operation: acl.Read, Permission: acl.Allow}}}
	if out := w.refused(cmd, CodeLevel); !strings.Contains(out.Refusal.Message, "vtopctl upgrade finalize") {
		t.Errorf("the refusal does not name the command that enables it: %v", out.Refusal)
	}
	w.s.cluster.Level = Level(feature.SubnetACLs.Level())
	w.ok(cmd)
}

func TestLoad_DistinguishesANewerStateFromDamage(t *testing.T) {
	cluster := func(level Level, more fields) func(*recordWriter) {
		more[1], more[2] = 5, fields{1: uuid(1), 2: level, 3: 1}
		return func(w *recordWriter) { w.record(recordCluster, more) }
	}
	for name, c := range map[string]struct {
		state []byte
		want  string
	}{
		"a newer format": {sealed(append([]byte(stateMagic+"\x00\x03"), make([]byte, 200<<10)...)),
			"format version 3, and this build reads up to 2"},
		"a newer level with a new key": {rewrite(cluster(LevelMax+1, fields{99: 1})),
			fmt.Sprintf("feature level %d, and this build reads up to %d", LevelMax+1, LevelMax)},
		"a new key": {rewrite(cluster(LevelMax, fields{99: 1})), "fields that this build does not know"},
		"a new kind of record": {rewrite(cluster(LevelMax, fields{}), func(w *recordWriter) { w.record(99, fields{}) }),
			"record kind 99"},
	} {
		_, err := Load(bytes.NewReader(c.state))
		if _, fault := errors.AsType[*Fault](err); !fault || !errors.Is(err, feature.ErrNewer) ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want a fault that says %q", name, err, c.want)
		}
		c.state[len(c.state)-1] ^= 1
		if _, err := Load(bytes.NewReader(c.state)); err == nil || errors.Is(err, feature.ErrNewer) {
			t.Errorf("%s with a wrong checksum: got %v, want damage", name, err)
		}
	}
}
