package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func importCommand(o *options) *cobra.Command {
	return parentCommand("import", "Move topics and groups from a running Kafka or vtop, with the same offsets",
		importPlanCommand(o), importStartCommand(o), importStatusCommand(o), importVerifyCommand(o),
		importRulesCommand(o, "ACL", adminapi.CopyACLs), importRulesCommand(o, "quota", adminapi.CopyQuotas),
		importMoveGroupCommand(o), importFinishCommand(o), importCancelCommand(o))
}

const importStartHelp = `Creates the selected topics, and keeps copying their committed records to the same offsets. New topics, ranges and
settings follow within 30 seconds, and what the source deletes of a range is deleted here too. Groups wait for
import move-group, and producers for import finish. Nothing is written to the source.

For TLS or a password, put a file such as old.toml into --import-logins on every node, and pass --login old:
  tls = true                # or tls-ca = "ca.pem"; tls-cert and tls-key add a client certificate
  tls-host-check = "strict" # or "common-name" for a certificate with its name only in the CN, or "off"
  user = "vtop-import"      # it needs Read and DescribeConfigs on the topics, and Describe on the cluster and groups
  password = "..."
  sasl-mechanism = "PLAIN"  # or SCRAM-SHA-256 or SCRAM-SHA-512

With the name of a running import, it changes the settings that you give, and keeps the others. Copies that a
cancellation or a restore has left continue where they end.

Exit codes: 0 started, 1 started with a problem, 2 usage error or no response, 3 refused, 130 stopped waiting.`

// importFlags are those of import start.
type importFlags struct {
	adminapi.ImportSettings
	topics, exclude            []string
	resetExclude, dryRun, wait bool
}

func importStartCommand(o *options) *cobra.Command {
	w, given := &waiter{options: o}, new(importFlags)
	cmd := &cobra.Command{
		Use: "start IMPORT", Short: "Start an import, or change its settings", Long: importStartHelp,
		Args: cobra.ExactArgs(1),
		Example: `  vtopctl import start old --from kafka1:9092,kafka2:9092 --topics 'orders,billing-.*' --wait
  vtopctl import start old --from kafka1:9093 --login old --topics '.*' --exclude 'tmp-.*' --dry-run
  vtopctl import start old --max-rate 50MB/s`,
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := given.request(o, cmd, args[0])
			if err != nil {
				return err
			}
			started, err := call(o, cmd, adminapi.StartImport, req)
			if err != nil {
				return notStarted(err)
			}
			if err := o.print(cmd, started, func(w io.Writer) { drawImportStart(w, started) }); err != nil || req.DryRun {
				return err
			}
			return followImport(w, cmd, started, given.wait)
		},
	}
	f := cmd.Flags()
	given.addSourceFlags(cmd)
	f.StringArrayVar(&given.exclude, "exclude", nil, "topics to leave out in addition to earlier ones, as for --topics")
	f.BoolVar(&given.resetExclude, "reset-exclude", false, "forget the earlier values of --exclude")
	f.IntVar(&given.Replicas, "replicas", 0, "replication factor of new topics (default: this cluster's)")
	f.Var(input.RateFlag(&given.MaxRate), "max-rate", "fixed limit for each node, such as 50MB/s; 0 yields to its clients")
	f.Lookup("max-rate").DefValue = "0" // so that the help omits it
	f.BoolVar(&given.SkipMissed, "skip-missed", false, "continue if the source deletes records that a moved group needs")
	f.BoolVar(&given.dryRun, "dry-run", false, "check the source from every node, and list the topics")
	f.BoolVar(&given.wait, "wait", false, "show the progress until the copy has caught up")
	w.addFlags(cmd, "")
	return cmd
}

func (f *importFlags) addSourceFlags(cmd *cobra.Command) {
	set := cmd.Flags()
	set.Var(input.WordsFlag(&f.From), "from", "Kafka addresses of the source, as the nodes reach it")
	set.Var(input.TextFlag(&f.Login), "login", "a file in the nodes' --import-logins (default: no TLS and no user)")
	set.StringArrayVar(&f.topics, "topics", nil, "names, or regular expressions for complete names, separated by commas")
	completeWords(cmd, "from") // not the names of nodes
}

// request puts the flags on top of the settings of a running import.
func (f *importFlags) request(o *options, cmd *cobra.Command, name string) (req adminapi.ImportRequest, _ error) {
	if input.CheckTopic(name, false) != nil {
		return req, usagef("import %q: want a name of letters, digits, dots, dashes and underscores", name)
	}
	if f.MaxRate != 0 && f.MaxRate < minRate {
		return req, usagef("--max-rate %s is too low: want 0, or %s or more", rateText(f.MaxRate), rateText(minRate))
	}
	if err := sourceAddresses(f.From); err != nil {
		return req, err
	}
	all, err := listImports(o, cmd)
	if err != nil {
		return req, err
	}
	if running, err := findImport(all, name); err == nil {
		req.ImportSettings = running.Settings
	}
	req.Name, req.DryRun = name, f.dryRun
	ifChanged(cmd, "from", &req.From, f.From)
	ifChanged(cmd, "login", &req.Login, f.Login)
	ifChanged(cmd, "topics", &req.Topics, strings.Join(f.topics, ","))
	if f.resetExclude {
		req.Exclude = ""
	}
	for _, list := range f.exclude {
		if list = input.Clean(list); !strings.Contains(","+req.Exclude+",", ","+list+",") {
			req.Exclude = strings.Trim(req.Exclude+","+list, ",")
		}
	}
	ifChanged(cmd, "replicas", &req.Replicas, f.Replicas)
	ifChanged(cmd, "max-rate", &req.MaxRate, f.MaxRate)
	ifChanged(cmd, "skip-missed", &req.SkipMissed, f.SkipMissed)
	if len(req.From) == 0 || req.Topics == "" {
		return req, usagef("import %s needs --from HOST:PORT and --topics; '.*' selects all topics", name)
	}
	return req, nil
}

