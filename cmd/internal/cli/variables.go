package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/internal/base/input"
)

// Variable returns the name of the environment variable for a flag.
func Variable(prefix, flag string) string {
	return prefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// StrayVariable is an environment variable that seems meant for this program, which ignores it.
type StrayVariable struct {
	Name string
	// Similar has the variables that may have been meant.
	Similar []string
	// more counts the variables that are left out after this one.
	more int
}

// Advice suggests the right name, or the help of the command.
func (v StrayVariable) Advice(command string) string {
	if v.more > 0 {
		return fmt.Sprintf("%s (and %d more of this kind)", advice(v.Similar, "", command), v.more)
	}
	return advice(v.Similar, "", command)
}

// serviceLink matches the variables that Kubernetes and Docker set for a service whose name begins with vtop.
var serviceLink = regexp.MustCompile(`_(SERVICE_HOST|SERVICE_PORT(_\w+)?|PORT_\d+_(TCP|UDP|SCTP)\w*)=|_PORT=\w+://`)

// StrayVariables returns the variables in environ that begin with one of the prefixes, in any case, but are not known.
// The known variables begin with the first prefix. It returns at most MaxMistakes.
func StrayVariables(environ, known []string, prefixes ...string) (strays []StrayVariable) {
	for _, entry := range environ {
		name, _, _ := strings.Cut(entry, "=")
		if slices.Contains(known, name) || serviceLink.MatchString(entry) {
			continue
		}
		for _, prefix := range prefixes {
			if rest, ok := strings.CutPrefix(Variable("", input.Trim(name)), prefix); ok && len(strays) == MaxMistakes {
				strays[MaxMistakes-1].more++
			} else if ok {
				strays = append(strays, StrayVariable{Name: name, Similar: similarVariables(known, prefixes[0], rest)})
			}
		}
	}
	return strays
}

// similarVariables returns the known variables that differ from prefix+name by a typo or, if none does, by a word.
func similarVariables(known []string, prefix, name string) (similar []string) {
	if slices.Contains(known, prefix+name) {
		return []string{prefix + name}
	}
	names := new(cobra.Command)
	for _, variable := range known {
		names.AddCommand(&cobra.Command{Use: variable, Run: func(*cobra.Command, []string) {}})
	}
	if similar = SimilarCommands(names, prefix+name); len(similar) > 0 {
		return similar
	}
	for _, variable := range known {
		short, long := strings.Split(name, "_"), strings.Split(strings.TrimPrefix(variable, prefix), "_")
		if len(short) > len(long) {
			short, long = long, short
		}
		foreign := func(word string) bool { return !slices.Contains(long, word) }
		if len(long) <= len(short)+1 && !slices.ContainsFunc(short, foreign) {
			similar = append(similar, variable)
		}
	}
	return similar
}
