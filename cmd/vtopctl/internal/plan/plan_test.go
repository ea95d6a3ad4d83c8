package plan

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/certdir"
	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/transport/tlsid"
)

const (
	three  = "n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3"
	oldKey = "dGhlIGdvc3NpcCBrZXkgb2YgdGhlIHRlc3RzIDAwMDE="
	bucket = "s3://backups/vtop?region=eu-west-1"
)

// inEmptyDir changes to a directory that has only the files that requests name.
func inEmptyDir(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"old.key": "\ufeff" + oldKey + "\r\n", "short.key": "c2hvcnQ=\n",
		"keys": "aws_access_key_id=ID\naws_secret_access_key=SECRET\n"} {
		check(t, os.WriteFile(name, []byte(text), 0o600))
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func request(nodes string, req Request) Request {
	req.Cluster, req.Nodes = "prod", strings.Fields(nodes)
	return req
}

func write(t *testing.T, nodes string, req Request) *Plan {
	t.Helper()
	p, err := Prepare(request(nodes, req))
	check(t, err)
	_, err = p.Write()
	check(t, err)
	return p
}

// contents returns the files of the plan, by their paths in it.
func contents(t *testing.T) map[string]string {
	files := map[string]string{}
	check(t, fs.WalkDir(os.DirFS("prod"), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(filepath.Join("prod", path))
		files[path] = string(data)
		return err
	}))
	return files
}

func wantKept(t *testing.T, before map[string]string) {
	t.Helper()
	after := contents(t)
	for path, data := range before {
		if after[path] != data {
			t.Errorf("%s has changed", path)
		}
	}
}

func wantUsable(t *testing.T, node string) {
	t.Helper()
	files := tlsid.Files{CA: "prod/certs/ca.crt"}
	files.Cert, files.Key = certdir.Paths("prod/nodes/"+node, node)
	if id, err := tlsid.Load(files); err != nil || id.Subject().String() != "vtop://node/"+node {
		t.Errorf("the certificate of %s is not one of the plan's CA for that node: %v", node, err)
	}
}

func wantText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("want %q in:\n%s", part, text)
		}
	}
}

func TestPrepare_RefusesItsOwnKeyWithAZeroByte(t *testing.T) {
	for _, name := range []string{gossipKeyFile, backupKeyFile} {
		inEmptyDir(t)
		req := Request{BackupKeyFile: "old.key"}
		write(t, three, req)
		path := filepath.Join("prod", name)
		check(t, os.WriteFile(path, []byte("a\x00b\x00"), 0o600))
		_, err := Prepare(request(three, req))
		if err == nil || !strings.Contains(err.Error(), path+" has a zero byte") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestPrepare_RefusesBadInput(t *testing.T) {
	inEmptyDir(t)
	for _, c := range []struct {
		nodes string
		req   Request
		want  string
	}{
		{"", Request{}, "no plan with nodes"},
		{"10.0.0.1", Request{}, "want NAME=ADDRESS"},
		{"n1=10.0.0.1,n2=10.0.0.2", Request{}, "with blanks between the nodes"},
		{"=10.0.0.1", Request{}, "1 to 63 characters"},
		{"../n1=10.0.0.1", Request{}, "only letters"},
		{"..=10.0.0.1", Request{}, "a letter or a digit at its beginning"},
		{"CA=10.0.0.1", Request{}, "taken by the file ca.key"},
		{"backup=10.0.0.1", Request{}, "taken by the file backup.key"},
		{"operator=10.0.0.1", Request{}, "of a node and of the operator"},
		{"n1=10.0.0.1 N1=10.0.0.2", Request{}, "two nodes have the name"},
		{"n1=10.0.0.1 n2=::ffff:10.0.0.1", Request{}, "the same address"},
		{"n1=fd00::1 n2=[FD00:0::1]", Request{}, "the same address"},
		{"n1=a.example n2=A.example.", Request{}, "the same address"},
		{"n1=localhost n2=127.0.0.1", Request{}, "the same address"},
		{"n1=a.example n2=localhost", Request{}, "loopback"},
		{"n1=10.0.0.1 n2=127.0.0.2", Request{}, "loopback"},
		{"n1=10.0.0.1 n2=fd00::2", Request{}, "IPv4 for all"},
		{"n1=0.0.0.0", Request{}, "wildcard"},
		{"n1=::", Request{}, "wildcard"},
		{"n1=fe80::1%eth0", Request{}, "link-local"},
		{"n1=10.0.0.1:9092", Request{}, "has a port"},
		{"n1=[fd00::1]:9092", Request{}, "has a port"},
		{"n1=10.0.0.256", Request{}, "four numbers"},
		{"n1=9092", Request{}, "want an IP address"},
		{"n1=$(id)", Request{}, "want an IP address"},
		{three, Request{Racks: []string{"n1=a", "n2=b"}}, "for all nodes, or for none"},
		{three, Request{Racks: []string{"n4=a"}}, "a node of this command"},
		{three, Request{Racks: []string{"n1=a", "n1=b"}}, "already in rack"},
		{three, Request{Operator: "a b"}, "--operator"},
		{three, Request{Store: "backups"}, "relative path"},
		{three, Request{Store: "~/backups"}, "relative path"},
		{three, Request{Store: "/var/lib/x/../vtop/backups"}, "overlaps the data directory"},
		{three, Request{Store: "/"}, "overlaps the data directory"},
		{three, Request{Store: "/mnt/a\nExecStart=b"}, "control character"},
		{three, Request{Store: "gs://backups"}, "invalid store"},
		{three, Request{Store: bucket}, "need keys"},
		{three, Request{Store: bucket, StoreCredentials: "old.key"}, "--store-credentials: "},
		{three, Request{Store: bucket, StoreCredentials: "keys", StoreIdentity: true}, "exclude each other"},
		{three, Request{Store: "/mnt/backups", StoreIdentity: true}, "are for a bucket"},
		{three, Request{BackupKeyFile: "short.key"}, "want 32 bytes"},
		{three, Request{BackupKeyFile: oldKey}, "want the name of a file"},
		{three, Request{Dir: "."}, "but no plan"},
	} {
		_, err := Prepare(request(c.nodes, c.req))
		if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), oldKey) {
			t.Errorf("%s %+v: got %v, want an error with %q, and no key", c.nodes, c.req, err, c.want)
		}
	}
	if left, _ := filepath.Glob("*"); len(left) != 3 {
		t.Errorf("the directory has %v, want only the three files of the test", left)
	}
}

