//go:build cluster

package compat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/test/internal/release"
)

const module = "github.com/vtop-log/vtop"

// promisedByTheFirst matches the differences in the packages of that release that outside programs use, and in those
// that their signatures name. A difference in the root package starts with a capital letter or a receiver. Later
// releases promise every package that is not internal.
var promisedByTheFirst = regexp.MustCompile(`^([A-Z(]|(\./|package ` + module + `/)` +
	`(transport/adminapi|transport/tlsid|drill|batch|topicconfig|storage/manifest|storage/vfs)[.:])`)

// risingLevel is the one constant that is meant to change: the highest feature level of the build.
const risingLevel = "./fsm.LevelMax: value changed"

// missingGoAPI returns the incompatible changes that apidiff finds, such as a removed name or a new interface method.
func missingGoAPI(t *testing.T, old, next *build) (missing []string) {
	out := mustRun(t, root(t), nil, apidiff(t), "-m", "-incompatible", old.goAPI(t), next.goAPI(t))
	for line := range strings.Lines(out) {
		change, ok := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "- ")
		promised := old.commit != "991e954" || promisedByTheFirst.MatchString(change)
		if ok && promised && !strings.HasPrefix(change, risingLevel) && !onlyMovesInternalTypes(change) &&
			!old.tookKey(t, change) {
			missing = append(missing, change)
		}
	}
	return missing
}

// changedFunc matches the package, the receiver and the name in a change of a function or a method.
var changedFunc = regexp.MustCompile(`^\./([\w/]+)\.(?:\(?\*?(\w+)\)?\.)?(\w+)(?:, method set of \*?\w+)?: `)

// tookKey reports whether a change is about a function that took an inside.Key, which no other module could call.
func (b *build) tookKey(t *testing.T, change string) bool {
	m := changedFunc.FindStringSubmatch(change)
	if m == nil {
		return false
	}
	receiver := ""
	if m[2] != "" {
		receiver = `\(\w+ \*?` + m[2] + `\) `
	}
	keyed := regexp.MustCompile(`(?m)^func ` + receiver + m[3] + `\([^(){]*\binside\.Key[,)]`)
	files, err := filepath.Glob(filepath.Join(b.source, m[1], "*.go"))
	must(t, err)
	return slices.ContainsFunc(files, func(file string) bool {
		source, err := os.ReadFile(file)
		must(t, err)
		return keyed.Match(source)
	})
}

func TestCompat_OnlyKeyedFunctionsMayGo(t *testing.T) {
	b := &build{source: t.TempDir()}
	must(t, os.Mkdir(filepath.Join(b.source, "p"), 0o700))
	must(t, os.WriteFile(filepath.Join(b.source, "p", "p.go"), []byte(`func (n *Node) Hidden(_ inside.Key, i int) {}
func (n *Node) Open() { n.Hidden(inside.Key{}, 1) }
func (c Core) Hidden() {}
func Free(ctx context.Context, _ inside.Key) {}`), 0o600))
	for name, want := range map[string]bool{"(*Node).Hidden": true, "(*Node).Hidden, method set of *Outer": true,
		"Free": true, "(*Node).Open": false, "Core.Hidden": false, "Hidden": false, "Node": false} {
		if got := b.tookKey(t, "./p."+name+": removed"); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

// internalFolder matches the folders before the name of a package in the root's internal directory.
var internalFolder = regexp.MustCompile(regexp.QuoteMeta(module) + `/internal/(\w+/)*`)

// onlyMovesInternalTypes reports whether two signatures differ only in the folders of internal packages. No outside
// program can name those folders.
func onlyMovesInternalTypes(change string) bool {
	_, signatures, _ := strings.Cut(internalFolder.ReplaceAllString(change, "internal/"), ": changed from ")
	from, to, found := strings.Cut(signatures, " to ")
	return found && from == to && internalFolder.MatchString(change)
}

func TestCompat_OnlyInternalTypesMayMove(t *testing.T) {
	for signatures, want := range map[string]bool{
		"func(@/internal/inside.Key) to func(@/internal/base/inside.Key)":      true,
		"func(@/internal/inside.Key) to func(@/internal/base/inside.Key, int)": false,
		"func(@/internal/inside.Key) to func(@/internal/base/inside.Lock)":     false,
		"func(@/storage/vfs.FS) to func(@/internal/base/vfs.FS)":               false,
		"func(@/storage/vfs.FS) to func(@/vfs.FS)":                             false,
		"Lease to Lease": false,
	} {
		change := "./cluster.F: changed from " + strings.ReplaceAll(signatures, "@", module)
		if got := onlyMovesInternalTypes(change); got != want {
			t.Errorf("%s: got %v, want %v", change, got, want)
		}
	}
}

// apidiff returns the path of the tool, in the version that tools/go.mod pins.
func apidiff(t *testing.T) string {
	return mustRun(t, root(t), nil, "go", "tool", "-modfile=tools/go.mod", "-n", "apidiff")
}

// goAPI returns a file with the exported API of all packages.
func (b *build) goAPI(t *testing.T) string {
	if b.api != "" {
		return b.api
	}
	write := func(dir string) error {
		return external.Run(b.source, "env", "CGO_ENABLED=0", external.GoFlags("-tags=cluster", "-buildvcs=false"),
			apidiff(t), "-m",
			"-w", filepath.Join(dir, "api"), module)
	}
	dir, err := b.owner.TempDir(), error(nil)
	if b.commit == "" {
		err = write(dir)
	} else {
		pins := []string{filepath.Join(root(t), "tools", "go.mod")}
		dir, err = release.Release{Commit: b.commit}.Cached("api-"+runtime.Version(), pins, write)
	}
	must(t, err)
	b.api = filepath.Join(dir, "api")
	return b.api
}

// checkProgram runs testdata/program with the release's library and node. It must print the same with the library and
// node of this tree. So must the release's library with this node, except where it decodes the node's files: the node
// is at a feature level whose manifests that release can't read.
func checkProgram(t *testing.T, old, current *build) {
	run := func(b, server *build, topic string) string {
		node := server.running(t)
		// The overlay puts the program into the module without a write to the release's source.
		overlay, err := json.Marshal(map[string]map[string]string{"Replace": {
			filepath.Join(b.source, "program", "main.go"): filepath.Join(root(t), "test/compat/testdata/program/main.go"),
		}})
		must(t, err)
		file := filepath.Join(t.TempDir(), "overlay.json")
		must(t, os.WriteFile(file, overlay, 0o600))
		if _, stderr, code := node.Ctl("topic", "create", topic, "--config", "max.message.bytes=5000"); code != 0 {
			t.Fatalf("topic create: exit %d: %s", code, stderr)
		}
		return mustRun(t, b.source, nil, "go", "run", "-overlay", file, "./program", node.Admin, node.Kafka, topic, node.Dir)
	}
	want, got := run(old, old, "for-the-release"), run(current, current, "for-this-tree")
	if t.Log(want); got != want {
		t.Errorf("compiled with this tree, the program prints:\n%s", got)
	}
	want = strings.Replace(want, "segment: true", "segment: false", 1)
	if got := run(old, current, "for-the-release"); got != want {
		t.Errorf("compiled with the release, the program prints for a node of this tree:\n%s", got)
	}
}
