//go:build cluster

package compat

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/release"
)

// gitEnv makes commits reproducible, and keeps Git away from the user's settings and from the network.
var gitEnv = []string{
	"GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_CONFIG_NOSYSTEM=1", "GIT_ALLOW_PROTOCOL=file",
	"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com", "GIT_AUTHOR_DATE=2026-01-02T15:04:05Z",
	"GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.com", "GIT_COMMITTER_DATE=2026-01-02T15:04:05Z",
}

// repository returns a new Git repository whose only commit has the code of this tree, without the tests.
func repository(t *testing.T, extra map[string]string) string {
	dir, tree := t.TempDir(), &build{source: root(t)}
	files := tree.files(t, ".")
	embedded := mustRun(t, tree.source, nil, "go", "list", "-deps", "-f",
		"{{if and .Module .Module.Main}}{{range .EmbedFiles}}{{$.ImportPath}}/{{.}} {{end}}{{end}}", "./cmd/...")
	for _, name := range append(strings.Fields(strings.ReplaceAll(embedded, module+"/", "")), "go.mod", "go.sum") {
		text, err := fs.ReadFile(os.DirFS(tree.source), name)
		must(t, err)
		files[name] = string(text)
	}
	for _, group := range []map[string]string{files, extra} {
		for name, text := range group {
			must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o750))
			must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
	}
	for _, args := range []string{"init -q", "add .", "commit -q -m test"} {
		mustRun(t, dir, gitEnv, "git", strings.Fields(args)...)
	}
	return dir
}

// go install at a version refuses a module whose go.mod has an exclude or a replace.
func TestInstall_AtAVersionFromGit(t *testing.T) {
	repo, bin := repository(t, nil), t.TempDir()
	mustRun(t, repo, gitEnv, "git", "tag", "v0.99.0")
	// The made-up version must not get into the user's module cache. That cache serves the libraries instead, and
	// -trimpath lets the build cache recognize them in their new place.
	mustRun(t, repo, nil, "go", "list", "-deps", "./cmd/...")
	cache := mustRun(t, repo, nil, "go", "env", "GOMODCACHE")
	env := append([]string{
		"GOBIN=" + bin, "GOMODCACHE=" + t.TempDir(), external.GoFlags("-modcacherw", "-trimpath"), "GOSUMDB=off",
		"GOPROXY=file://" + cache + "/cache/download," + mustRun(t, repo, nil, "go", "env", "GOPROXY"),
		"GONOPROXY=" + module, "GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://" + repo + ".insteadOf",
		"GIT_CONFIG_VALUE_0=https://" + module,
	}, gitEnv...)
	mustRun(t, bin, env, "go", "install", external.Unoptimized, module+"/cmd/vtopd@v0.99.0",
		module+"/cmd/vtopctl@v0.99.0")
	for _, program := range []string{"vtopd", "vtopctl"} {
		if got := mustRun(t, bin, nil, filepath.Join(bin, program), "--version"); got != program+" version v0.99.0" {
			t.Errorf("got %q, want version v0.99.0", got)
		}
	}
}

func TestVersion_NodeRegistersWhatItPrints(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	status, err := c.Status()
	must(t, err)
	printed := mustRun(t, ".", nil, harness.Binary(t, "vtopd"), "--version")
	if printed != "vtopd version "+status.Nodes[0].Version {
		t.Errorf("%q registered as %q", printed, status.Nodes[0].Version)
	}
}

// Each way to build makes two builds from sources that differ in one constant. A small program takes the place of
// vtopd, because it links much faster.
func TestVersion_DiffersHoweverItIsBuilt(t *testing.T) {
	const program = `package main
import ("os"; "` + module + `/cmd/internal/cli")
func main() { os.Stdout.WriteString(cli.Version()); os.Stderr.WriteString("CONSTANT") }`
	next := fmt.Sprintf(`v0\.%d\.0-`, len(release.All)+1)
	commit, devel := next+`20260102150405-[0-9a-f]{12}`, next+`devel\+[0-9a-f]{12}`
	repo, binary := repository(t, map[string]string{"cmd/version/main.go": program}), filepath.Join(t.TempDir(), "version")
	built := func(flags ...string) string {
		mustRun(t, repo, gitEnv, "go", append(append([]string{"build", "-o", binary}, flags...),
			"./cmd/version")...)
		return mustRun(t, repo, nil, binary)
	}
	seen := set{}
	for _, way := range []struct {
		name, want string
		version    func() string
	}{
		{"a checkout with changes", commit + `\+dirty\.[0-9a-f]{12}`, func() string { return built("-buildvcs=true") }},
		{"a commit", commit, func() string {
			mustRun(t, repo, gitEnv, "git", "commit", "-q", "-a", "-m", "change")
			return built("-buildvcs=true")
		}},
		{"-buildvcs=false", devel, func() string { return built("-buildvcs=false") }},
		{"no build id", devel, func() string { return built("-buildvcs=false", "-ldflags=-buildid=") }},
		{"go run", devel, func() string { return mustRun(t, repo, gitEnv, "go", "run", "./cmd/version") }},
		{"a source archive, stripped as for packages", devel, func() string {
			must(t, os.RemoveAll(filepath.Join(repo, ".git")))
			return built("-ldflags=-s -w")
		}},
	} {
		for _, variant := range []string{"1", "2"} {
			source := strings.Replace(program, "CONSTANT", way.name+variant, 1)
			must(t, os.WriteFile(filepath.Join(repo, "cmd/version/main.go"), []byte(source), 0o600))
			got := way.version()
			if !regexp.MustCompile("^"+way.want+"$").MatchString(got) || seen[got] {
				t.Errorf("%s: got %q, want a new version like %s", way.name, got, way.want)
			}
			seen[got] = true
		}
	}
}
