package main

import (
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/child"
	"github.com/vtop-log/vtop/cmd/internal/cli"
)

const variablePrefix = "VTOP_"

// otherVariables have vtopd's prefix, but are not settings. Images set the version.
var otherVariables = []string{"VTOP_VERSION", envSuccessor, child.LifelineVariable}

// warnOfStrayVariables logs each variable that looks like a setting but is not one. It is no error, because other
// programs may use the same prefix. The value may be a secret, so it is not logged.
func warnOfStrayVariables(log hclog.Logger, environ []string) {
	known := []string{"VTOP_CONFIG"}
	settings := pflag.NewFlagSet("", pflag.ContinueOnError)
	bindFlags(settings, new(config))
	settings.VisitAll(func(f *pflag.Flag) {
		if isSetting(f.Name) {
			known = append(known, cli.Variable(variablePrefix, f.Name))
		}
	})
	environ = slices.DeleteFunc(slices.Clone(environ), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return slices.Contains(otherVariables, name)
	})
	for _, v := range cli.StrayVariables(environ, known, variablePrefix, "VTOPD_") {
		log.Warn("ignoring an environment variable that is not a setting", "variable", v.Name, "hint", v.Advice("vtopd"))
	}
}

func warnOfRepeats(log hclog.Logger, repeats []cli.Repeat) {
	for _, r := range repeats {
		log.Warn("a flag is given more than once: using its last value", "flag", "--"+r.Flag, "ignored", r.Ignored,
			"used", r.Used)
	}
}
