package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/habits"
	"github.com/vtop-log/vtop/internal/base/doctest"
)

func shellWords(line string) []string { return doctest.Calls("vtopctl", "vtopctl "+line)[0] }

// habitLines returns the rows of a file in testdata, which have the form "TYPED => EXPECTED".
func habitLines(t *testing.T, file string) (rows [][2]string) {
	for line := range strings.Lines(doctest.Read(t, "cmd/vtopctl/testdata/"+file)) {
		if typed, want, ok := strings.Cut(strings.TrimSpace(line), " => "); ok && typed[0] != '#' {
			rows = append(rows, [2]string{typed, want})
		}
	}
	if len(rows) == 0 {
		t.Fatalf("%s has no rows", file)
	}
	return rows
}

// parseLine checks a command line as cobra does before it runs the command.
func parseLine(root *cobra.Command, args []string) error {
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	if err := cmd.ParseFlags(rest); err != nil || cmd.Flags().Changed("help") {
		return err
	} else if err := cmd.ValidateRequiredFlags(); err != nil {
		return err
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

func TestHabits_Translated(t *testing.T) {
	for _, row := range habitLines(t, "habits_translated.txt") {
		root := rootCommand()
		got, err := habits.Rewrite(root, shellWords(row[0]))
		if err != nil || !slices.Equal(got, shellWords(row[1])) {
			t.Errorf("%s: got %q, %v; want %s", row[0], got, err, row[1])
		} else if err := parseLine(root, got); err != nil {
			t.Errorf("%s: %q: %v", row[0], got, err)
		}
	}
}

func TestHabits_RefusedWithOurName(t *testing.T) {
	for _, row := range habitLines(t, "habits_refused.txt") {
		got, err := habits.Rewrite(rootCommand(), shellWords(row[0]))
		if exitCode(err) != exitUsage || !strings.Contains(err.Error(), row[1]) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: got %q, %v; want a usage error with %q, and no password", row[0], got, err, row[1])
		}
	}
}

// Lines of our own stay as they are, also where a name or a value looks like a habit.
func TestHabits_OwnLinesAreUnchanged(t *testing.T) {
	for _, line := range []string{
		"topic consume -f json", "topic consume -f ls -o json", "topic consume t -fn 5 --range 1,200", "topic delete rm",
		"topic consume t --grep -o -k -X", "topic consume t -ik --topic", "topic consume t --regex a --format json",
		"topic produce t --value --dry -f habits_test.go", "topic produce t --key=--topic --value '%v'",
		"topic trim t -o=1 --help", "topic trim-prefix t -p 1 --before 5 -o json", "group delete -- --group",
		"group offsets reset g t --to 1200", "group list --topic ls", "--endpoint consume topic list", "-o json status",
		"restore --from ls --topic rm", "repair orders/0 --node add --add", "balance --dry-run", "transactions list",
		"acl remove --topic t --group g", "quota set --user u --produce 1MB/s", "help topic", "help queues", "topic",
		"topic create t --partitions 3 --replication-factor 1", "topic consume t --brokers b", "__complete consume x",
	} {
		if got, err := habits.Rewrite(rootCommand(), shellWords(line)); err != nil || !slices.Equal(got, shellWords(line)) {
			t.Errorf("%s: got %q, %v", line, got, err)
		}
	}
}

var nameInHint = regexp.MustCompile(`vtopctl(?: [a-z][a-z-]*)*|--[a-z][a-z-]*`)

func TestHabits_HintsNameWhatExists(t *testing.T) {
	root := rootCommand()
	for _, hint := range habits.Hints() {
		own, rest, _ := root.Find(strings.Fields(hint.Command))
		if len(rest) > 0 {
			t.Errorf("rules for the unknown command %q", hint.Command)
		}
		named := own
		for _, name := range nameInHint.FindAllString(hint.Text, -1) {
			if flag, ok := strings.CutPrefix(name, "--"); ok {
				if named.Flag(flag) == nil && own.Flag(flag) == nil {
					t.Errorf("%q: %s has no flag %s", hint.Text, named.CommandPath(), name)
				}
				continue
			}
			named, rest, _ = root.Find(strings.Fields(name)[1:])
			if len(rest) == 0 {
				continue
			}
			_, isTopic := helpLayout.Topic(rest[0])
			if named.HasSubCommands() && named.Use == named.Name() && rest[0] != "to" || named.Name() == "help" && !isTopic {
				t.Errorf("%q: %s has no command or topic %q", hint.Text, named.CommandPath(), rest[0])
			}
		}
	}
}
