package main

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/volatile"
	"github.com/vtop-log/vtop/internal/node"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// This file finds the settings of an old node with which this build would not start. The check may not have been given
// those settings, or not all of them, so it also uses the metadata and asks the running node.

// findings are the part of a rehearsal that concerns the settings.
type findings struct {
	// Refusals say why this build would not start, each with its remedy.
	Refusals []string `json:"refusals,omitempty"`
	// Notes don't prevent the upgrade.
	Notes []string `json:"notes,omitempty"`
	// Unchecked names what the check could not find out.
	Unchecked []string `json:"unchecked,omitempty"`
}

const howToCheck = "run the check with the node's --config, with all of its flags and VTOP_ variables, and with " +
	"--store as an absolute path"

type settingsCheck struct {
	findings
	given config
	state *fsm.State
	node  *fsm.Node
	// complete is true if the given settings are evidently those of the node.
	complete, running bool
	// local and backups are nil unless the running node has returned them. Its own certificate cannot ask for backups.
	local   *adminapi.Local
	backups *adminapi.Backups
}

func checkSettings(ctx context.Context, c config, state *fsm.State, old *fsm.Node, running bool) findings {
	s := &settingsCheck{given: c, state: state, node: old, running: running}
	listeners, _ := c.Listeners() // invalid settings are not those of the node
	notJustDefaults := c.KafkaAddr != node.Defaults().KafkaAddr || c.sources["data-dir"] != ""
	s.complete = notJustDefaults && len(listeners) > 0 && listeners[0].Advertised() == old.Addresses.Kafka
	if running {
		s.ask(ctx)
	}
	for _, err := range c.Hazards() {
		s.refuse(c.sources.explain(err))
	}
	s.checkListeners(ctx, listeners)
	s.checkMemory()
	s.checkStorePlace()
	s.noteBackupKey()
	s.noteBootstrap()
	return s.findings
}

// ask ignores errors: the checks say what they lack.
func (s *settingsCheck) ask(ctx context.Context) {
	admin, err := adminClient(s.node.Addresses.Admin, s.given.TLSFiles)
	if err != nil {
		return
	}
	defer admin.Close()
	if local, err := adminapi.GetLocal.Call(ctx, admin, adminapi.LocalRequest{}); err == nil {
		s.local = local
	}
	if s.given.TLSFiles.Cert != "" && s.complete {
		return // the node would audit a refusal of its own certificate
	}
	if backups, err := adminapi.GetBackups.Call(ctx, admin, adminapi.None{}); err == nil {
		s.backups = backups
	}
}

// refuse adds a refusal, unless one with the same beginning was found in another way.
func (s *settingsCheck) refuse(err error) {
	subject, _, _ := strings.Cut(err.Error(), ", so ")
	if !slices.ContainsFunc(s.Refusals, func(text string) bool { return strings.HasPrefix(text, subject) }) {
		s.Refusals = append(s.Refusals, err.Error())
	}
}

func (s *settingsCheck) unchecked(format string, args ...any) {
	if !s.complete {
		s.Unchecked = append(s.Unchecked, fmt.Sprintf(format, args...))
	}
}

// checkListeners tries each Kafka listener without a login, unless the given settings allow such clients.
func (s *settingsCheck) checkListeners(ctx context.Context, given []*node.Listener) {
	addrs := []string{s.node.Addresses.Kafka}
	if s.node.MoreKafka != "" {
		addrs = append(addrs, strings.Split(s.node.MoreKafka, ",")...)
	}
	for i, addr := range addrs {
		if addr == "" || s.allowsAnonymous(given, i) {
			continue
		}
		const question = "whether the Kafka listener at %s requires a login, or is bound to loopback (%s)"
		if !s.running {
			s.unchecked(question, addr, "the node is stopped")
			continue
		}
		port, err := probeKafka(ctx, addr, i)
		if s.complete && i < len(given) && (port.bind == "" || !node.Loopback(given[i].KafkaAddr)) {
			addr, port.bind = given[i].KafkaAddr, given[i].KafkaAddr // as Hazards names it
		}
		switch {
		case err != nil:
			s.unchecked(question, addr, err)
		case !port.anonymous || port.hasLogins: // with logins, only --kafka-allow-anonymous admits such a client
		case port.bind == "" && node.Loopback(addr):
			s.unchecked(question, addr, "it does not show its settings")
		case port.bind == "" || !node.Loopback(port.bind):
			s.refuse(fmt.Errorf("%w. If the node has that setting already, pass it to this check too",
				node.OpenListener(cmp.Or(port.bind, addr), i+1, len(addrs))))
		}
	}
}

