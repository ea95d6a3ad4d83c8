//go:build cluster

package cluster

// TestSilent_ByHand runs one combination, which these variables select. All begin with VTOP_SILENT_, and lists are
// separated by commas.
//
//	FAULT        drop (all packets) or freeze (SIGSTOP); the test runs only if this is set
//	CLIENTS      java, librdkafka, franz-go; default: all. A variant may follow, as in java+writer
//	VARIANTS     each runs on each client, with a topic of its own; "+" combines them, as in old+transactions:
//	               default         the library's defaults
//	               old             its release of 2024
//	               commit          a blocking commit once a second
//	               kip848          the new group protocol
//	               transactions    a commit every 100 ms, and read_committed
//	               queue           a share consumer
//	               idempotent      enable.idempotence=true
//	               plain           enable.idempotence=false
//	               writer, reader  the producer or the consumer has the timeouts of docs/kafka.md
//	               healthy         only ranges that the victim does not lead
//	               tls             TLS and SCRAM; applies to all applications of the run
//	COPIES       applications for each client and variant; default 1
//	RATE         records a second of each application; default 200
//	RANGES       of each topic; default 12
//	NODES        default 3
//	VICTIM       other (default; not the Raft leader), raft-leader, a node such as n2, or coordinator (other, with
//	             COORDINATOR=victim)
//	COORDINATOR  of all groups and transactions: victim or other; default: as their names fall
//	RETURN       seconds after which the node returns; default: when the records of the first 8 s have their results
//	LIMIT        seconds after which it returns without those results, which fails the test; default 120
//	RELEASE      nodes that run the latest release: names, all, victim or survivors; the last two make n3 the victim
//	FLAGS        more flags for the nodes of this build, separated by spaces
//
// VTOP_CLIENT_LOGS=DIR saves the debug logs of the libraries and the logs of the nodes.

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
	"github.com/vtop-log/vtop/test/internal/release"
)

// silentCase has the values of the variables above. Zero means the default.
type silentCase struct {
	name, fault, clients, variants      string
	victim, coordinator, release, flags string
	copies, rate, ranges, nodes         int
	returns, limit                      time.Duration
}

// redirected has the clients that the survivors send on. With Java that is only the consumer.
const redirected = "librdkafka,franz-go,java+writer"

// beforeTimeouts is less than the shortest default timeout that would end a client's wait, which is franz-go's 15 s.
const beforeTimeouts = 14 * time.Second

// One node becomes silent under applications on three libraries. They lose no record, and get no error but that of
// withoutExpiry. Only producers without idempotence repeat records, and only on that node's ranges. With a limit, the
// records must get through before the clients' own timeouts could be the reason. The times are logged.
func TestSilent_Applications(t *testing.T) {
	for i, tc := range []silentCase{
		{name: "dropped packets", fault: "drop", clients: redirected, limit: beforeTimeouts},
		{name: "frozen Raft leader", fault: "freeze", victim: "raft-leader", clients: redirected, limit: beforeTimeouts},
		{name: "coordinator", fault: "drop", victim: "coordinator", variants: "kip848", clients: redirected,
			limit: beforeTimeouts},
		// A copy may still have a connection to that node from its start, whose end alone would redirect it.
		{name: "coordinator without their ranges", fault: "drop", victim: "coordinator", variants: "healthy+commit",
			clients: "librdkafka", copies: 6, rate: 20, limit: beforeTimeouts},
		// The other share consumers sometimes stop all fetches while one request waits for the silent node.
		{name: "queues", fault: "drop", variants: "queue", clients: "franz-go", limit: beforeTimeouts},
		{name: "releases of 2024", fault: "drop", variants: "old", clients: redirected, limit: beforeTimeouts},
		{name: "TLS and SCRAM", fault: "drop", variants: "tls", clients: redirected, limit: beforeTimeouts},
		{name: "next to the latest release", fault: "drop", victim: "n3", release: "n1", clients: redirected,
			limit: beforeTimeouts},
		{name: "unconcerned clients", fault: "drop", coordinator: "other", variants: "healthy", limit: beforeTimeouts},
		{name: "return at the verdict", fault: "freeze", returns: 3200 * time.Millisecond},
		{name: "clients that wait for their timeouts", fault: "drop", variants: "plain,transactions,queue", rate: 50},
		{name: "recommended timeouts", fault: "drop", victim: "coordinator", variants: "writer+reader+transactions+commit",
			limit: 2 * beforeTimeouts},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if testing.Short() && i > 0 {
				t.Skip("did not run: -short runs only the first case")
			}
			tc.run(t)
		})
	}
}

func TestSilent_SettingTurnsTheRedirectOff(t *testing.T) {
	off := silentCase{fault: "freeze", clients: "franz-go", flags: "--redirect-clients=false", returns: 9 * time.Second}
	if o := off.run(t)[0]; !o.Waited {
		t.Errorf("all records got through while the node was silent: %s", o)
	}
}

