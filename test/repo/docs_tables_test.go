package repo

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/test/internal/release"
)

// sectionOf returns the section of a page whose heading starts with title.
func sectionOf(t *testing.T, page, title string) string {
	t.Helper()
	_, section, _ := strings.Cut(doctest.Read(t, page), "# "+title)
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

// tablesOf returns the tables in such a section. Each has its header first.
func tablesOf(t *testing.T, page, title string) (tables [][][]string) {
	t.Helper()
	for _, text := range regexp.MustCompile(`(?m)(^\|.*\n)+`).FindAllString(sectionOf(t, page, title), -1) {
		var rows [][]string
		for line := range strings.Lines(text) {
			if !strings.HasPrefix(line, "| ---") {
				rows = append(rows, strings.Split(strings.TrimSuffix(line[2:], " |\n"), " | "))
			}
		}
		tables = append(tables, rows)
	}
	if len(tables) == 0 {
		t.Fatalf("%s has no table under the heading %q", page, title)
	}
	return tables
}

// singleFigures splits a row of the comparison with Kafka into rows with one number for each of the three systems.
func singleFigures(row []string) [][]string {
	p50, p99, cpu := []string{row[0] + ": p50"}, []string{row[0] + ": p99"}, []string{row[0] + ": CPU"}
	for _, cell := range row[1:4] {
		if m := regexp.MustCompile(`^([\d.]+)/([\d.]+)( ms)$`).FindStringSubmatch(cell); m != nil {
			p50, p99 = append(p50, m[1]+m[3]), append(p99, m[2]+m[3])
		}
	}
	if m := regexp.MustCompile(`^(\S+), (\S+), (\S+)( .+)$`).FindStringSubmatch(row[5]); m != nil {
		cpu = append(cpu, m[1]+m[4], m[2]+m[4], m[3]+m[4])
	}
	return [][]string{row[:4], p50, p99, cpu}
}

func TestDocs_ReadmeRepeatsTheFigures(t *testing.T) {
	var measured [][]string
	for _, section := range []string{"With TLS, logins and ACLs", "Next to Kafka"} {
		for _, row := range tablesOf(t, "docs/performance.md", section)[0] {
			measured = append(measured, singleFigures(row)...)
		}
	}
	for _, row := range slices.Concat(tablesOf(t, "README.md", "Figures")...) {
		if !slices.ContainsFunc(measured, func(m []string) bool { return slices.Equal(m, row) }) {
			t.Errorf("README.md has the figure %q, which is not a row of docs/performance.md", row)
		}
	}
}

// Each pattern has the README's wording and that of the performance page. It must find the same times in both.
func TestDocs_ReadmeRepeatsTheFailoverTimes(t *testing.T) {
	for _, pattern := range []string{
		`median (\S+ m?s, or \S+ m?s) if that node also led Raft`,
		`silent machine[^|]*\|? median (\S+ s)`,
		`silent machine.*? (\d+ to \d+ s)`,
		`franz-go's defaults.*?(?:take|at most) (\S+ m?s)`,
	} {
		find := func(page, title string) string {
			text := strings.ReplaceAll(sectionOf(t, page, title), "\n", " ")
			m := regexp.MustCompile(pattern).FindStringSubmatch(text)
			if m == nil {
				t.Fatalf("%s has no failover time that matches %q", page, pattern)
			}
			return m[1]
		}
		if got, want := find("README.md", "Figures"), find("docs/performance.md", "Failover"); got != want {
			t.Errorf("README.md has the failover time %q, but docs/performance.md has %q", got, want)
		}
	}
}

// A test cannot read the picture. So it has the picture's figures here, and notices another picture by its hash.
func TestDocs_PictureShowsTheFigures(t *testing.T) {
	const hash, typical, longest = "1b1357e336f7ac59", "305 ms", "318 ms"
	if got := fmt.Sprintf("%.8x", sha256.Sum256([]byte(doctest.Read(t, "docs/drill-report.png")))); got != hash {
		t.Errorf("the picture has the hash %s, want %s: copy its new figures into this test and the docs", got, hash)
	}
	for page, want := range map[string]string{
		"docs/performance.md": "| median " + typical + ", longest " + longest + " |",
		"README.md":           "a typical pause of " + typical + " and a longest of " + longest + "](docs/drill-report.png)",
	} {
		if !strings.Contains(doctest.Read(t, page), want) {
			t.Errorf("%s lacks the picture's figures: %q", page, want)
		}
	}
}

func TestDocs_ReleasesAreNumbered(t *testing.T) {
	this := release.Release{Number: fmt.Sprint("0.", len(release.All)+1), Commit: "this one", Format: 2,
		Level: feature.Max}
	rows, changelog := tablesOf(t, "docs/upgrade.md", "Releases")[0][1:], doctest.Read(t, "CHANGELOG.md")
	for _, r := range append(slices.Clone(release.All), this) {
		want := []string{r.Number, r.Commit, fmt.Sprint(r.Format), fmt.Sprint(r.Level)}
		if !slices.ContainsFunc(rows, func(row []string) bool { return slices.Equal(row[:4], want) }) {
			t.Errorf("the table of releases in docs/upgrade.md has no row %q", want)
		}
		if !strings.Contains(changelog, "\n## "+r.Number+"\n") {
			t.Errorf("CHANGELOG.md has no section for release %s", r)
		}
	}
}

// The page about benchmarks has a row for each section of the performance page that has figures. Each benchmark or
// test in such a row, written as "PACKAGE: NAME", must exist.
func TestDocs_FiguresNameTheirBenchmarks(t *testing.T) {
	const page, title = "docs/internals/benchmarks.md", "Reproduce a figure"
	tests, named := testsByName(t), regexp.MustCompile("`([a-z/]+: (?:Benchmark|Test)\\w+)`")
	for _, row := range slices.Concat(tablesOf(t, page, title)...) {
		source := row[len(row)-1]
		names := named.FindAllStringSubmatch(source, -1)
		if len(names) == 0 && source != "source" && !regexp.MustCompile("^`(make bench-|vtopctl )").MatchString(source) {
			t.Errorf("the figure %q names neither a benchmark nor a command: %s", row[0], source)
		}
		for _, name := range names {
			if _, ok := tests[name[1]]; !ok {
				t.Errorf("the figure %q names %q, which does not exist", row[0], name[1])
			}
		}
	}
	_, sections, _ := strings.Cut(doctest.Read(t, "docs/performance.md"), "\n## ")
	for _, section := range regexp.MustCompile(`\n#+ `).Split(sections, -1) {
		heading, _, _ := strings.Cut(section, "\n")
		link := "(../performance.md#" + anchorOf(heading) + ")"
		if strings.Contains(section, "\n| ") && !strings.Contains(sectionOf(t, page, title), link) {
			t.Errorf("%s does not say how to reproduce the figures under %q", page, heading)
		}
	}
}

func TestDocs_ExitCodes(t *testing.T) {
	for program, path := range map[string]string{"vtopd": "cmd/vtopd/exit.go", "vtopctl": "cmd/vtopctl/main.go"} {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		rows := [][]string{{"`" + program + "`", "meaning"}}
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.ValueSpec); ok && strings.HasPrefix(spec.Names[0].Name, "exit") {
				meaning := strings.Fields(cmp.Or(spec.Comment.Text(), spec.Doc.Text()))
				rows = append(rows, []string{spec.Values[0].(*ast.BasicLit).Value, strings.Join(meaning, " ")})
			}
		}
		doctest.Table(t, doctest.Reference, program+" exit codes", rows)
	}
}

// The page must explain every kind of problem, and quote only first lines that the status can have.
func TestDocs_TroubleshootingMatchesTheStatus(t *testing.T) {
	const page = "docs/troubleshooting.md"
	source := strings.Join(grep(t, "-h", `"`, "--", "cluster/inspect/*.go", ":!*_test.go"), "\n")
	kinds := fmt.Sprint(tablesOf(t, page, "By the kind"))
	for _, constant := range grep(t, "-h", ` = "`, "--", "internal/base/kind/kind.go") {
		m := strings.Split(constant, `"`)
		if !strings.Contains(kinds, "`"+m[1]+"`") {
			t.Errorf("%s does not explain the problem %s", page, m[1])
		}
	}
	for _, row := range tablesOf(t, page, "By the first line")[0] {
		for _, quote := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(row[0], -1) {
			if !strings.Contains(source, quote[1]) {
				t.Errorf("%s quotes %q, which is not a text of cluster/inspect", page, quote[1])
			}
		}
	}
}
