package repo

import (
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/vtop-log/vtop"

const featureTable = "internal/base/feature"

// everywhere lists the packages that all others may import.
var everywhere = []string{featureTable, "internal/base/diskreserve", "internal/base/input",
	"internal/base/limits", "internal/base/parallel", "internal/base/phrase", "internal/base/plain",
	"internal/base/rangename", "internal/base/waiting",
	"internal/base/bytelimit", "internal/base/kind", "internal/base/gap"}

// layers lists for each package all packages of this module that it may import. A prefix ending in "/..." includes the
// packages below it. All other imports are forbidden: packages import only lower layers, never siblings, and nothing
// imports test/.
var layers = []struct {
	pkg    string
	may    []string
	reason string
}{
	// Values.
	{"", nil, "the shared types use only the standard library"},
	{"batch", []string{""}, "record batch bytes are below every store and protocol"},
	{"topicconfig", []string{""}, "a topic's configuration is values and their checks"},
	{"loglimit", nil, "the filters of repeated log lines: every port uses them"},
	{"wait", nil, "pauses and signals between goroutines: the standard library alone"},
	{"acl", nil, "ACLs are values and pure functions, for the state machine, the Kafka API and vtopctl"},
	{"credential", nil, "vtopctl derives credentials, the state machine stores them, and the Kafka API verifies them"},
	{"audit", []string{"wait"}, "the Kafka API and the admin API both report to the audit trail"},

	// internal/base is below the state machine, the store and the transport.
	{featureTable, nil, "the table of feature levels is below everything that has a format, so all may import it"},
	{"internal/base/diskreserve", nil, "the store, Raft and the daemon each keep one of the reserves of a disk"},
	{"internal/base/freeport", nil, "vtopd dev and vtoptest reserve the ports of their nodes in one way"},
	{"internal/base/gap", []string{""}, "all that counts offsets leaves out the gaps by one rule"},
	{"internal/base/input", nil, "all that reads what people type or save uses one set of parsers"},
	{"internal/base/kind", nil, "each feature describes its own problems, and one list has their names"},
	{"internal/base/limits", nil, "constants that all layers share"},
	{"internal/base/origin", nil, "the admin port and the console refuse foreign web pages by the same rules"},
	{"internal/base/registrytest", nil, "unit tests and tests with real clients use one fake schema registry"},
	{"internal/base/registrytopic", []string{"", "topicconfig"},
		"the status, restores and imports guard that topic by one list"},
	{"internal/base/configfile", nil, "vtopd's settings and the logins of imports have one format"},
	{"internal/base/doctest", nil, "tests of any package compare the docs with its tables"},
	{"internal/base/sweeptest", nil, "tests of any package choose the size of a sweep by one rule"},
	{"internal/base/parallel", nil, "all loops with a limited number of goroutines use one function"},
	{"internal/base/phrase", nil, "nodes and vtopctl count and list things in the same words"},
	{"internal/base/waiting", nil, "any code that a command waits for can say so"},
	{"internal/base/plain", nil, "all that prints a client's text uses one filter"},
	{"internal/base/rangename", []string{""}, "all ways out of a node name its ranges by one rule"},
	{"internal/base/bytelimit", nil, "all limits on bytes per second use one token bucket"},
	{"internal/base/socket", nil, "the ports for clients and for peers make their system calls in the same way"},
	{"internal/base/traffic", []string{""}, "the Kafka API counts what clients do, and the admin API reads it"},
	{"internal/base/quiet", []string{""}, "the engine tells the Kafka API which ranges have news"},
	{"internal/base/admit", []string{""}, "all ways from a client to the Raft group pass one gate"},
	{"internal/base/resend", []string{""}, "the Kafka API and the simulation order a producer's batches by one rule"},
	{"internal/base/repeat", []string{"", "batch"},
		"the log and the Kafka API share the rule for a reused sequence number"},
	{"internal/base/floorpack", []string{""}, "a node without metadata must read the floors in its Raft log too"},
	{"internal/base/share", []string{""}, "the rules of share groups are pure, for the state machine and the leader"},
	{"internal/base/asidenote", nil, "the store writes these notes, and the node acts on them"},
	{"internal/base/volatile", nil, "vtopd finds the directories in memory, and the status uses the same words"},
	{"internal/base/remains", []string{""}, "the store measures a lost replica, and the node acts on that"},
	{"internal/base/resync", []string{"", "batch"}, "the store and vtopctl find the batches behind damage by one rule"},
	{"internal/base/aborted", []string{"batch"}, "vtopctl and an import read committed records by one rule"},

	// The three siblings.
	{"fsm", []string{"", "acl", "credential", "internal/base/floorpack", "internal/base/share"},
		"the state machine is pure: no disk, network or sibling"},
	{"storage/vfs", nil, "a file system knows nothing of what is kept on it"},
	{"storage/internal/lane", nil, "the lane knows only sizes and times"},
	{"storage/codec", []string{""}, "the frame of small files is below all that have one"},
	{"storage/journal", []string{"", "storage/codec", "storage/iolock", "storage/vfs"},
		"promises and marks are kept without knowing a log"},
	{"storage/writejournal", []string{"", "storage/codec", "storage/iolock", "storage/layout", "storage/vfs", "wait"},
		"the write journal holds bytes and knows nothing of logs"},
	{"storage/producers", []string{"", "batch", "storage/codec", "internal/base/repeat"},
		"the producer state is a pure function of the batches"},
	{"storage/compact", []string{"", "batch", "storage/manifest"}, "compaction is a pure function of the batches"},
	{"storage/staging", []string{"", "batch", "storage/codec", "storage/layout", "storage/manifest", "storage/pace",
		"storage/producers", "storage/vfs"}, "staged segments are not part of any log"},
	{"storage/...", []string{"", "batch", "storage/...", "wait", "internal/base/repeat", "internal/base/asidenote",
		"internal/base/remains", "internal/base/resync"},
		"one node's disk knows nothing of nodes or metadata"},
	{"transport/adminapi", []string{"", "loglimit", "transport/tlsid", "acl", "credential", "audit",
		"internal/base/origin", "internal/base/admit"},
		"the admin API carries ACLs and credentials, and reports its changes and refusals"},
	{"transport/...", []string{"", "loglimit", "wait", "transport/...", "internal/base/socket"},
		"bytes between nodes, whatever they mean"},

	// internal/service is above them, and below the node and the programs.
	{"internal/service/defaults", []string{"", "audit", "fsm", "topicconfig"},
		"both APIs and vtopctl follow the same rules for cluster defaults"},
	{"internal/service/retention", []string{"topicconfig"}, "leaders delete and previews predict by one pure rule"},
	{"internal/service/idle", []string{"fsm", "internal/service/imports"},
		"the list of idle groups and their coordinators use one rule"},
	{"internal/service/forward", []string{"", "batch", "fsm", "transport"},
		"the audit trail and dead letters reach a leader in one way"},
	{"internal/service/queues", []string{"", "batch", "fsm", "internal/base/aborted", "internal/base/admit",
		"internal/base/share", "internal/service/forward", "internal/service/imports", "topicconfig", "transport/...",
		"wait"},
		"the node runs it, the Kafka API calls it, and the tools read its dead letters"},
	{"auth", []string{"acl", "credential", "fsm", "wait"}, "logins need the users, but not the Kafka protocol"},
	{"internal/service/nodeapi", []string{"transport/adminapi"},
		"nodes and the console make these calls of the admin port, and outside programs do not"},
	{"internal/service/loadhistory", []string{"internal/base/traffic", "internal/service/nodeapi", "wait"},
		"it reads the counters of a node, and the admin API serves it"},
	{"internal/service/selffault", []string{"storage/vfs", "transport"}, "drills and vtoptest inject the same faults"},
	{"internal/service/objstore", []string{"storage/vfs", "wait"},
		"a bucket or a directory knows nothing of what it keeps"},
	{"internal/service/archive", []string{"", "acl", "audit", "fsm", "internal/service/defaults",
		"internal/service/objstore", "storage/manifest", "storage/producers", "internal/base/share",
		"topicconfig", "transport/adminapi"},
		"nodes write backups, and vtopctl reads them without a cluster"},
	{"internal/service/imports", []string{"", "acl", "audit", "batch", "fsm", "internal/base/aborted", "topicconfig",
		"internal/base/configfile", "transport/adminapi"},
		"the node, both APIs and vtopctl follow the same rules of an import"},

	// The node, the programs and the tests.
	{"cluster/protocol/...", []string{"", "cluster/protocol/..."}, "the protocol core is pure"},
	{"cluster/...", []string{"", "batch", "topicconfig", "fsm", "storage/...", "transport/...", "cluster/...",
		"loglimit", "wait", "acl", "credential", "audit", "internal/base/traffic", "internal/service/defaults",
		"internal/service/objstore", "internal/service/archive", "internal/base/floorpack", "internal/base/volatile",
		"internal/service/imports", "internal/base/registrytopic", "internal/base/share", "internal/base/quiet",
		"internal/service/queues", "internal/base/asidenote", "internal/service/retention",
		"internal/service/idle", "internal/base/admit", "internal/base/remains", "internal/service/forward",
		"internal/service/selffault", "internal/service/loadhistory", "internal/service/nodeapi"},
		"one node put together"},
	{"kafka/...", []string{"", "batch", "topicconfig", "fsm", "cluster/...", "kafka/...", "loglimit", "wait",
		"transport/tlsid", "auth", "acl", "credential", "audit", "internal/base/traffic", "internal/base/resend",
		"internal/service/defaults", "internal/base/repeat", "internal/service/imports", "internal/base/share",
		"internal/service/queues", "internal/service/idle", "internal/base/admit", "internal/base/quiet",
		"internal/base/socket"},
		"the Kafka API is built on the node; all ports reload their certificates in one way"},
	{"internal/node", []string{"", "acl", "audit", "auth", "cluster/...", "fsm", "kafka", "loglimit", "storage/vfs",
		"transport/...", "wait", "internal/base/...", "internal/service/..."}, "it wires all parts of a node"},
	{"vtoptest", []string{"", "auth", "cluster/replica", "credential", "fsm", "transport/adminapi", "internal/node",
		"internal/base/freeport", "internal/service/selffault"}, "it runs the nodes of vtopd inside a user's test"},
	{"drill/...", []string{"", "transport/adminapi", "drill/...", "wait"},
		"a drill sees a cluster as its users do: the Kafka protocol and the admin port; vtopctl and the tests use it"},
	{"cmd/internal/cli/...", []string{"cmd/internal/cli"}, "both programs use it, and it knows nothing of clusters"},
	{"cmd/internal/child", nil, "both programs start vtopd as a child"},
	{"cmd/internal/byteform", nil, "the forms of bytes are only text"},
	{"cmd/internal/partitioner", nil, "a key's range depends on nothing else"},
	{"cmd/internal/textsearch", nil, "a search knows only bytes"},
	{"cmd/internal/records", []string{"", "batch", "cmd/internal/byteform", "cmd/internal/partitioner",
		"cmd/internal/textsearch", "topicconfig", "transport/adminapi", "wait", "internal/base/aborted",
		"internal/base/share"},
		"records are read and written as by any Kafka client"},
	{"cmd/internal/jq", nil, "a filter knows only JSON"},
	{"cmd/internal/recordview", []string{"cmd/internal/display", "cmd/internal/jq", "cmd/internal/records",
		"cmd/internal/textsearch", "internal/service/queues"},
		"vtopctl and the console show and search decoded records alike"},
	{"cmd/internal/schemas/...", []string{"cmd/internal/records", "cmd/internal/recordview", "cmd/internal/schemas/...",
		"wait"}, "vtopctl and the console of vtopd dev decode with one registry client"},
	{"cmd/internal/clientflags", []string{"cmd/internal/cli", "cmd/internal/schemas", "internal/service/imports"},
		"vtopctl and the console of vtopd dev log in with the same flags"},
	{"cmd/internal/access", []string{"acl", "cmd/internal/clientflags", "credential", "transport/adminapi"},
		"vtopctl and the console change users and ACLs by the same rules"},
	{"cmd/internal/deletion", []string{"", "audit", "internal/service/defaults", "internal/service/retention",
		"topicconfig", "transport/adminapi"}, "a preview only sends queries"},
	{"cmd/internal/profiles", []string{"cmd/internal/cli", "internal/base/configfile"},
		"a profile is only settings; vtopd dev must know whether one is current"},
	{"cmd/internal/fleet", []string{"drill", "internal/base/configfile", "transport/adminapi", "transport/tlsid"},
		"vtopctl and the console choose a node in the same way"},
	{"cmd/internal/display", []string{"acl", "cmd/internal/deletion", "cmd/internal/fleet", "cmd/internal/records",
		"internal/base/share", "transport/adminapi"},
		"vtopctl and the console say the same, also about the settings of a share group"},
	{"cmd/internal/console", []string{"", "acl", "audit", "cmd/internal/...", "drill", "fsm",
		"internal/service/defaults", "internal/base/origin", "topicconfig", "transport/adminapi", "transport/tlsid",
		"batch", "internal/base/share", "internal/service/queues", "internal/service/nodeapi"},
		"the console is a client like vtopctl; fsm has the limits of its dry runs"},
	{"cmd/vtopctl/...", []string{"", "batch", "drill/...", "storage/...", "transport/...", "cmd/vtopctl/...", "wait",
		"cmd/internal/...", "acl", "audit", "credential", "topicconfig", "internal/service/defaults",
		"internal/service/objstore", "internal/service/archive", "internal/service/imports",
		"internal/base/share", "internal/service/queues", "internal/base/resync", "internal/base/configfile",
		"internal/base/freeport"},
		"the operator's tool speaks to nodes; storage is for offline work only, and topicconfig for previews"},
	{"cmd/vtopd/...", []string{"", "fsm", "storage/...", "transport/...", "cluster/...", "kafka", "cmd/internal/...",
		"wait", "auth", "cmd/vtopd/...", "internal/node", "internal/service/archive", "internal/base/configfile",
		"internal/base/volatile", "internal/base/freeport"},
		"flags, signals and exit codes around a node, and the commands for a stopped one"},
	{"test/...", []string{"", "batch", "topicconfig", "fsm", "storage/...", "transport/...", "cluster/...", "kafka/...",
		"drill/...", "test/...", "wait", "acl", "credential", "audit", "internal/base/resend", "internal/service/defaults",
		"internal/service/objstore", "internal/service/archive", "internal/base/floorpack",
		"internal/base/doctest", "internal/base/registrytest", "internal/node", "vtoptest", "internal/service/nodeapi"},
		"tests may use everything, and nobody uses them"},
}

type listed struct {
	ImportPath   string
	Imports      []string
	TestImports  []string
	XTestImports []string
}

func covers(pattern, pkg string) bool {
	if base, ok := strings.CutSuffix(pattern, "/..."); ok {
		return pkg == base || strings.HasPrefix(pkg, base+"/")
	}
	return pattern == pkg
}

func relative(path string) (string, bool) {
	if path == module {
		return "", true
	}
	return strings.CutPrefix(path, module+"/")
}

func TestImports_PointDownOnly(t *testing.T) {
	out, err := exec.Command("go", "list", "-tags", "cluster", "-json=ImportPath,Imports,TestImports,XTestImports",
		"./...").Output()
	if err != nil {
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			t.Fatalf("go list: %v\n%s", err, exit.Stderr)
		}
		t.Fatal(err)
	}
	seen := 0
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; seen++ {
		var p listed
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		checkImports(t, p)
	}
	if seen < 5 {
		t.Fatalf("go list named %d packages: the test looked at nothing", seen)
	}
}