func TestSilent_ByHand(t *testing.T) {
	text := func(name string) string { return os.Getenv("VTOP_SILENT_" + name) }
	number := func(name string) float64 {
		n, err := strconv.ParseFloat(cmp.Or(text(name), "0"), 64)
		if err != nil {
			t.Fatalf("VTOP_SILENT_%s is %q, want a number", name, text(name))
		}
		return n
	}
	seconds := func(name string) time.Duration { return time.Duration(number(name) * float64(time.Second)) }
	if text("FAULT") == "" {
		t.Skip("did not run: set VTOP_SILENT_FAULT to drop or freeze")
	}
	silentCase{
		fault: text("FAULT"), clients: text("CLIENTS"), variants: text("VARIANTS"), victim: text("VICTIM"),
		coordinator: text("COORDINATOR"), release: text("RELEASE"), flags: text("FLAGS"),
		copies: int(number("COPIES")), rate: int(number("RATE")), ranges: int(number("RANGES")),
		nodes: int(number("NODES")), returns: seconds("RETURN"), limit: seconds("LIMIT"),
	}.run(t)
}

func (tc silentCase) run(t *testing.T) []apps.Outcome {
	if tc.victim == "coordinator" {
		tc.victim, tc.coordinator = "other", "victim"
	}
	if tc.release == "victim" || tc.release == "survivors" {
		tc.victim = "n3"
	}
	net := harness.NewNetwork(t, cmp.Or(tc.nodes, 3))
	c, servers := tc.startCluster(t, net)
	victim := tc.chooseVictim(c)
	begin, end := victim.Pause, victim.Resume
	if tc.fault == "drop" {
		begin, end = func() { net.Silence(victim.Index) }, func() { net.Unsilence(victim.Index) }
	} else if tc.fault != "freeze" {
		t.Fatalf("the fault is %q, want drop or freeze", tc.fault)
	}
	running := apps.StartAll(t, servers, tc.applications(t, c, servers, victim)...)
	outcomes := apps.Silence{
		Server: victim.Kafka, Length: tc.returns, Limit: cmp.Or(tc.limit, 2*time.Minute),
		Begin: func() {
			leads := c.RaftLeader() == victim
			begin()
			t.Logf("%s %s: %s (%s), Raft leader: %t", time.Now().Format(apps.LogTime), tc.fault, victim.Name,
				victim.Kafka, leads)
		},
		End: func() {
			end()
			t.Logf("%s %s returns", time.Now().Format(apps.LogTime), victim.Name)
		},
	}.Run(t, running)
	for _, o := range outcomes {
		t.Logf("%-24s %s", o.Topic, o)
	}
	for _, o := range outcomes {
		if len(o.Warnings) > 0 {
			t.Logf("%s: first %.250s", o.Topic, o.Warnings[0])
		}
		if err := withoutExpiry(o).Check(); err != nil {
			t.Errorf("%s: %v", o.Topic, err)
		}
		if len(o.SilentRanges) == 0 && tc.ranges == 0 {
			t.Errorf("%s: %s led none of its ranges, so the fault has shown nothing", o.Topic, victim.Name)
		}
		if o.Waited && tc.returns == 0 {
			t.Errorf("%s: some records had no result until %s returned", o.Topic, victim.Name)
		}
	}
	return outcomes
}

// withoutExpiry removes the errors of a librdkafka transaction that has expired. A commit waits for the silent node and
// talks to no survivor. By default that request ends only 100 ms before its records expire (rdkafka_conf.c), so the
// transaction usually fails, also on 0.5. With the timeouts of docs/kafka.md, no error is accepted.
func withoutExpiry(o apps.Outcome) apps.Outcome {
	if o.Client == apps.Librdkafka && o.Transactions && !o.ImpatientWriter {
		o.Errors = slices.DeleteFunc(slices.Clone(o.Errors), func(line string) bool {
			var kind string
			var start, end int64 // in microseconds
			_, err := fmt.Sscan(line, &kind, &start, &end)
			return err == nil && time.Duration(end-start)*time.Microsecond > 59*time.Second &&
				(strings.Contains(line, "message(s) timed out") || strings.Contains(line, "message(s) failed delivery"))
		})
	}
	return o
}

