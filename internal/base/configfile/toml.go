// Package configfile has what the files with settings share: their format, and the check of those with secrets.
package configfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
)

// typography undoes what word processors and web pages do to a line.
var typography = strings.NewReplacer("“", `"`, "”", `"`, "„", `"`, "‘", "'", "’", "'",
	"\u00a0", " ", "\u202f", " ", "\u200b", "", "\ufeff", "")

// DecodeTOML returns the values in text, and the text that they were decoded from. That differs in the lines that are
// valid only with plain quotes and spaces. An error names the line, its cause and the remedy, but never a value.
//
// The caller must refuse unknown names. It gets only the first maxSettings of a longer file, which include such a name.
func DecodeTOML(path string, text []byte) (values map[string]any, _ []byte, _ error) {
	lines := strings.Split(string(text), "\n")
	for repaired := 0; ; repaired++ {
		values, text = nil, firstSettings([]byte(strings.Join(lines, "\n")))
		err := toml.Unmarshal(text, &values)
		if err == nil {
			return values, text, nil
		}
		message := strings.TrimPrefix(err.Error(), "toml: ")
		invalid, ok := errors.AsType[*toml.DecodeError](err)
		if !ok {
			return nil, nil, fmt.Errorf("%s: %s", path, message)
		}
		n, _ := invalid.Position()
		line := &lines[min(max(n, 1), len(lines))-1]
		if typography.Replace(*line) == *line || repaired > maxSettings {
			return nil, nil, fmt.Errorf("%s:%d: %s", path, n, whyNotTOML(*line, message))
		}
		*line = typography.Replace(*line)
	}
}

// maxSettings is more than any kind of file has names. The library's time grows with the square of their number.
const maxSettings = 300

// firstSettings cuts a text before the line of the first setting or table that exceeds maxSettings.
func firstSettings(text []byte) []byte {
	var p unstable.Parser
	p.Reset(text)
	for n := 0; p.NextExpression(); n++ {
		if key := p.Expression().Key(); n == maxSettings && key.Next() {
			return text[:bytes.LastIndexByte(text[:key.Node().Raw.Offset], '\n')+1]
		}
	}
	return text
}

// tomlMistakes explains the lines that people write who know other formats. $1 is the name of the setting.
var tomlMistakes = []struct {
	line   *regexp.Regexp
	advice string
}{
	{regexp.MustCompile(`^(;|//)`), "a comment must begin with #"},
	{regexp.MustCompile(`^(?:export +)?VTOP_\w+ *=`), `this is an environment variable: write a setting as node-id = "n1"`},
	{regexp.MustCompile(`^--([a-z][a-z-]*)`), `write the setting without dashes in front, as $1 = "VALUE"`},
	{regexp.MustCompile(`^([a-z][a-z-]*)(\s*:|\s+[^=\s])`), `want "=" after the name: write $1 = "VALUE"`},
	{regexp.MustCompile(`^([\w-]+)\s*=\s*(#|$)`), `$1 has no value: give one, or remove the line`},
	{regexp.MustCompile(`^([\w-]+)\s*=\s*(?i:true|false|yes|no|on|off)\s*(#|$)`),
		`write the value of $1 as true or false in lower case, or put it in quotes`},
	{regexp.MustCompile(`^([\w-]+)\s*=\s*\[\s*[^\s"'\]#]`), `each item of $1 needs quotes: write $1 = ["A", "B"]`},
	{regexp.MustCompile(`^([\w-]+)\s*=\s*[^\s"'\[{]`), `the value of $1 needs quotes: write $1 = "VALUE"`},
	{regexp.MustCompile(`^([\w-]+)\s*=\s*"[^"]*\\`), `a backslash in "..." begins an escape: write $1 = 'VALUE'`},
	{regexp.MustCompile(`^([\w-]+)\s*=\s*("[^"]*|'[^']*)$`), `the value of $1 lacks its closing quote`},
	{regexp.MustCompile(`^([\w-]+)\s*=\s*("[^"]*"|'[^']*')\s*[^\s#]`),
		`only a comment with # may follow the value of $1; write a list as ["A", "B"]`},
}

func whyNotTOML(line, message string) string {
	if !utf8.ValidString(line) {
		return "the line is not valid UTF-8: save the file as UTF-8"
	}
	if line = strings.TrimSpace(line); strings.Contains(message, "already defined") {
		return message
	}
	for _, mistake := range tomlMistakes {
		if match := mistake.line.FindStringSubmatchIndex(line); match != nil {
			return string(mistake.line.ExpandString(nil, mistake.advice, line, match))
		}
	}
	return message
}

// OpenToOthers reports whether users other than the owner and the group have any access to a file or directory. It
// ignores pipes and devices, and a path that cannot be examined: opening that reports the error.
func OpenToOthers(path string) (mode os.FileMode, open bool) {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() && !info.IsDir() {
		return 0, false
	}
	return info.Mode().Perm(), info.Mode().Perm()&0o007 != 0
}

// CheckPrivate refuses a file with a secret that all users of the machine can access.
func CheckPrivate(path, secret string) error {
	if mode, open := OpenToOthers(path); open {
		return fmt.Errorf("%s contains %s, but all users can access it (mode %04o): run 'chmod o-rwx %s'", path, secret,
			mode, path)
	}
	return nil
}
