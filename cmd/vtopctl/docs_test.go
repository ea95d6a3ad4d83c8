package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

func TestDocs_CommandsExist(t *testing.T) { doctest.CheckCommands(t, rootCommand) }

func TestDocs_CommandPage(t *testing.T) {
	root := rootCommand()
	root.InitDefaultCompletionCmd()
	var index, sections string
	for _, group := range helpLayout.Commands[""] {
		var commands []*cobra.Command
		for name := range strings.FieldsSeq(group.Names) {
			c, _, err := root.Find([]string{name})
			if err != nil {
				t.Fatal(err)
			}
			if name == "completion" { // the library's text about each shell stays in the help
				c.RemoveCommand(c.Commands()...)
				c.Use, c.Long, c.Run = "completion bash|zsh|fish|powershell", "", func(*cobra.Command, []string) {}
			}
			commands = append(commands, c)
			sections += doctest.CommandSections(c, 2)
		}
		index += "**" + group.Title + "**\n\n" + doctest.CommandIndex(commands)
	}
	for _, c := range root.Commands() {
		if c.IsAvailableCommand() && !strings.Contains(sections, "## "+c.CommandPath()+"\n") {
			t.Errorf("%s is in no group of the help, so the page lacks it", c.CommandPath())
		}
	}
	topics := "## Help topics\n\n"
	for _, topic := range helpTopics {
		topics += "### vtopctl help " + topic.Name + "\n\n" + doctest.HelpText(topic.Text)
	}
	doctest.Section(t, doctest.Commands, "vtopctl", "\n"+index+"**Flags of every command**\n\n"+
		doctest.FlagTable(root.PersistentFlags())+sections+topics)
}