// The folders of internal/ show which way imports go, so the table may not allow an import against them.
func TestImports_BaseIsBelowTheSiblingsAndServicesAreAbove(t *testing.T) {
	siblings := []string{"fsm/...", "storage/...", "transport/..."}
	top := []string{"cluster/...", "kafka/...", "internal/node", "cmd/..."}
	service := []string{"internal/service/..."}
	for _, layer := range layers {
		var above []string
		switch {
		case covers("internal/base/...", layer.pkg):
			above = slices.Concat(siblings, service, top)
		case granted(siblings, layer.pkg):
			above = slices.Concat(service, top)
		case granted(service, layer.pkg):
			above = top
		case covers("internal/...", layer.pkg) && !granted(top, layer.pkg):
			t.Errorf("%s belongs in internal/base or internal/service", layer.pkg)
		}
		for _, pkg := range layer.may {
			if granted(above, pkg) {
				t.Errorf("%s may import %s, which is above it", layer.pkg, pkg)
			}
		}
	}
}

func checkImports(t *testing.T, p listed) {
	t.Helper()
	pkg, _ := relative(p.ImportPath)
	for _, layer := range layers {
		if !covers(layer.pkg, pkg) {
			continue
		}
		for _, imp := range p.Imports {
			if rel, ours := relative(imp); ours && !granted(everywhere, rel) && !granted(layer.may, rel) {
				t.Errorf("%s imports %s: %s", p.ImportPath, imp, layer.reason)
			}
			if rel, ours := relative(imp); ours && strings.HasSuffix(rel, "test") && !covers("test/...", pkg) {
				t.Errorf("%s imports %s, which is only for tests", p.ImportPath, imp)
			}
		}
		for _, imp := range append(p.TestImports, p.XTestImports...) {
			if rel, ours := relative(imp); ours && covers("test/...", rel) && !covers("test/...", pkg) {
				t.Errorf("a test of %s imports %s: nobody imports test/", p.ImportPath, imp)
			}
		}
		return
	}
	t.Errorf("%s is in no layer: add it to the table with its reason", p.ImportPath)
}

func granted(may []string, pkg string) bool {
	for _, pattern := range may {
		if covers(pattern, pkg) {
			return true
		}
	}
	return false
}

func TestImports_VocabularyUsesStandardLibraryOnly(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "-f", "{{if not .Standard}}{{.ImportPath}}{{end}}", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, dep := range strings.Fields(string(out)) {
		if dep != module {
			t.Errorf("package vtop depends on %s", dep)
		}
	}
}
