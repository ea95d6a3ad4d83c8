//go:build cluster

package imports

import (
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
)

// The applications have their libraries' default settings, and the arguments ROLE SERVERS TOPIC NAME. A producer writes
// the values NAME-0, NAME-1 and so on, up to 200 a second. A consumer is a member of the group NAME. They stop in an
// orderly way when their input ends, and print a line for each event: sent, ack or got with the value, or error.

const java, librdkafka, franz, sarama = "java", "librdkafka", "franz-go", "sarama"

var (
	libraries = []string{java, librdkafka, franz, sarama}
	// consumers has the new group protocol (KIP-848) too.
	consumers = append(slices.Clip(libraries), java+"-848", librdkafka+"-848")
)

var goApps = sync.OnceValues(func() (string, error) {
	const module = "../clients/programs/go"
	dir, err := external.Cached("mover", []string{module + "/go.mod", module + "/mover/main.go"}, func(dir string) error {
		return external.Download(module, "go", "build", "-o", dir+"/", "./mover")
	})
	return filepath.Join(dir, "mover"), err
})

func appCommand(library string) (*exec.Cmd, error) {
	library, modern := strings.CutSuffix(library, "-848")
	protocol := map[bool]string{false: "classic", true: "consumer"}[modern]
	switch library {
	case java:
		return external.JavaProgram("test/imports/programs/Mover.java", "-Dprotocol="+protocol,
			"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")
	case librdkafka:
		cmd, err := external.PythonProgram("test/imports/programs/mover.py")
		if err == nil {
			cmd.Env = append(cmd.Env, "PROTOCOL="+protocol)
		}
		return cmd, err
	}
	program, err := goApps()
	return exec.Command(program, library), err
}

// app is one run of an application.
type app struct {
	t       *testing.T
	name    string
	input   io.Closer
	process *external.Process
}

func (k *kafkaSide) startApp(t *testing.T, library, role, topic, name string) *app {
	cmd, err := appCommand(library)
	if errors.Is(err, external.ErrNotInstalled) {
		t.Skipf("did not run: %v", err)
	}
	must(t, err)
	cmd.Args, cmd.Dir = append(cmd.Args, role, k.address(), topic, name), t.TempDir()
	a := &app{t: t, name: name}
	a.input, err = cmd.StdinPipe()
	must(t, err)
	a.process, err = external.Start(t, cmd, filepath.Join(cmd.Dir, name+".log"))
	must(t, err)
	return a
}

// apps are runs in the order of their start.
type apps []*app

// startApps starts one application for each library on the topic "orders". Its name is the prefix and the library.
func (k *kafkaSide) startApps(t *testing.T, role, prefix string, libraries ...string) (out apps) {
	for _, library := range libraries {
		out = append(out, k.startApp(t, library, role, "orders", prefix+library))
	}
	return out
}

func (all apps) events(kind string) (values []string) {
	for _, a := range all {
		for line := range strings.Lines(a.process.Log()) {
			if value, ok := strings.CutPrefix(line, kind+" "); ok && strings.HasSuffix(value, "\n") {
				values = append(values, strings.TrimSpace(value))
			}
		}
	}
	return values
}

// await returns when each application has had 200 more events of a kind.
func (all apps) await(kind string) {
	var goals []int
	for _, a := range all {
		goals = append(goals, len(apps{a}.events(kind))+200)
	}
	for i, a := range all {
		a.t.Helper()
		harness.Eventually(a.t, time.Minute, a.name, func() error {
			if n := len(apps{a}.events(kind)); n < goals[i] {
				return fmt.Errorf("%d events %q, want %d", n, kind, goals[i])
			}
			return nil
		})
	}
}

func (all apps) stop() {
	for _, a := range all {
		must(a.t, a.input.Close())
	}
	all.awaitExit()
}

func (all apps) awaitExit() {
	for _, a := range all {
		harness.Eventually(a.t, time.Minute, a.name, func() error {
			if a.process.Runs() {
				return errors.New("it has not stopped")
			}
			return nil
		})
	}
}

// acknowledged returns all values that stopped producers have sent. None may have failed.
func (all apps) acknowledged(t *testing.T) []string {
	t.Helper()
	must(t, sameValues(all.events("ack"), all.events("sent")))
	return all.events("ack")
}

// mustGet waits until each group has got each value once, over all its runs.
func (all apps) mustGet(t *testing.T, want []string) {
	t.Helper()
	groups := map[string]apps{}
	for _, a := range all {
		groups[a.name] = append(groups[a.name], a)
	}
	for name, runs := range groups {
		harness.Eventually(t, time.Minute, "group "+name, func() error { return sameValues(runs.events("got"), want) })
		t.Logf("group %s got each of %d records once; errors: %q", name, len(want), slices.Compact(runs.events("error")))
	}
}

// differences ignores the order.
func differences(got, want []string) (missing, surplus []string) {
	left := map[string]int{}
	for _, v := range want {
		left[v]++
	}
	for _, v := range got {
		if left[v]--; left[v] < 0 {
			surplus = append(surplus, v)
		}
	}
	return slices.DeleteFunc(slices.Clone(want), func(v string) bool { return left[v] <= 0 }), surplus
}

func sameValues(got, want []string) error {
	if missing, surplus := differences(got, want); len(missing)+len(surplus) > 0 || len(want) == 0 {
		return fmt.Errorf("of %d records, %d are missing (%s), and %d repeated or unknown (%s)", len(want), len(missing),
			phrase.SomeOf(missing), len(surplus), phrase.SomeOf(surplus))
	}
	return nil
}

// commit gives groups one offset in all ranges of a topic, as a tool does.
func (k *kafkaSide) commit(topic string, at int64, groups ...string) {
	k.t.Helper()
	var offsets kadm.Offsets
	for i := range k.ends(topic) {
		offsets.Add(kadm.Offset{Topic: topic, Partition: int32(i), At: at, LeaderEpoch: -1, Metadata: "by a tool"})
	}
	for _, group := range groups {
		harness.Eventually(k.t, time.Minute, "a commit of "+group, func() error {
			return k.admin.CommitAllOffsets(k.t.Context(), group, offsets)
		})
	}
}
