package repo

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
)

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	heading   = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

// anchorOf returns the anchor that a Markdown viewer gives to a heading.
func anchorOf(heading string) string {
	return strings.ReplaceAll(regexp.MustCompile(`[^\w -]`).ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

// checkTarget reports a file that does not exist, or that has no heading whose anchor matches the pattern.
func checkTarget(t *testing.T, from, file, anchor string) {
	t.Helper()
	if _, err := os.Stat(file); err != nil {
		t.Errorf("%s refers to %s, which does not exist", from, file)
		return
	}
	if anchor == "" {
		return
	}
	pattern := regexp.MustCompile("^" + anchor + "$")
	for _, m := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(doctest.Read(t, file), ""), -1) {
		if pattern.MatchString(anchorOf(m[1])) {
			return
		}
	}
	t.Errorf("%s refers to %s#%s, but that page has no such heading", from, file, anchor)
}

func TestDocs_LinksLeadSomewhere(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^):#]*)#?([^):]*)\)`)
	for _, page := range doctest.Pages(t) {
		for _, m := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(doctest.Read(t, page), ""), -1) {
			file := page
			if m[1] != "" {
				file = path.Join(path.Dir(page), m[1])
			}
			checkTarget(t, page, file, regexp.QuoteMeta(m[2]))
		}
	}
}

// Code, messages, alert rules and scripts name a page by its path. They name a heading as PATH#ANCHOR, as
// "PATH, section 3", or as "'Heading' in PATH".
func TestDocs_MentionsInCodeExist(t *testing.T) {
	const page = `(docs/[\w/-]+\.(?:md|yml|json)|test/\w+/README\.md)`
	mention := regexp.MustCompile(`(?:'([^']+)' in )?` + page + `(?:#([\w-]+)|, section (\d+))?`)
	for _, line := range grep(t, "-nIE", `docs/|README\.md`) {
		where := strings.Join(strings.SplitN(line, ":", 3)[:2], ":")
		for _, m := range mention.FindAllStringSubmatch(line, -1) {
			anchor := anchorOf(m[1]) + m[3]
			if m[4] != "" {
				anchor = m[4] + "-.*"
			}
			checkTarget(t, where, m[2], anchor)
		}
	}
}

func TestDocs_ReadmeListsEveryPage(t *testing.T) {
	readme := doctest.Read(t, "README.md")
	for _, page := range doctest.Pages(t) {
		if strings.HasPrefix(page, "docs/") && !strings.Contains(readme, "]("+page+")") {
			t.Errorf("README.md has no link to %s", page)
		}
	}
}
