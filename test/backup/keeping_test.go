//go:build cluster

package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// filesWith returns the files below a directory that contain a text.
func filesWith(dir, text string) (found []string) {
	must(0, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() && strings.Contains(string(must(os.ReadFile(path))), text) {
			found = append(found, path)
		}
		return err
	}))
	return found
}

// A purge removes the records of a deleted topic, and leaves a new topic of that name and every point usable.
func TestPurge_RemovesOnlyTheDeletedTopic(t *testing.T) {
	t.Parallel()
	s := storeAt(t, t.TempDir())
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags()})
	createTopic(c, "orders", 1)
	createTopic(c, "other", 1)
	other := produce(t, client(c), "other", 2)
	key := strings.Fields(produce(t, client(c, plainBatches), "orders", 3)[0])[2]
	ctl(c, "backup", "now")
	contains(t, ctlExit(c, 3, "backup", "purge", "orders"), "only deleted topics")
	ctl(c, "topic", "delete", "orders")
	last := backups(c).Points[len(backups(c).Points)-1]
	createTopic(c, "orders", 1)
	want := produce(t, client(c), "orders", 2)
	ctl(c, "backup", "now")
	if len(filesWith(s.url, key)) == 0 {
		t.Fatal("the store never had the record")
	}
	ctl(c, "backup", "purge", "orders")
	if files := filesWith(s.url, key); len(files) > 0 {
		t.Errorf("the record is still in %q", files)
	}
	contains(t, ctlExit(c, 3, "topic", "undelete", "orders", "--as", "old"), "no backup has")
	contains(t, ctl(c, "backup", "verify", "--deep"), ": 0 broken")
	ctl(c, "restore", "--topic", "orders", "--as", "copy")
	checkRecords(c, "copy", want)
	c = harness.Start(t, harness.Options{Nodes: 1})
	contains(t, ctl(c, "restore", "--from", s.url, "--point", last.Name), "orders was purged")
	checkRecords(c, "other", other)
}

