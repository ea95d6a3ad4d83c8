//go:build cluster

package cluster

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// ownHome gives a script profiles and a cache of its own, and no endpoint.
const ownHome = `unset VTOPCTL_ENDPOINT VTOPCTL_PROFILE_DIR XDG_CONFIG_HOME XDG_CACHE_HOME; export HOME=$PWD; `

// An operator has two clusters, production with three nodes and staging with one.
func TestShell_Profiles(t *testing.T) {
	production := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	staging := harness.Start(t, harness.Options{Nodes: 1})
	s, first, other := newShell(daily{t: t, c: production}), production.Nodes[0], staging.Nodes[0]
	status, err := first.Status()
	s.ok(err)
	expect := func(code int, script, stdout, stderr string) {
		t.Helper()
		s.expect(code, ownHome+strings.NewReplacer("$P", first.Admin, "$S", other.Admin, "$K", first.Kafka).Replace(script),
			stdout, stderr)
	}
	expect(0, `vtopctl profile create production --endpoint $P`, "cluster "+status.ClusterID, adminSilent)
	expect(0, `vtopctl profile create staging --endpoint $S --use; vtopctl profile list`,
		`(?m)^production +- .*\nstaging +\* `, adminSilent)
	expect(0, `vtopctl topic produce in-staging --create --value s
		vtopctl topic produce in-production --create --value p --profile production`, "", adminSilent)

	const topics = ` topic list -o json | jq -r '.[].name'`
	expect(0, `vtopctl`+topics, `\Ain-staging\n\z`, adminSilent)
	expect(0, `VTOPCTL_ENDPOINT=$P vtopctl`+topics, `\Ain-production\n\z`, "VTOPCTL_ENDPOINT overrides .* staging")
	expect(0, `VTOPCTL_ENDPOINT=$P vtopctl --profile staging`+topics, `\Ain-staging\n\z`, adminSilent)
	for _, command := range []string{"topic delete in-production", "topic produce in-production --value x", "status"} {
		expect(3, `vtopctl --profile staging --endpoint $P `+command, adminSilent, "want cluster(?s:.*)leave out --profile")
	}
	expect(1, `vtopctl --profile staging --bootstrap $K topic produce in-production --value x`, "", "another cluster")
	expect(0, `vtopctl --profile production --endpoint `+strings.Replace(first.Admin, "127.0.0.1", "localhost", 1)+topics,
		`\Ain-production\n\z`, adminSilent)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.ok(err)
	defer listener.Close()
	go func() {
		if _, err := listener.Accept(); err == nil {
			t.Error("a profile with a login has connected to a Kafka port that is not its cluster's")
		}
	}()
	expect(0, `echo secret > secret; vtopctl profile create login --endpoint $S --kafka-user u --kafka-password-file secret
		grep -v cluster-id .config/vtop/profiles/staging.toml > .config/vtop/profiles/unchecked.toml`, "", "")
	for _, command := range []string{"topic consume t", "topic copy t u", "console", "drill leader-transfer"} {
		expect(3, "vtopctl --profile login "+command+" --bootstrap "+listener.Addr().String(), "", "login was not sent")
	}
	expect(2, `vtopctl --profile unchecked --endpoint $P topic delete in-production`, "", "has no cluster id")
	expect(0, `VTOPCTL_BOOTSTRAP=$K VTOPCTL_KAFKA_USER=admin VTOPCTL_TLS_CA=/absent \
		vtopctl --profile staging topic consume in-staging -o raw`, `\As\n\z`, adminSilent)

	named := fmt.Sprintf(`\Acluster %s at \S+ \(profile production\)\n`, status.ClusterID)
	expect(0, `vtopctl --profile production topic trim in-production/0 --before 0 --yes 2>&1`, named, "")
	expect(0, `vtopctl --endpoint $P topic trim in-production/0 --before 0 --yes -o json 2>&1 | jq .`, "", adminSilent)

	// The addresses of a profile now lead to another cluster.
	expect(0, `cd .config/vtop/profiles; sed "s/^endpoint.*/endpoint = '$S'/; s/^cluster-id = ./&0/" production.toml \
		> moved.toml; { cat staging.toml; echo "bootstrap = '$K'"; } > mixed.toml`, "", "")
	expect(3, `vtopctl --profile moved topic delete in-staging --yes`, "", "is in cluster .*, want cluster .*\nhint: profile")
	expect(3, `VTOPCTL_PROFILE=moved VTOPCTL_ENDPOINT=$S vtopctl topic delete in-staging --yes`, "", "want cluster")
	expect(0, `vtopctl profile create application --bootstrap $K`, "cluster "+status.ClusterID, adminSilent)
	expect(1, `vtopctl --profile mixed topic produce in-production --value x`, "", "belongs to another cluster")
	expect(0, `vtopctl`+topics, `\Ain-staging\n\z`, adminSilent)
	expect(0, `vtopctl topic create in-production`, "", "")
	expect(3, `vtopctl --profile production drill leader-transfer --topic in-production --duration 1s --bootstrap `+
		other.Kafka, "", "belong to cluster .*, but the admin port to "+status.ClusterID)
	expect(0, `vtopctl topic consume in-production -o raw`, adminSilent, adminSilent)

	// A profile stands for the cluster, but an endpoint for its node: scripts wait for a node in that way.
	expect(0, `vtopctl --endpoint $P status`, "3 of 3 nodes alive", "")
	first.Kill()
	expect(0, `vtopctl --profile production topic consume in-production -o raw`, `\Ap\n\z`, "")
	expect(2, `vtopctl --endpoint $P status`, adminSilent,
		"(?s)of 3 nodes alive.*connection refused\nhint: the status above is from n[23]")
	expect(2, `vtopctl --endpoint $P status -o json`, adminSilent, "connection refused")
	expect(2, `vtopctl --endpoint $P node list`, adminSilent, "connection refused")
	first.Start()
	production.WaitReady()
}