func TestPlan_SecretsArePrivate(t *testing.T) {
	inEmptyDir(t)
	write(t, three, Request{Store: bucket, StoreCredentials: "keys", BackupKeyFile: "old.key"})
	files := contents(t)
	for path, data := range files {
		for at := filepath.Join("prod", path); at != "."; at = filepath.Dir(at) {
			info, err := os.Stat(at)
			if check(t, err); info.Mode()&0o077 != 0 && filepath.Ext(at) != ".crt" {
				t.Errorf("%s has the mode %v", at, info.Mode())
			}
		}
		for _, secret := range []string{"certs/ca.key", "certs/operator.key", "certs/n2.key", passwordFile} {
			if strings.HasPrefix(path, "nodes/n1/") && strings.Contains(data, strings.TrimSpace(files[secret])) {
				t.Errorf("%s has the secret in %s", path, secret)
			}
		}
	}
	wantText(t, files["nodes/n3/backup.key"], oldKey)
	wantText(t, files["nodes/n3/store-credentials"], "SECRET")
	wantText(t, files["nodes/n3/vtopd.toml"], bucket, "store-credentials = '/etc/vtop/store-credentials'")
}

func TestPlan_ConfigurationIsThatOfTheManual(t *testing.T) {
	shown := doctest.Blocks(t, "docs/install.md", "toml")[0]
	inEmptyDir(t)
	write(t, three, Request{Store: "/mnt/backups"})
	files := contents(t)
	got := strings.Replace(files["nodes/n1/vtopd.toml"], strings.TrimSpace(files[gossipKeyFile]), "THE-GOSSIP-KEY", 1)
	got, backups, _ := strings.Cut(got, "# Backups.")
	wantText(t, backups, "backup-key-file = '/etc/vtop/backup.key'", "store = '/mnt/backups'")
	if strings.TrimSpace(got) != strings.TrimSpace(shown) {
		t.Errorf("n1 gets:\n%s\nbut docs/install.md shows:\n%s", got, shown)
	}
}

func TestPlan_NamesAndIPv6(t *testing.T) {
	inEmptyDir(t)
	write(t, "n1=N1.example.com,fd00::1 n2=[fd00::2]", Request{Racks: []string{"n1=it's \"a\"", "n2=b"}})
	files := contents(t)
	wantText(t, files["nodes/n1/vtopd.toml"], `rack = "it's \"a\""`, "peer-addr = '0.0.0.0:9640'",
		"peer-advertise = 'n1.example.com:9640'", "join = ['n1.example.com:9640', '[fd00::2]:9640']")
	wantText(t, files["nodes/n2/vtopd.toml"], "kafka-addr = '[fd00::2]:9092'")
	check(t, checkCertificate("prod/certs", tlsid.Request{Subject: tlsid.Subject{Role: tlsid.Node, Name: "n1"},
		Hosts: []string{"n1.example.com", "fd00::1"}}))
}

func TestPlan_TheStoreStaysText(t *testing.T) {
	const store = `/mnt/it's "100%" $(exit 1) \x '@NODE@' here`
	inEmptyDir(t)
	write(t, three, Request{Store: store})
	files := contents(t)
	header, _, _ := strings.Cut(files["nodes/n1/install.sh"], "\nhere=")
	if out, err := exec.Command("sh", "-c", header+`printf %s "$store"`).CombinedOutput(); string(out) != store {
		t.Errorf("the script has the store %q (%v), want %q", out, err, store)
	}
	var c config
	if check(t, readTOML("prod/nodes/n1/vtopd.toml", &c)); c.Store != store {
		t.Errorf("the settings have the store %q, want %q", c.Store, store)
	}
	wantText(t, files["nodes/n1/store.conf"], `ReadWritePaths="-/mnt/it's \"100%%\" $(exit 1) \\x '@NODE@' here"`)
}