// Another cluster restores a point so slowly that its own cluster deletes the topic and lets the point expire.
func TestRestore_HoldsItsPoint(t *testing.T) {
	t.Parallel()
	s := newFaulty(t)
	source := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags("--backup-interval", "1s", "--backup-keep", "4s")})
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store-credentials", s.credentials}})
	createTopic(source, "orders", 1)
	want := produce(t, client(source), "orders", 3)
	ctl(source, "backup", "now")
	s.refuse(func(r *http.Request) bool {
		return r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/segments/")
	})
	ctl(c, "restore", "--from", s.url, "--no-wait")
	ctl(source, "topic", "delete", "orders", "--no-backup")
	contains(t, ctlExit(source, 3, "backup", "purge", "orders"), "a restore is reading")
	for range 2 { // the second sweep begins after the first has ended
		newest := backups(source).Finished
		source.Eventually(limit, "all points expire", func() error {
			if keys := must(archive.ListPoints(t.Context(), s, vtop.ClusterID{})); keys[0].Index <= newest {
				return errors.New(keys[0].Name())
			}
			return nil
		})
	}
	s.heal()
	var r adminapi.Restore
	c.Eventually(limit, "the restore ends", func() error {
		if c.Nodes[0].CtlJSON(&r, "restore", "status"); r.State == adminapi.RestoreRunning {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	if r.State != adminapi.RestoreDone {
		t.Fatalf("%+v", r)
	}
	checkRecords(c, "orders", want)
	source.Eventually(limit, "the hold ends, and its objects are deleted", func() error { return s.leftovers(t) })
}

func TestSecrets_StayOutOfStateLogsAndArguments(t *testing.T) {
	t.Parallel()
	s := newFaulty(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: []string{"--store", s.url, "--log-level", "trace"},
		Env: []string{"AWS_ACCESS_KEY_ID=" + keyID, "AWS_SECRET_ACCESS_KEY=" + keySecret}})
	createTopic(c, "orders", 1)
	produce(t, client(c), "orders", 1)
	n := c.Nodes[0]
	seen := ctl(c, "backup", "now") + ctl(c, "restore", "--topic", "orders", "--as", "copy") +
		ctlExit(c, 3, "restore", "--from", strings.Replace(s.url, "//", "//"+keyID+":"+keySecret+"@", 1))
	s.refuse(func(*http.Request) bool { return true })
	seen += ctlExit(c, 1, "backup", "now") + ctl(c, "store", "status", "-o", "json") +
		string(must(os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", n.PID()))))
	n.Stop(limit)
	if files := filesWith(n.Dir, keySecret); len(files) > 0 || strings.Contains(seen+n.Log(), keySecret) {
		t.Errorf("the secret is in the files %q, the log, or this output:\n%s", files, seen)
	}
	if len(filesWith(n.Dir, s.url)) == 0 {
		t.Error("the search does not even find the store's URL in the metadata")
	}
}

// One request deletes many topics. They share their last backups, and each can be brought back.
func TestDeleteTopics_ShareTheirLastBackup(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: storeAt(t, t.TempDir()).flags()})
	var names []string
	for i := range 20 {
		names = append(names, fmt.Sprint("orders-", i))
	}
	adm := kadm.NewClient(client(c))
	must(0, must(adm.CreateTopics(t.Context(), 1, 1, nil, names...)).Error())
	want := produce(t, client(c), names[19], 2)
	adm.SetTimeoutMillis(int32(limit.Milliseconds()))
	deleted := must(adm.DeleteTopics(t.Context(), append(names, "never")...))
	for _, name := range names {
		if err := deleted[name].Err; err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := deleted["never"].Err; !errors.Is(err, kerr.UnknownTopicOrPartition) {
		t.Errorf("a topic that does not exist gives %v", err)
	}
	last := slices.DeleteFunc(backups(c).Points, func(p adminapi.Point) bool { return len(p.Deleted) == 0 })
	if len(last) == 0 || len(last) > len(names)/4 { // a point can begin before all requests have arrived
		t.Errorf("%d topics got %d last backups", len(names), len(last))
	}
	ctl(c, "topic", "undelete", names[19])
	checkRecords(c, names[19], want)
}

// The store refuses to delete some points, and later some objects. Each point that it has stays complete, and the
// sweeps catch up afterwards (O3).
func TestSweep_FailedDeletionsLeaveEveryPointUsable(t *testing.T) {
	t.Parallel()
	s := newFaulty(t)
	c := harness.Start(t, harness.Options{Nodes: 1, Flags: s.flags("--backup-interval", "1s", "--backup-keep", "2s")})
	createTopic(c, "orders", 1, "segment.bytes=1048576")
	cl := client(c, plainBatches)
	var want []string
	for _, folder := range []string{"/points/", "/segments/"} {
		var victim atomic.Pointer[string]
		s.refuse(func(r *http.Request) bool {
			if r.Method != http.MethodDelete || !strings.Contains(r.URL.Path, folder) {
				return false
			}
			victim.CompareAndSwap(nil, &r.URL.Path)
			return *victim.Load() == r.URL.Path
		})
		c.Eventually(limit, "a sweep fails", func() error {
			want = append(want, produce(t, cl, "orders", 30)...) // a segment replaces three slices
			ctl(c, "backup", "now")
			if stuck := backups(c).Stuck; !strings.Contains(stuck, folder) {
				return fmt.Errorf("the last sweep ended with %q", stuck)
			}
			return nil
		})
		contains(t, ctl(c, "backup", "verify", "--deep", "--from", s.url, "--store-credentials", s.credentials), ": 0 broken")
	}
	s.heal()
	c.Eventually(limit, "the sweeps catch up", func() error { return s.leftovers(t) })
	ctl(c, "restore", "--topic", "orders", "--as", "copy")
	checkRecords(c, "copy", want)
}
