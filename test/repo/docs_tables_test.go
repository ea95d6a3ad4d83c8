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
	const hash, typical, longest = "29ac717daa2e6aab", "308 ms", "510 ms"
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
	this := release.Release{Number: fmt.Sprint("0.", len(release.All)+1), Commit: "this one", Format: 2, Level: feature.Max}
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

func TestDocs_FiguresNameTheirBenchmarks(t *testing.T) {
	tests := testsByName(t)
	for _, row := range tablesOf(t, "docs/performance.md", "Failover")[0][1:] {
		name := strings.Trim(row[len(row)-1], "`")
		if _, ok := tests["test/bench: Benchmark"+name]; !ok && !strings.HasPrefix(name, "vtopctl ") {
			t.Errorf("the figure %q names %q, which is not a benchmark of test/bench", row[0], name)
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

// The table of clients and programs sums up the reports that "make clients" and "make ecosystem" write.
func TestDocs_Clients(t *testing.T) {
	const report = "test/clients/README.md"
	current, old := tablesOf(t, report, "Versions"), tablesOf(t, report, "Releases of 2024")
	results := slices.Concat(current[1:], tablesOf(t, report, "With TLS"), tablesOf(t, report, "Consumers that"))
	rows := [][]string{{"client or program", "version", "result", "its release of 2024"}}
	for _, client := range current[0][1:] {
		earlier := "–"
		if i := slices.IndexFunc(old[0], func(row []string) bool { return row[0] == client[0] }); i >= 0 {
			earlier = old[0][i][1] + ": " + summary(client[0], old[1:])
		}
		rows = append(rows, []string{client[0], client[1], summary(client[0], results), earlier})
	}
	for _, program := range tablesOf(t, "test/ecosystem/README.md", "Ecosystem")[0][1:] {
		result, _, _ := strings.Cut(program[3], ":")
		rows = append(rows, []string{program[0], program[1], strings.Replace(result, "**works**", "works", 1), "–"})
	}
	doctest.Table(t, "docs/kafka.md", "clients", rows)

	causes := [][]string{{"client", "cause and advice"}}
	for title, versions := range map[string][][]string{"Versions": current[0], "With TLS": current[0],
		"Consumers that": current[0], "Releases of 2024": old[0]} {
		causes = append(causes, failures(t, report, title, versions)...)
	}
	slices.SortFunc(causes[1:], slices.Compare)
	doctest.Table(t, "docs/kafka.md", "failing clients", slices.CompactFunc(causes, slices.Equal))
}

// failures returns the client and the footnote of each failed test in a section of the report.
func failures(t *testing.T, report, title string, versions [][]string) (rows [][]string) {
	tables := tablesOf(t, report, title)
	results := tables[len(tables)-1]
	for _, client := range versions[1:] {
		for _, row := range results[1:] {
			if note, failed := strings.CutPrefix(row[slices.Index(results[0], client[0])], "**no** ("); failed {
				_, cause, _ := strings.Cut(sectionOf(t, report, title), "\n"+strings.TrimSuffix(note, ")")+". ")
				cause, _, _ = strings.Cut(cause, "\n")
				rows = append(rows, []string{client[0] + " " + client[1], cause})
			}
		}
	}
	return rows
}

// summary describes a client's column in tables that have one row for each feature.
func summary(client string, tables [][][]string) string {
	features := map[string][]string{} // by result, without its footnote
	for _, table := range tables {
		column := slices.Index(table[0], client)
		for _, row := range table[1:] {
			result, _, _ := strings.Cut(row[column], " (")
			feature := row[0]
			if result == "–" && strings.HasPrefix(feature, "KIP-848") {
				feature = "KIP-848"
			}
			lacksAll := feature == "txn commit" || slices.Contains(features[result], "transactions")
			if result == "–" && strings.HasPrefix(feature, "txn") && lacksAll {
				feature = "transactions"
			}
			if !slices.Contains(features[result], feature) {
				features[result] = append(features[result], feature)
			}
		}
	}
	var parts []string
	if len(features["**no**"])+len(features["did not run"]) == 0 {
		parts = []string{"works"}
	}
	for _, kind := range [][2]string{{"**no**", "**fails**"}, {"did not run", "did not run"}, {"–", "the client lacks"}} {
		if list := features[kind[0]]; len(list) > 0 {
			parts = append(parts, kind[1]+": "+strings.Join(list, ", "))
		}
	}
	return strings.Join(parts, "; ")
}