func ifChanged[T string | []string | int | int64 | bool](cmd *cobra.Command, flag string, setting *T, value T) {
	if cmd.Flags().Changed(flag) {
		*setting = value
	}
}

// sourceAddresses cleans the values of --from in place.
func sourceAddresses(from []string) (err error) {
	for i := range from {
		if from[i], err = input.Address(from[i], "9092"); err != nil {
			return usagef("--from: %w", err)
		}
	}
	return nil
}

func listImports(o *options, cmd *cobra.Command) (*adminapi.Imports, error) {
	all, err := call(o, cmd, adminapi.ListImports, adminapi.ImportsRequest{})
	if fleet.HasCode(err, adminapi.CodeNotFound) {
		return nil, usagef("the node runs an older release, which has no imports: upgrade the cluster first")
	}
	return all, notStarted(err)
}

func findImport(all *adminapi.Imports, name string) (adminapi.Import, error) {
	if i := slices.IndexFunc(all.Imports, func(i adminapi.Import) bool { return i.Name == name }); i >= 0 {
		return all.Imports[i], nil
	}
	return adminapi.Import{}, exitf(exitFailed, "import %q not found: vtopctl import status lists the imports", name)
}

func drawImportStart(w io.Writer, s *adminapi.ImportStart) {
	fmt.Fprintf(w, "import %s: %s with %s from cluster %s\n", s.Name,
		phrase.Counted(len(s.NewTopics)+len(s.ContinuedTopics), "topic"), phrase.Counted(s.Ranges, "range"),
		plain.Text(s.SourceCluster))
	drawNames(w, "new: ", s.NewTopics)
	drawNames(w, "continued: ", s.ContinuedTopics)
	for _, note := range s.Notes {
		fmt.Fprint(w, wrapped("note: ", note))
	}
	if s.Ranges > 0 {
		fmt.Fprintln(w, "the topics are closed to producers and groups, and lose the records that the source deletes")
	}
	if s.DryRun {
		fmt.Fprintln(w, "dry run: nothing was changed")
	}
}

func drawNames(w io.Writer, label string, names []string) {
	if len(names) > 0 {
		fmt.Fprint(w, wrapped(label, strings.Join(names, ", ")))
	}
}

// cancelledImport is the output of import cancel.
type cancelledImport struct {
	Name        string   `json:"name"`
	Topics      []string `json:"topics"`
	MovedGroups []string `json:"moved_groups"`
	DryRun      bool     `json:"dry_run"`
}

func importCancelCommand(o *options) *cobra.Command {
	var out cancelledImport
	cmd := &cobra.Command{
		Use: "cancel IMPORT", Short: "Stop copying and watching, and keep what was copied", Args: cobra.ExactArgs(1),
		Long: `Stops copying. The topics keep their records, without retention, and stay closed to producers.
import start continues them, and topic delete removes them. For opened topics, it only ends the watch of the source.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			all, err := listImports(o, cmd)
			if err != nil {
				return err
			}
			i, err := findImport(all, args[0])
			for _, t := range i.Topics {
				out.Topics = append(out.Topics, t.Name)
			}
			if out.Name, out.MovedGroups = args[0], i.MovedGroups; !out.DryRun {
				out.Topics, err = call(o, cmd, adminapi.CancelImport, adminapi.ImportName{Name: out.Name})
			}
			if err != nil {
				return err
			}
			return o.print(cmd, out, out.draw)
		},
	}
	cmd.Flags().BoolVar(&out.DryRun, "dry-run", false, "show the effect, and change nothing")
	return cmd
}

func (c cancelledImport) draw(w io.Writer) {
	if c.DryRun {
		fmt.Fprintln(w, "dry run: nothing was changed. After a cancellation, the source is neither copied nor watched")
	} else {
		fmt.Fprintf(w, "import %s cancelled\n", c.Name)
	}
	if drawIdleTopics(w, c.Topics); len(c.Topics) > 0 {
		drawNames(w, "moved groups, which get no new records of them: ", c.MovedGroups)
	}
}

func drawIdleTopics(w io.Writer, names []string) {
	if drawNames(w, "closed to producers, and not being copied: ", names); len(names) > 0 {
		fmt.Fprintln(w, "vtopctl import start continues those that have their original names; topic delete removes them")
		fmt.Fprintln(w, "if their source is lost, vtopctl import finish --force --topics opens them")
	}
}