// allowsAnonymous also understands settings that lack the addresses of the listeners.
func (s *settingsCheck) allowsAnonymous(given []*node.Listener, position int) bool {
	if position < len(given) {
		return given[position].Kafka.Logins.AllowAnonymous
	}
	c := s.given.Config
	c.KafkaAddr, c.Advertise.Kafka = s.node.Addresses.Kafka+","+s.node.MoreKafka, ""
	all, _ := c.Listeners()
	return position < len(all) && all[position].Kafka.Logins.AllowAnonymous
}

func (s *settingsCheck) checkMemory() {
	switch {
	case s.given.Throwaway:
	case s.local == nil:
		s.unchecked("whether --journal-dir or --store is in memory")
	default:
		for _, dir := range s.local.VolatileDirs {
			if dir.Setting != volatile.DataDir { // Hazards has looked at it
				s.refuse(node.InMemory(volatile.Dir(dir)))
			}
		}
	}
}

// checkStorePlace uses the store that the node names, or else looks for this cluster's backups in the data directory.
func (s *settingsCheck) checkStorePlace() {
	c, complete := s.given.Config, s.complete
	dir := strings.TrimPrefix(c.Backup.URL, "file://")
	switch {
	case s.backups != nil:
		c.Backup.URL = s.backups.Store
	case filepath.IsAbs(dir), strings.Contains(dir, ":"), dir == "" && s.state.Backups().Last.ID == 0 && s.complete:
		return
	default:
		complete = false // the node has a store in another setting, or relative to another working directory
		c.Backup.URL = findStore(c.DataDir, s.state.Cluster().ID.String())
	}
	if err := c.CheckStorePlace(); err != nil {
		s.refuse(err)
	} else if !complete && (s.backups == nil || filepath.IsAbs(c.Backup.URL)) {
		s.Unchecked = append(s.Unchecked, "whether --store overlaps --journal-dir, contains --data-dir, or is a link to it")
	}
}

// findStore returns the directory at or below dir that has the backups of a cluster, or "".
func findStore(dir, cluster string) (store string) {
	_ = fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error { // it returns no error
		switch {
		case err != nil || !entry.IsDir():
		case path == "store/ranges":
			return fs.SkipDir
		case entry.Name() == cluster:
			store = filepath.Join(dir, filepath.Dir(path))
			return fs.SkipAll
		}
		return nil
	})
	return store
}

func (s *settingsCheck) noteBackupKey() {
	users, c := len(slices.Collect(s.state.Access().Users())), s.given
	hasStore := c.Backup.URL != "" || s.state.Backups().Last.ID != 0
	switch {
	case users == 0 || !hasStore || c.BackupWithoutPasswords:
	case s.backups != nil && (s.backups.Store == "" || s.backups.UsersWithoutPassword == 0):
	case s.backups == nil && c.BackupKeyFile != "":
	case s.backups == nil && !s.complete:
		s.unchecked("whether the node has a --backup-key-file")
	default:
		s.Notes = append(s.Notes, fmt.Sprintf("the backups lack the passwords of %s. The node will start, and vtopctl "+
			"status will report it: %s after the upgrade", phrase.Counted(users, "user"), archive.KeyRemedy))
	}
}

func (s *settingsCheck) noteBootstrap() {
	expect := 0
	if s.local != nil {
		expect = s.local.BootstrapExpect
	}
	if expect == 0 && s.complete {
		expect = s.given.BootstrapExpect
	}
	if expect > 0 && !s.given.Throwaway {
		s.Notes = append(s.Notes, fmt.Sprintf("--bootstrap-expect %d forms a cluster only with --throwaway. This node is "+
			"not affected, but empty nodes with its settings wait for vtopctl cluster init", expect))
	}
}
