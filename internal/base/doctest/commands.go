package doctest

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

var (
	fenced = regexp.MustCompile("(?ms)^ *```(.*?)\n(.*?)^ *```")
	inline = regexp.MustCompile("`[^`]+`")
	// word matches a comment, an operator or a word of the shell.
	word = regexp.MustCompile(`#.*|[|&;<>()]+|(?:'[^']*'|"[^"]*"|[^\s|&;<>()'"])+`)
)

// Blocks returns the code blocks of a page that are marked with one of the languages, such as "toml" or "sh run". In
// the result, continued lines are joined, and "go run ./cmd/NAME" is NAME.
func Blocks(t *testing.T, page string, languages ...string) []string {
	t.Helper()
	return blocksIn(Read(t, page), languages)
}

// Steps returns the blocks marked "sh" below a second-level heading of a page, like Blocks.
func Steps(t *testing.T, page, heading string) []string {
	t.Helper()
	_, rest, found := strings.Cut(Read(t, page), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, heading)
	}
	section, _, _ := strings.Cut(rest, "\n## ")
	return blocksIn(section, []string{"sh"})
}

func blocksIn(text string, languages []string) (blocks []string) {
	plain := strings.NewReplacer("\\\n", "", "go run ./cmd/", "")
	for _, m := range fenced.FindAllStringSubmatch(text, -1) {
		if slices.Contains(languages, m[1]) {
			blocks = append(blocks, plain.Replace(m[2]))
		}
	}
	return blocks
}

// CheckCommands checks every use of a program in the docs. A command in a code block must have valid flags and
// arguments. One within a sentence may be incomplete, so only the names of its command and flags must exist.
func CheckCommands(t *testing.T, program func() *cobra.Command) {
	name, complete := program().Name(), 0
	for _, page := range Pages(t) {
		for _, args := range Calls(name, strings.Join(Blocks(t, page, "", "sh", "sh run"), "")) {
			complete++
			if cmd, rest := find(t, page, program(), args); cmd == nil {
				continue
			} else if err := cmd.ParseFlags(rest); err != nil {
				t.Errorf("%s: %s %q: %v", page, name, args, err)
			} else if err := cmd.ValidateArgs(cmd.Flags().Args()); err != nil {
				t.Errorf("%s: %s %q: %v", page, name, args, err)
			}
		}
		for _, span := range inline.FindAllString(fenced.ReplaceAllString(Read(t, page), ""), -1) {
			for _, args := range Calls(name, strings.ReplaceAll(strings.Trim(span, "`"), "\n", " ")) {
				find(t, page, program(), args)
			}
		}
	}
	if complete == 0 {
		t.Errorf("found no command of %s in the docs", name)
	}
}

// Calls returns the arguments of each call of a program in a shell script.
func Calls(program, script string) (all [][]string) {
	for line := range strings.Lines(script) {
		words := word.FindAllString(line, -1)
		for i, w := range words {
			// The name is an argument itself in "systemctl start vtopd".
			if w != program || i > 0 && !slices.Contains([]string{"|", "&&", "<(", "until", "vtop"}, words[i-1]) {
				continue
			}
			var args []string
			for _, arg := range words[i+1:] {
				if strings.ContainsAny(arg[:1], "#|&;<>()") {
					break
				}
				args = append(args, strings.Trim(arg, `'"`))
			}
			all = append(all, args)
		}
	}
	return all
}

// find returns the command that args name, and the other arguments. It reports unknown commands and flags.
func find(t *testing.T, page string, root *cobra.Command, args []string) (*cobra.Command, []string) {
	t.Helper()
	root.InitDefaultCompletionCmd()
	cmd, rest, err := root.Find(args)
	if err == nil && cmd.HasSubCommands() && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
		err = cmd.ValidateArgs(rest[:1])
	}
	if err != nil {
		t.Errorf("%s: %s %q: %v", page, root.Name(), args, err)
		return nil, nil
	}
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	for _, arg := range rest {
		if flag, ok := strings.CutPrefix(arg, "--"); ok && cmd.Flag(strings.Split(flag, "=")[0]) == nil {
			t.Errorf("%s: %s has no flag %s", page, cmd.CommandPath(), arg)
		}
	}
	return cmd, rest
}
