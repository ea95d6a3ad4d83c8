//go:build style

package repo

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// plainWords lists words and phrases that readers had to look up or read twice, and what to write instead.
var plainWords = []struct {
	avoid *regexp.Regexp
	write string
}{
	{words(`tells?|told|hears?`), `"report", "return" or "receive"`},
	{words(`whoever`), `"the node that …", "a client that …"`},
	{words(`(is|are|be|not) whole|whole again|a whole replica`), `"healthy", "complete" or "up to date"`},
	{words(`born|birth`), `"bootstrapped", "bootstrap"`},
	{words(`anew`), `"again" or "from scratch"`},
	{words(`stands? (in|on)|there is none`), `"is in", "exists" or "not found"`},
	{words(`beside`), `"next to" or "in addition to"`},
	{words(`for ever`), `"permanently" or "never expires"`},
	{words(`for want of`), `"because there is no …"`},
	{words(`at once`), `"immediately" or "at the same time"`},
	{words(`blows?|strikes?|struck`), `"fault", "inject"`},
	{words(`hand(s|ed|ing)? (in|over)|hand-over`), `"report" or "transfer"`},
	{words(`(client|operators') face`), `"API" or "server"`},
	{words(`wish(es|ed)?|wanted`), `"target", "desired" or "expected"`},
	{words(`needless|hopeless|homeless`), `"not needed", "not possible", or the reason`},
	{words(`may have forgotten`), `"may have lost data"`},
	{words(`those who carry on`), `"developer documentation"`},
}

func words(pattern string) *regexp.Regexp { return regexp.MustCompile(`(?i)\b(?:` + pattern + `)\b`) }

// Errors, log messages, flags, help and comments are read by people who have never seen this code. A string literal
// counts as such a text if it has a space in it and is not part of a test.
func TestWords_TextsInCodeArePlain(t *testing.T) {
	for _, path := range grep(t, "-l", "^package ", "--", "*.go") {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if ast.IsGenerated(file) {
			continue
		}
		for _, comment := range file.Comments {
			checkWords(t, path, set.Position(comment.Pos()).Line, strings.Join(strings.Fields(comment.Text()), " "))
		}
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		for n := range ast.Preorder(file) {
			if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
				if text, err := strconv.Unquote(lit.Value); err == nil && strings.Contains(text, " ") {
					checkWords(t, path, set.Position(lit.Pos()).Line, text)
				}
			}
		}
	}
}

func TestWords_PagesArePlain(t *testing.T) {
	code := regexp.MustCompile("`[^`]*`")
	for _, path := range grep(t, "-l", ".", "--", "*.md") {
		page, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		fenced := false
		for i, line := range strings.Split(string(page), "\n") {
			if strings.HasPrefix(line, "```") {
				fenced = !fenced
			}
			if !fenced {
				checkWords(t, path, i+1, code.ReplaceAllString(line, ""))
			}
		}
	}
}

func TestWords_FindsWhatItLooksFor(t *testing.T) {
	for text, found := range map[string]bool{
		"the node is told at once": true, "Whoever has the key": true, "the replica is not whole": true,
		"rebuild the whole replica": false, "3 faults at the same time": false, "a foretold restart": false,
	} {
		if got := findWords(text); (len(got) > 0) != found {
			t.Errorf("%q: found %q", text, got)
		}
	}
}

func checkWords(t *testing.T, path string, line int, text string) {
	t.Helper()
	for _, found := range findWords(text) {
		t.Errorf("%s:%d: write %s instead of %q", path, line, found[1], found[0])
	}
}

// findWords returns each word to avoid with what to write instead. A text may have several lines.
func findWords(text string) (found [][2]string) {
	for _, w := range plainWords {
		if bad := w.avoid.FindString(text); bad != "" {
			found = append(found, [2]string{bad, w.write})
		}
	}
	return found
}