// Without a majority, each command says what it waits for and why, and --timeout ends it.
func TestShell_WithoutAMajority(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 3, Flags: steady})
	s := newShell(daily{t: t, c: c})
	s.do(`vtopctl topic produce t --create --value a`)
	s.expect(1, `vtopctl topic consume t --follow --num 2 --timeout 3s -o raw`, `\Aa\n\z`, `stopped after 3s`)
	for _, n := range c.Nodes[1:] {
		n.Pause()
	}
	var commands sync.WaitGroup
	for command, what := range map[string]string{
		"topic produce t --value b":                      "",
		"topic produce t --value b --transactional-id x": "",
		"topic consume t --group g":                      "",
		"topic create u":                                 `.*POST /v1/topics\); any change .* may still take effect`,
		"node safe-to-stop n1 --wait 5m":                 "n1 to be safe to stop",
	} {
		commands.Go(func() {
			got := s.expect(1, "vtopctl --timeout 10s --endpoint "+c.Nodes[0].Admin+" "+command, "",
				`(?s)note: waiting for .*vtopctl: stopped after 10s \(--timeout\) while waiting for `+what+
					`.*\nlikely cause: .*n[23].*\nhint: `)
			if strings.Contains(got, "context ") {
				t.Errorf("%s speaks of a context:\n%s", command, got)
			}
		})
	}
	s.expect(1, "vtopctl --timeout 5s --endpoint "+c.Nodes[1].Admin+" topic list", "",
		`(?s)note: waiting for a response from .*likely cause: The admin port \S+ does not report its status`)
	commands.Wait()
	for _, n := range c.Nodes[1:] {
		n.Resume()
	}
	c.WaitReady()
}

// The first command comes after the first node has stopped, so vtopctl has never seen the cluster.
func TestDev_PlainCommandsReachAnotherNode(t *testing.T) {
	home := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", home)
	dir := filepath.Join(home, "vtop-data")
	defer stopDev(t, startDev(t, dir))
	s := adminShell{daily{t: t}}
	n1 := devNodePID(t, dir, "n1")
	s.ok(syscall.Kill(n1, syscall.SIGSTOP)) // a killed node would be back after two seconds
	defer func() { s.ok(syscall.Kill(n1, syscall.SIGCONT)) }()
	const note = "127.0.0.1:9642 is down or starting; using the other nodes"
	s.check(0, "n3", note, "", harness.Binary(t, "vtopctl"), "node", "list")
	s.check(1, adminSilent, "waiting for a response from 127.0.0.1:9642", "", harness.Binary(t, "vtopctl"), "node", "list",
		"--endpoint", "127.0.0.1", "--timeout", "2s")
}
