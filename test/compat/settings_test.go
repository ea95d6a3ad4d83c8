//go:build cluster

package compat

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The probes of this file end before a program opens or dials a port: each has --help, --check-config, or an invalid
// setting.

type flag struct{ short, name, kind string }

var (
	flagLine    = regexp.MustCompile(`(?m)^ +(?:-(\w), )?--([a-z][\w-]*)(?: (\w+))?  `)
	commandList = regexp.MustCompile(`(?m)^\w.*ommands:\n(?:.+\n)+`)
	commandLine = regexp.MustCompile(`(?m)^  ([a-z][\w-]*) `)
)

// help returns the flags and the subcommands that the help of a command lists.
func (b *build) help(t *testing.T, command []string) (found []flag, subcommands []string) {
	name := strings.Join(command, " ")
	if b.helps == nil {
		b.helps = map[string]string{}
	}
	if b.helps[name] == "" {
		args := append(slices.Clone(command[1:]), "--help")
		if command[0] == "vtopctl" { // its usual page leaves some flags to help topics
			args = append([]string{"help", "--all"}, command[1:]...)
		}
		b.helps[name], _ = b.run(t, nil, command[0], args...)
	}
	text := b.helps[name]
	_, usage, _ := strings.Cut(text, "\nUsage:\n")
	for _, m := range flagLine.FindAllStringSubmatch(usage, -1) {
		found = append(found, flag{m[1], m[2], cmp.Or(m[3], "bool")})
	}
	for _, list := range commandList.FindAllString(usage, -1) {
		for _, m := range commandLine.FindAllStringSubmatch(list, -1) {
			subcommands = append(subcommands, m[1])
		}
	}
	return found, subcommands
}

// example returns a value of the flag's type.
func (f flag) example() string {
	return cmp.Or(map[string]string{"bool": "true", "duration": "10s", "size": "1MiB", "rate": "1MB/s"}[f.kind], "1")
}

// flags returns the commands of old that b has, with the flags that b accepts. It passes each flag, because the help
// of b may hide it.
func flags(t *testing.T, b, old *build) set {
	out := set{}
	for queue := [][]string{{"vtopd"}, {"vtopctl"}}; len(queue) > 0; queue = queue[1:] {
		command, name := queue[0], strings.Join(queue[0], " ")
		listed, subcommands := old.help(t, command)
		for _, sub := range subcommands {
			queue = append(queue, append(slices.Clone(command), sub))
		}
		var args []string
		for _, f := range listed {
			if args = append(args, "--"+f.name+"="+f.example()); f.short != "" {
				args = append(args, "-"+f.short+"="+f.example())
			}
		}
		all := b == old || b.answer(t, command, args...) == accepted
		if !all && b.answer(t, command) != accepted {
			continue
		}
		out[name] = true
		for _, arg := range args {
			if all || b.answer(t, command, arg) >= old.answer(t, command, arg) {
				spelling, _, _ := strings.Cut(arg, "=")
				out[name+" "+spelling] = true
			}
		}
	}
	return out
}

// The answers to a command line, from the worst to the best. A flag with few values refuses the example.
const (
	unknownFlag = iota
	refused
	accepted
)

func (b *build) answer(t *testing.T, command []string, args ...string) int {
	text, code := b.run(t, nil, command[0], slices.Concat(command[1:], args, []string{"--help"})...)
	switch {
	case code == 0 && regexp.MustCompile(`\nUsage:\n  `+strings.Join(command, " ")+`\s`).MatchString(text):
		return accepted
	case strings.Contains(text, "unknown "):
		return unknownFlag
	}
	return refused
}

// variableProbes lists command lines whose output may show the effect of a variable.
var variableProbes = map[string][][]string{
	"vtopd": {{"--bootstrap-expect=-1"}, {"--default-ranges=0"}, {"--check-config"}},
	"vtopctl": {
		{"--help"},
		{"status", "--tls-key=/absent", "--tls-ca=/absent"},
		{"status", "--tls-cert=/absent", "--tls-ca=/absent"},
		{"status", "--tls-cert=/absent", "--tls-key=/absent"},
	},
}

// strayWarning matches the line about a variable that a program does not read.
var strayWarning = regexp.MustCompile(`(?m)^.*ignoring .*\bVTOP.*\n`)

// variables returns the environment variables for which an invalid value changes the output of b. The candidates come
// from the flags of old. It can't see a variable that accepts any text and is never printed.
func variables(t *testing.T, b, old *build) set {
	out := set{}
	for program, probes := range variableProbes {
		listed, _ := old.help(t, []string{program})
		prefix := map[string]string{"vtopd": "VTOP_", "vtopctl": "VTOPCTL_"}[program]
		for _, probe := range probes {
			without, _ := b.run(t, nil, program, probe...)
			if again, _ := b.run(t, nil, program, probe...); again != without {
				t.Fatalf("%s %q is no probe, because its output varies:\n%s\n%s", program, probe, without, again)
			}
			for _, f := range listed {
				variable := prefix + strings.ToUpper(strings.ReplaceAll(f.name, "-", "_"))
				if out[program+" "+variable] || f.name == "help" {
					continue
				}
				with, _ := b.run(t, []string{variable + "=" + strings.Repeat("?", 70)}, program, probe...)
				if strayWarning.ReplaceAllString(with, "") != without {
					out[program+" "+variable] = true
				}
			}
		}
	}
	return out
}

// keys returns the lines of a configuration file that the vtopd of b accepts. The candidates come from the flags of
// old. vtopd reports the invalid flag only after it has read the file.
func keys(t *testing.T, b, old *build) set {
	out, file := set{}, filepath.Join(t.TempDir(), "vtopd.toml")
	listed, _ := old.help(t, []string{"vtopd"})
	for _, f := range listed {
		values := map[string][]string{
			"string": {`"1"`}, "strings": {`["1"]`}, "duration": {`"10s"`}, "size": {`"1MiB"`, "1048576"},
		}[f.kind]
		if values == nil {
			values = []string{f.example()}
		}
		for _, value := range values {
			line := f.name + " = " + value
			must(t, os.WriteFile(file, []byte(line), 0o600))
			if text, _ := b.run(t, nil, "vtopd", "--config", file, "--bootstrap-expect=-1"); strings.Contains(text,
				"--bootstrap-expect -1") {
				out[line] = true
			}
		}
	}
	return out
}
