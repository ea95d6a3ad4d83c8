package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// rehearsal is the result of vtopd upgrade-check.
type rehearsal struct {
	Safe bool `json:"safe"`
	// Difference is the first thing that this build reads differently, or not at all.
	Difference string `json:"difference,omitempty"`
	Node       string `json:"node"`
	Running    bool   `json:"running"`
	// OldVersion is that of the node's last start.
	OldVersion string              `json:"old_version"`
	NewVersion string              `json:"new_version"`
	Files      []storage.FileCount `json:"files"`
	// Migrates is true for data format 1, whose upgrade needs a stop of the cluster.
	Migrates bool `json:"migrates"`
	// Renamed has the new names of the topics that the migration renames.
	Renamed map[string]string `json:"renamed_topics,omitempty"`
	// Index is that of the last Raft command that was applied.
	Index uint64 `json:"index"`
	// Compared lists the Raft indexes at which both builds have the same state hash.
	Compared []uint64 `json:"compared_indexes"`
	findings
}

func upgradeCheckCommand() *cobra.Command {
	c, output := defaults(), "text"
	cmd := &cobra.Command{
		Use:   "upgrade-check --data-dir DIR",
		Short: "Check that this vtopd can take over from an older one, without changing anything",
		Long: `Rehearses an upgrade. Run it with the new vtopd on the machine of an old node, which may be running or stopped.

It decodes every kind of file, and applies a temporary copy of the node's Raft log. It compares the resulting state hash
with the old version's: with each snapshot, and with the running node, which it asks on its admin port. If that port
uses TLS, pass the node's --config, or --tls-cert, --tls-key and --tls-ca. It writes nothing to the data directory.

It also names each setting with which this vtopd would not start. Give it the node's --config, and any flags and
variables that the node has. Without them, it asks the running node, tries its Kafka ports without a login, and lists
what it could not check.

Exit codes: 0 safe to upgrade, 1 a difference or a refused setting, 2 usage error, or the check could not run.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := loadForCheck(cmd.Flags(), &c); err != nil {
				return fmt.Errorf("%w: %w", errUsage, err)
			}
			if output != "text" && output != "json" {
				return fmt.Errorf("%w: -o %s: want text or json", errUsage, output)
			}
			r := &rehearsal{NewVersion: cli.Version(), Files: []storage.FileCount{}, Compared: []uint64{}}
			err := r.run(cmd.Context(), c)
			if errors.Is(err, errUsage) {
				return errors.Join(err, r.refused())
			} else if couldNotRun(err, c.DataDir) {
				return fmt.Errorf("%w: the check could not run: %w; run it as the user of vtopd, with room for a copy of "+
					"raft/ in TMPDIR", errUsage, err)
			}
			return r.report(cmd.OutOrStdout(), output, err)
		},
	}
	settings := pflag.NewFlagSet("", pflag.ContinueOnError)
	bindFlags(settings, &c)
	settings.VisitAll(func(f *pflag.Flag) {
		f.Hidden = !slices.Contains([]string{"data-dir", "config", "tls-cert", "tls-key", "tls-ca"}, f.Name)
	})
	cmd.Flags().AddFlagSet(settings)
	cmd.Flags().VarP(input.KeywordFlag(&output), "output", "o", "output format: text or json")
	return cmd
}

// couldNotRun reports whether an error says nothing about the node: access was denied, or a temporary file failed.
func couldNotRun(err error, dataDir string) bool {
	file, isFile := errors.AsType[*fs.PathError](err)
	if !isFile {
		return false
	}
	inside, _ := filepath.Rel(dataDir, file.Path)
	return errors.Is(err, fs.ErrPermission) || !filepath.IsLocal(inside)
}

// loadForCheck reads the settings, of which the check needs only a few.
func loadForCheck(flags *pflag.FlagSet, c *config) error {
	if err := merge(flags, c, os.LookupEnv); err != nil {
		return err
	}
	if c.DataDir == "" {
		return errors.New("--data-dir is missing: name the data directory of the old node")
	}
	switch _, err := os.Stat(filepath.Join(c.DataDir, "store", "identity")); {
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w: run the check as the user that runs vtopd", err)
	case err != nil:
		return fmt.Errorf("%s is not the data directory of a node: %w", c.DataDir, err)
	}
	return nil
}

// run returns the first difference, or an errUsage if it cannot check.
func (r *rehearsal) run(ctx context.Context, c config) error {
	if err := configfile.CheckPrivate(c.TLSFiles.Key, "a private key"); err != nil {
		return fmt.Errorf("--tls-key: %w", err)
	}
	dir, err := cluster.NewRehearsal(c.DataDir)
	if err != nil {
		return err
	}
	defer dir.Close()
	r.Running, r.Migrates = dir.Running(), dir.Migrates
	files, err := dir.CheckFiles()
	if err != nil {
		return err
	}
	r.Files = files
	replay, err := dir.Replay(math.MaxUint64)
	if err != nil {
		return err
	}
	r.note(replay)
	r.Renamed = dir.Renamed
	node, registered := replay.State.Node(replay.Node)
	if !registered {
		node = new(fsm.Node) // only the given settings can be checked
	}
	r.findings = checkSettings(ctx, c, replay.State, node, r.Running && registered)
	if !registered || !r.Running {
		return nil
	}
	// The node's current state is beyond the copy, so the log is copied again after the answer.
	old, err := askStateHash(ctx, node.Addresses.Admin, c.TLSFiles, r.Node)
	if err != nil {
		return fmt.Errorf("%w: node %s is running, but its state hash is not available: %w", errUsage, r.Node, err)
	}
	if replay, err = dir.Replay(uint64(old.Index)); err != nil {
		return err
	}
	r.note(replay)
	if hex.EncodeToString(replay.Hash[:]) != old.Hash {
		return fmt.Errorf("the metadata differs at index %d: this build computes the state hash %x, but the running "+
			"node has %s", old.Index, replay.Hash, old.Hash)
	}
	r.Compared = append(r.Compared, uint64(old.Index))
	return nil
}

func (r *rehearsal) note(replay *meta.Replay) {
	r.Node, r.Index = string(replay.Node), replay.State.Index()
	r.Compared = append([]uint64{}, replay.Snapshots...)
	if node, registered := replay.State.Node(replay.Node); registered {
		r.OldVersion = node.Version
	}
}

func adminClient(addr string, files tlsid.Files) (*adminapi.Client, error) {
	if files.Cert == "" {
		return adminapi.NewClient(addr, nil), nil
	}
	id, err := tlsid.Load(files)
	if err != nil {
		return nil, fmt.Errorf("--tls-cert, --tls-key, --tls-ca: %w", err)
	}
	return adminapi.NewClient(addr, id), nil
}

// askStateHash asks a running node for the hash of its current state.
func askStateHash(ctx context.Context, addr string, files tlsid.Files, node string) (*adminapi.StateHash, error) {
	admin, err := adminClient(addr, files)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	// A node that has passed the index hashes its current state. Release 0.1 requires both parameters.
	hash, err := adminapi.HashState.Call(ctx, admin, adminapi.StateHashRequest{Index: 1, WaitMS: 1})
	switch {
	case err != nil && files.Cert == "":
		return nil, fmt.Errorf("%w; if the admin port uses TLS, pass the node's --config or --tls-* flags", err)
	case err != nil:
		return nil, err
	case hash.Node != node:
		return nil, fmt.Errorf("its admin address %s is in use by node %q", addr, hash.Node)
	case hash.Index == 0:
		return nil, errors.New("it has applied no metadata yet; wait until it is ready, or stop it")
	}
	return hash, nil
}

// report prints the result. It returns an error if there is a difference or a refusal.
func (r *rehearsal) report(out io.Writer, output string, difference error) error {
	if difference != nil {
		r.Difference = difference.Error()
		difference = errors.New("not safe to upgrade: " + r.Difference) // not wrapped, so that the exit code is 1
	}
	failure := errors.Join(difference, r.refused())
	if r.Safe = failure == nil; output == "json" {
		encoder := json.NewEncoder(out)
		encoder.SetIndent("", "  ")
		return errors.Join(encoder.Encode(r), failure)
	}
	if difference == nil {
		r.draw(out)
	}
	return failure
}

func (r *rehearsal) refused() error {
	if len(r.Refusals) == 0 {
		return nil
	}
	return errors.New("not safe to upgrade, because this version would not start:\n" + strings.Join(r.Refusals, "\n"))
}

func (r *rehearsal) draw(out io.Writer) {
	var files []string
	for _, f := range r.Files {
		files = append(files, fmt.Sprintf("%d %s", f.Files, f.Kind))
	}
	condition := "stopped"
	if r.Running {
		condition = "running"
	}
	fmt.Fprintf(out, "node      %s, %s\n", r.Node, condition)
	fmt.Fprintf(out, "versions  from %s to %s\n", r.OldVersion, r.NewVersion)
	fmt.Fprintf(out, "files     decoded %s\n", strings.Join(files, ", "))
	fmt.Fprintf(out, "metadata  applied the Raft log up to index %d\n", r.Index)
	if len(r.Compared) > 0 {
		fmt.Fprintf(out, "hash      equal to the old version's at index %s\n",
			strings.ReplaceAll(strings.Trim(fmt.Sprint(r.Compared), "[]"), " ", ", "))
	} else {
		fmt.Fprintln(out, "hash      not compared: the node is stopped, and has no snapshot to compare with. To compare, "+
			"run the check while the node runs")
	}
	if r.Migrates {
		fmt.Fprintln(out, "format    1 (release 0.1): stop all nodes before you start this version on any of them. "+
			"There is no way back")
	}
	for _, name := range slices.Sorted(maps.Keys(r.Renamed)) {
		fmt.Fprintf(out, "topic     %s will be renamed to %s: change its clients\n", name, r.Renamed[name])
	}
	for _, note := range r.Notes {
		fmt.Fprintln(out, "note     ", note)
	}
	for _, text := range r.Unchecked {
		fmt.Fprintln(out, "unchecked", text)
	}
	verdict := "safe to upgrade"
	if len(r.Unchecked) > 0 {
		fmt.Fprintln(out, "          To check that,", howToCheck)
		verdict += ", except for what is unchecked"
	}
	if r.Safe {
		fmt.Fprintln(out, "\n"+verdict)
	}
}
