package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/habits"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/helppage"
	"github.com/vtop-log/vtop/internal/base/doctest"
)

func helpText(t *testing.T, name string) string {
	var out strings.Builder
	root := rootCommand()
	root.SetOut(&out)
	root.SetArgs(strings.Fields("help " + name))
	if err := root.Execute(); err != nil {
		t.Fatalf("help %s: %v", name, err)
	}
	return out.String()
}

// allCommands returns cmd and the commands below it by their paths.
func allCommands(cmd *cobra.Command) map[string]*cobra.Command {
	all := map[string]*cobra.Command{}
	for queue := []*cobra.Command{cmd}; len(queue) > 0; queue = append(queue[1:], queue[0].Commands()...) {
		all[strings.Join(strings.Fields(queue[0].CommandPath())[1:], " ")] = queue[0]
	}
	return all
}

// helpPages returns the help of each command and topic.
func helpPages(t *testing.T) map[string]string {
	pages := map[string]string{}
	for path := range allCommands(rootCommand()) {
		pages[path] = helpText(t, path)
	}
	for _, topic := range helpTopics {
		pages[topic.Name] = helpText(t, topic.Name)
	}
	return pages
}

// example matches an indented command line, without the explanation that may follow it after two blanks.
var example = regexp.MustCompile(`(?m)^  ((?:\S.* \| )?vtopctl(?: \S+)*)`)

func TestHelp_ExamplesParse(t *testing.T) {
	texts, checked := map[string]string{}, 0
	for path, cmd := range allCommands(rootCommand()) {
		texts[path] = cmd.Long + "\n" + cmd.Example
	}
	for _, topic := range helpTopics {
		texts[topic.Name] = topic.Text
	}
	for name, text := range texts {
		for _, m := range example.FindAllStringSubmatch(text, -1) {
			for _, args := range doctest.Calls("vtopctl", strings.TrimSuffix(m[1], " ...")) {
				root := rootCommand()
				ours, err := habits.Rewrite(root, args)
				if checked++; err != nil || name != "rpk" && !slices.Equal(ours, args) {
					t.Errorf("help %s: %q becomes %q, %v", name, args, ours, err)
				} else if err := parseLine(root, ours); err != nil {
					t.Errorf("help %s: %q: %v", name, args, err)
				}
			}
		}
	}
	if checked < 100 {
		t.Errorf("found only %d examples", checked)
	}
}

func TestHelp_PagesAreShort(t *testing.T) {
	for name, text := range helpPages(t) {
		most := 62
		if name == "" {
			most = 70 // it has a line for each command
		}
		if n := strings.Count(text, "\n"); n > most {
			t.Errorf("help %s has %d lines, want at most %d: move details to a topic", name, n, most)
		}
	}
}

// Each flag is on the page of its command, or on a page to which that one points.
func TestHelp_ListsEveryFlag(t *testing.T) {
	pages := helpPages(t)
	for path, cmd := range allCommands(rootCommand()) {
		text, all := pages[path], helpText(t, "--all "+path)
		for _, m := range regexp.MustCompile(`(?m)^  vtopctl help (\w+)  `).FindAllStringSubmatch(text, -1) {
			text += pages[m[1]]
		}
		check := func(f *pflag.Flag) {
			line := regexp.MustCompile(`(?m)^ +(-\w, )?--` + f.Name + ` `)
			if !f.Hidden && f.Name != "help" && (!line.MatchString(text) || !line.MatchString(all)) {
				t.Errorf("help %s does not list --%s", path, f.Name)
			}
		}
		cmd.LocalFlags().VisitAll(check)
		cmd.InheritedFlags().VisitAll(check)
	}
}

func TestHelp_LayoutFitsTheCommands(t *testing.T) {
	commands := allCommands(rootCommand())
	for path, groups := range helpLayout.Commands {
		for _, sub := range commands[path].Commands() {
			has := func(g helppage.Group) bool { return slices.Contains(strings.Fields(g.Names), sub.Name()) }
			if sub.IsAvailableCommand() && !slices.ContainsFunc(groups, has) {
				t.Errorf("%s is in no group of helpLayout", sub.CommandPath())
			}
		}
	}
	for _, topic := range helpTopics {
		if args, _ := habits.Rewrite(rootCommand(), []string{"help", topic.Name}); commands[args[1]] != nil {
			t.Errorf("the topic %s has the name of a command", topic.Name)
		}
		for path := range strings.SplitSeq(topic.Commands, ", ") {
			if commands[path] == nil {
				t.Errorf("the topic %s names the unknown command %q", topic.Name, path)
			}
		}
	}
}
