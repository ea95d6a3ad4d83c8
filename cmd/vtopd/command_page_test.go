package main

import (
	"testing"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

// The flags of the node itself are in the reference of settings.
func TestDocs_CommandPage(t *testing.T) {
	root := rootCommand()
	text := "\n" + doctest.HelpText(root.Long) + doctest.CommandIndex(root.Commands())
	for _, c := range root.Commands() {
		settings := c.Flags().Lookup("node-id") != nil
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if same := root.Flags().Lookup(f.Name); settings && same != nil && same.Usage == f.Usage {
				f.Hidden = true
			}
		})
		if text += doctest.CommandSections(c, 3); settings {
			text += "It also takes the [settings of the node](reference.md#settings-of-vtopd).\n\n"
		}
	}
	doctest.Section(t, doctest.Commands, "vtopd", text)
}