func (tc silentCase) startCluster(t *testing.T, net *harness.Network) (*harness.Cluster, apps.Servers) {
	secure := strings.Contains(tc.variants, "tls")
	c := harness.New(t, harness.Options{Nodes: cmp.Or(tc.nodes, 3), Host: net.Host, Wrap: net.Wrap, TLS: secure})
	for _, n := range c.Nodes {
		n.Extra = []string{"--allow-plaintext", "--kafka-allow-anonymous"}
		if base := filepath.Join(c.CertDir(), n.Name); secure {
			n.Extra = []string{"--kafka-tls-cert", base + ".crt", "--kafka-tls-key", base + ".key",
				"--kafka-sasl-mechanisms", "SCRAM-SHA-512"}
		}
		if tc.release != "" { // nodes of two versions do not bootstrap together
			n.Bin = release.Latest().Binaries(t)
		} else {
			n.Extra = append(n.Extra, strings.Fields(tc.flags)...)
		}
		if dir := os.Getenv(apps.LogVariable); dir != "" {
			t.Cleanup(func() { writeOrFail(t, filepath.Join(dir, n.Name+".log"), n.Log()) })
		}
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	if tc.release != "" {
		tc.upgradeOthers(t, c)
	}
	c.MustCtl("balance", "pause", "--why", "the victim keeps its ranges")
	servers := apps.Servers{Seeds: c.Bootstrap()}
	if secure {
		servers.CA, servers.User, servers.Password = filepath.Join(c.CertDir(), "ca.crt"), "app", "password-of-the-test"
		file := filepath.Join(t.TempDir(), "password")
		writeOrFail(t, file, servers.Password)
		c.MustCtl("user", "create", servers.User, "--password-file", file)
	}
	return c, servers
}

// upgradeOthers restarts the nodes that shall not run the release with this build.
func (tc silentCase) upgradeOthers(t *testing.T, c *harness.Cluster) {
	for _, n := range c.Nodes {
		role := "survivors"
		if n.Name == tc.victim {
			role = "victim"
		}
		if tc.release != "all" && tc.release != role && !slices.Contains(strings.Split(tc.release, ","), n.Name) {
			n.Bin, n.Extra = "", append(n.Extra, strings.Fields(tc.flags)...)
			apps.Restart(t, c, n)
		}
	}
}

func writeOrFail(t *testing.T, path, text string) {
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Error(err)
	}
}

func (tc silentCase) chooseVictim(c *harness.Cluster) *harness.Node {
	switch tc.victim {
	case "", "other":
		return c.Nodes[(c.RaftLeader().Index+1)%len(c.Nodes)]
	case "raft-leader":
		return c.RaftLeader()
	}
	return c.Node(tc.victim)
}

// applications creates a topic for each client, variant and copy, and returns the options of their applications.
func (tc silentCase) applications(t *testing.T, c *harness.Cluster, to apps.Servers,
	victim *harness.Node) (all []apps.Options) {
	if !slices.Contains([]string{"", "victim", "other"}, tc.coordinator) {
		t.Fatalf("the coordinator is %q, want victim or other", tc.coordinator)
	}
	for variant := range strings.SplitSeq(cmp.Or(tc.variants, "default"), ",") {
		for client := range strings.SplitSeq(cmp.Or(tc.clients, "java,librdkafka,franz-go"), ",") {
			for i := range cmp.Or(tc.copies, 1) {
				library, its, _ := strings.Cut(client+"+"+variant, "+")
				o, healthy := silentVariant(t, its)
				o.Client, o.Rate = apps.Client(library), cmp.Or(tc.rate, 200)
				o.Topic = fmt.Sprintf("%s.%s.%d", library, strings.ReplaceAll(its, "+", "-"), i+1)
				c.Eventually(time.Minute, "topic "+o.Topic, func() error {
					_, stderr, code := c.Nodes[0].Ctl("topic", "create", o.Topic, "--replicas", "3", "--ranges",
						fmt.Sprint(cmp.Or(tc.ranges, 12)))
					if code != 0 {
						return fmt.Errorf("exit %d: %s", code, stderr) // a new cluster may not see all nodes as alive yet
					}
					return nil
				})
				if _, others := to.RangesOf(t, o.Topic, victim.Kafka); healthy {
					o.Ranges = others
				}
				if tc.coordinator != "" {
					o = to.CoordinatedBy(t, o, victim.Kafka, tc.coordinator == "victim")
				}
				all = append(all, o)
			}
		}
	}
	return all
}

func silentVariant(t *testing.T, variant string) (o apps.Options, healthy bool) {
	switches := map[string]*bool{"default": new(bool), "tls": new(bool), "old": &o.Old, "commit": &o.BlockingCommit,
		"kip848": &o.NewProtocol, "transactions": &o.Transactions, "queue": &o.Queue, "healthy": &healthy,
		"writer": &o.ImpatientWriter, "reader": &o.ImpatientReader}
	for part := range strings.SplitSeq(variant, "+") {
		switch {
		case switches[part] != nil:
			*switches[part] = true
		case part == "idempotent" || part == "plain":
			o.Idempotence = new(part == "idempotent")
		default:
			t.Fatalf("unknown variant %q; the top of silent_test.go lists them", part)
		}
	}
	return o, healthy
}