func TestPlan_FinishesAfterAnInterruptionAtAnyFile(t *testing.T) {
	inEmptyDir(t)
	const nodes = "n1=10.0.0.1 n2=10.0.0.2"
	req := Request{Store: bucket, StoreCredentials: "keys", BackupKeyFile: "old.key"}
	want := len(write(t, nodes, req).files)
	for written := range want + 1 {
		check(t, os.RemoveAll("prod"))
		check(t, os.Mkdir("prod", 0o700))
		p, err := Prepare(request(nodes, req))
		check(t, err)
		check(t, certdir.Create(p.files[:written]))
		before := contents(t)
		maps.DeleteFunc(before, func(path, _ string) bool { // a key without its certificate is made again
			return strings.HasPrefix(path, "certs/") && before[strings.Replace(path, ".key", ".crt", 1)] == ""
		})
		write(t, nodes, req)
		wantKept(t, before)
		wantUsable(t, "n1")
		wantUsable(t, "n2")
		if got := slices.Sorted(maps.Keys(contents(t))); len(got) != want {
			t.Fatalf("after %d files, the repetition ends with %v, want %d files", written, got, want)
		}
	}
}

func TestPlan_AddsANode(t *testing.T) {
	inEmptyDir(t)
	write(t, three, Request{Store: bucket, StoreIdentity: true})
	before := contents(t)
	if p := write(t, "n4=10.0.0.4", Request{}); !p.Added {
		t.Error("n4 does not count as an added node")
	}
	wantKept(t, before)
	wantUsable(t, "n4")
	after := contents(t)
	asN4 := strings.NewReplacer("'n3'", "'n4'", "/n3.", "/n4.", "addr = '10.0.0.3", "addr = '10.0.0.4")
	for _, name := range []string{"vtopd.toml", backupKeyFile, "ca.crt"} {
		if got, want := after["nodes/n4/"+name], asN4.Replace(before["nodes/n3/"+name]); got != want {
			t.Errorf("%s of n4 is:\n%s\nwant:\n%s", name, got, want)
		}
	}
	for _, nodes := range []string{"", three, three + " n4=10.0.0.4"} {
		if p := write(t, nodes, Request{}); len(p.files) > 0 || len(p.Warnings) > 0 {
			t.Errorf("a repetition with %q writes %d files, and warns of %q", nodes, len(p.files), p.Warnings)
		}
	}
}

func TestPlan_RefusesWhatContradictsIt(t *testing.T) {
	inEmptyDir(t)
	write(t, three, Request{Store: "/mnt/backups"})
	for want, req := range map[string]Request{
		"the plan has n1=10.0.0.1, not n1=10.0.0.9": request("n1=10.0.0.9", Request{}),
		`not n1=10.0.0.1 in rack "a"`:               request("n1=10.0.0.1", Request{Racks: []string{"n1=a"}}),
		`but the plan has "/mnt/backups"`:           request("n4=10.0.0.4", Request{Store: "/mnt/other"}),
		"differs from prod/backup.key":              request("n4=10.0.0.4", Request{BackupKeyFile: "old.key"}),
		"the plan of cluster prod":                  {Cluster: "other", Dir: "prod"},
	} {
		if _, err := Prepare(req); !errors.As(err, new(Conflict)) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a conflict with %q", err, want)
		}
	}
	if _, err := Prepare(request("n4=10.0.0.3", Request{})); err == nil {
		t.Error("n4 got the address of n3")
	}
}

func TestPlan_NeverReplacesAMissingKey(t *testing.T) {
	inEmptyDir(t)
	write(t, three, Request{})
	for _, name := range []string{"certs/ca.key", "certs/ca.crt", gossipKeyFile, backupKeyFile} {
		check(t, os.Rename("prod/"+name, "away"))
		_, err := Prepare(request("n4=10.0.0.4", Request{}))
		if err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "put that file back") {
			t.Errorf("without %s: got %v, want a request to put it back", name, err)
		}
		check(t, os.Rename("away", "prod/"+name))
	}
}

func TestPlan_NamesAnOutdatedCopy(t *testing.T) {
	inEmptyDir(t)
	write(t, three, Request{Store: "/mnt/backups"})
	check(t, os.Remove("prod/certs/n1.crt"))
	wantText(t, strings.Join(write(t, "", Request{}).Warnings, ""), "nodes/n1 keeps its own version of n1.key and n1.crt")
	check(t, os.RemoveAll("prod/nodes/n1"))
	write(t, "", Request{})
	if files := contents(t); files["nodes/n1/n1.crt"] != files["certs/n1.crt"] {
		t.Error("n1 did not get its renewed certificate")
	}
}
