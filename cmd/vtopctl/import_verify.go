package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/importverify"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const importVerifyHelp = `Reads all records from both clusters with read_committed, and compares their offsets, keys, values, headers and
timestamps. Each range is compared up to the end that the source has when its turn comes, so producers may keep running.
Compacted topics may differ in replaced records, but not in the last value of a key.

This machine reads the source itself, so it needs the import's login file. The --kafka flags are for this cluster.
Exit codes: 0 equal, 1 a range differs, is behind or cannot be read, 2 usage error or no response, 3 the source refused
or cannot be reached.`

// importVerification is one run of import verify.
type importVerification struct {
	importverify.Verifier
	kafka        kafkaLogin
	from, topics []string
	loginFile    string
}

// verifiedImport is its result.
type verifiedImport struct {
	Name    string               `json:"name"`
	Equal   bool                 `json:"equal"`
	Records int64                `json:"records"`
	Ranges  []importverify.Range `json:"ranges"`
}

func importVerifyCommand(o *options) *cobra.Command {
	v := new(importVerification)
	cmd := &cobra.Command{
		Use: "verify IMPORT", Short: "Compare every record with the source", Long: importVerifyHelp, Args: cobra.ExactArgs(1),
		Example: "  vtopctl import verify old\n  vtopctl import verify old --topics orders --login-file old.toml",
		RunE:    func(cmd *cobra.Command, args []string) error { return v.run(o, cmd, args[0]) },
	}
	f := cmd.Flags()
	f.StringArrayVar(&v.topics, "topics", []string{".*"}, "compare only these topics: names or regular expressions")
	f.Var(input.WordsFlag(&v.from), "from", "Kafka addresses of the source (default: those of the import)")
	f.StringVar(&v.loginFile, "login-file", "",
		"login for the source (default: the import's, in "+imports.DefaultLoginDir+")")
	f.DurationVar(&v.Patience, "patience", 30*time.Second, "how long to wait for a leader, or for the copy to catch up")
	v.kafka.bind(cmd)
	completeWords(cmd, "from") // not the names of nodes
	return cmd
}

func (v *importVerification) run(o *options, cmd *cobra.Command, name string) error {
	all, err := listImports(o, cmd)
	if err != nil {
		return err
	}
	i, err := findImport(all, name)
	if err != nil {
		return err
	}
	if err := v.openSource(i); err != nil {
		return err
	}
	defer v.Source.Close()
	if err := v.openCopy(o, cmd); err != nil {
		return err
	}
	defer v.Copy.Close()
	out := verifiedImport{Name: name}
	if i.Topics, out.Ranges, err = v.choose(cmd.Context(), i); err != nil {
		return err
	}
	out.Ranges = append(out.Ranges, v.compare(o, cmd, i.Topics)...)
	if cmd.Context().Err() != nil {
		return exitf(exitInterrupted, "interrupted")
	}
	bad := slices.DeleteFunc(slices.Clone(out.Ranges), importverify.Range.Equal)
	out.Equal, out.Records = len(bad) == 0, v.Records.Load()
	if err := o.print(cmd, out, func(w io.Writer) { drawVerifiedImport(w, out, bad) }); err != nil || out.Equal {
		return err
	}
	return &exitError{exitFailed, imports.Refuse("vtopctl import status says why a range is behind. A copy that differs "+
		"may have records that the source has lost: save it with vtopctl topic copy before you delete it",
		"the copy is not shown to equal the source")}
}

func (v *importVerification) openSource(i adminapi.Import) (err error) {
	var login imports.Login
	if v.loginFile != "" {
		login, err = imports.ReadLogin(v.loginFile)
	} else if i.Settings.Login != "" {
		login, err = imports.LoginsIn(imports.DefaultLoginDir)(i.Settings.Login)
	}
	if err != nil {
		return usagef("--login-file must name the login for the source: %w", err)
	}
	if err := sourceAddresses(v.from); err != nil {
		return err
	}
	if len(v.from) == 0 {
		v.from = i.Settings.From
	}
	v.Source.ID = i.SourceCluster
	v.Source.Source, err = imports.NewSource(v.from, login.Options())
	return err
}

// openCopy always checks the cluster's id. With the source's address in --bootstrap, all would be equal.
func (v *importVerification) openCopy(o *options, cmd *cobra.Command) error {
	here, err := v.kafka.cluster(o, cmd)
	if err != nil {
		return err
	}
	backups, err := call(o, cmd, adminapi.GetBackups, adminapi.None{})
	if err != nil {
		return notStarted(err)
	}
	client, err := imports.NewSource(here.Bootstrap, here.Options)
	if err != nil {
		return err
	}
	meta, err := client.Metadata(cmd.Context())
	if err == nil && meta.Cluster != backups.ClusterID {
		err = fmt.Errorf("the Kafka addresses belong to cluster %s, want %s", meta.Cluster, backups.ClusterID)
	}
	if err != nil {
		client.Close()
		return &exitError{exitUsage, imports.Refuse(v.kafka.ConnectionHint(), "cannot read the copy: "+err.Error())}
	}
	v.Copy = importverify.Cluster{Source: client, ID: meta.Cluster}
	return nil
}

// choose returns the topics to compare, and a result for each topic of the source that the import should have too.
func (v *importVerification) choose(ctx context.Context,
	i adminapi.Import) (topics []adminapi.ImportedTopic, missing []importverify.Range, _ error) {
	asked, err := imports.Select(strings.Join(v.topics, ","), "")
	selected, selectErr := imports.Select(i.Settings.Topics, i.Settings.Exclude)
	if err = cmp.Or(err, selectErr); err != nil {
		return nil, nil, usagef("%w", err)
	}
	meta, err := v.Source.Metadata(ctx)
	if err = cmp.Or(err, meta.CheckCluster(i.SourceCluster)); err != nil {
		return nil, nil, imports.Explain(err)
	}
	var names []string
	for _, t := range i.Topics {
		if delete(meta.Topics, t.Name); asked.Has(t.Name) {
			topics, names = append(topics, t), append(names, t.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(meta.Topics)) {
		if asked.Has(name) && selected.Has(name) && !meta.Topics[name].Internal {
			names = append(names, name)
			missing = append(missing, importverify.Range{Range: name, Error: "the import has not created this topic"})
		}
	}
	if unused := asked.Unused(names); len(unused) > 0 {
		return nil, nil, usagef("import %s has no topic that matches %s", i.Name, phrase.AnyOf(unused))
	}
	return topics, missing, nil
}

func (v *importVerification) compare(o *options, cmd *cobra.Command,
	topics []adminapi.ImportedTopic) (out []importverify.Range) {
	var total int64
	for _, t := range topics {
		total += int64(len(t.Ranges))
	}
	shown := newWorkBar(o, cmd)
	defer shown.close()
	defer parallel.Background(cmd.Context(), func(ctx context.Context) {
		for range wait.Ticks(ctx, watchEvery) {
			done := v.Ranges.Load()
			shown.show(fmt.Sprintf("%d of %s, %s", done, phrase.Counted(total, "range"),
				display.Counted(v.Records.Load(), "record")), done, total)
		}
	})()
	for _, t := range topics {
		out = append(out, v.Topic(cmd.Context(), t)...)
	}
	return out
}

func drawVerifiedImport(w io.Writer, v verifiedImport, bad []importverify.Range) {
	if len(bad) > 0 {
		table(w, "RANGE RECORDS BEHIND DIFFERENCES FIRST ERROR", bad, func(r importverify.Range) row {
			first := ""
			if r.First != nil {
				first = fmt.Sprintf("offset %d: %s", r.First.Offset, r.First.What)
			}
			return row{r.Range, r.Records, r.Behind, r.Differences, first, r.Error}
		})
	}
	var undecided int64
	for _, r := range v.Ranges {
		undecided += r.Undecided
	}
	drawUndecided(w, undecided)
	fmt.Fprintf(w, "compared %s; equal to the source: %d of %s\n", display.Counted(v.Records, "record"),
		len(v.Ranges)-len(bad), phrase.Counted(len(v.Ranges), "range"))
}
