//go:build cluster

package badday

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
	"github.com/vtop-log/vtop/test/internal/release"
)

const (
	// silence is how long a machine stays silent. That is longer than a lease, and than the timeout of a request in Java.
	silence = 35 * time.Second
	// fullness is how long a disk stays full. That is longer than a client may wait, so the cluster must work around it.
	fullness = briefly + slowFailover + 10*time.Second
	// patience is the timeout of everything that has no goal of its own.
	patience = 5 * time.Minute
)

// scene is a part of the day. It begins and ends with a healthy cluster.
type scene struct {
	name string
	play func(*day)
	// silent is set if a machine falls silent, for which some clients wait until their own timeout.
	silent bool
	// mixed is set if nodes of the release run then, which redirect no client.
	mixed bool
	// outage is how long the cluster may keep any client waiting, in addition to the limit of every scene.
	outage time.Duration
}

var (
	upgrade = scene{name: "an upgrade, with a silent machine and a slow disk", play: (*day).upgrade, silent: true,
		mixed: true}

	replacement = scene{name: "a dead machine is replaced, with a slow disk and a storm", play: (*day).replace,
		silent: true, outage: slowFailover}

	// recurring has the scenes that are repeated, with other victims, until the day is over.
	recurring = []scene{
		{name: "a disk fills, with a slow disk and a storm", outage: slowFailover,
			play: func(d *day) { d.overlap(fullness, d.storm, d.slowDisk, d.fullDisk) }},
		{name: "a silent machine, with a slow disk and a storm", silent: true, outage: slowFailover,
			play: func(d *day) { d.overlap(silence, d.storm, d.slowDisk, d.silence) }},
		// Some ranges have no majority with space until the machine returns.
		{name: "a silent machine and a full disk", silent: true, outage: silence,
			play: func(d *day) { d.overlap(silence, d.fullDisk, d.silence) }},
	}
)

// day is one run. Only the goroutine of the test uses it.
type day struct {
	*site
	t       *testing.T
	rng     *rand.Rand
	clients *clients
	// busy has the nodes that have a fault.
	busy map[*harness.Node]bool
	// mixed is set during a scene in which nodes of the release run.
	mixed bool
}

// TestBadDay plays every scene once, and repeats some until VTOP_BAD_DAY_MINUTES are over. VTOP_BAD_DAY_SEED chooses
// the victims.
func TestBadDay(t *testing.T) {
	seed, minutes := number(t, "VTOP_BAD_DAY_SEED", "1"), number(t, "VTOP_BAD_DAY_MINUTES", "0")
	t.Logf("to repeat it: make bad-day SEED=%d MINUTES=%d", seed, minutes)
	d := &day{t: t, site: install(t, release.Latest()), rng: rand.New(rand.NewPCG(seed, 0)),
		busy: map[*harness.Node]bool{}}
	d.clients = startClients(t, d.site)
	evening := time.Now().Add(time.Duration(minutes) * time.Minute)

	d.play(upgrade)
	morning := d.measure() // of the new processes
	for i := 0; i < len(recurring) || time.Now().Before(evening); i++ {
		if d.play(recurring[i%len(recurring)]); i == 1 {
			d.play(replacement)
		}
	}
	d.play(scene{name: "the evening", play: func(d *day) {
		d.forgetStorms()
		d.checkBackTo(morning)
	}})
	d.clients.stopAndVerify()
	d.verifyBackups(t)
	if err := d.c.AwaitWell(patience); err != nil {
		t.Error(err)
	}
}

func number(t *testing.T, variable, otherwise string) uint64 {
	n, err := strconv.ParseUint(cmp.Or(os.Getenv(variable), otherwise), 10, 32)
	if err != nil {
		t.Fatalf("%s must be a number: %v", variable, err)
	}
	return n
}

func (d *day) play(s scene) {
	stalled := harness.Stalled()
	d.note("== %s", s.name)
	d.mixed = s.mixed
	s.play(d)
	d.awaitNoProblems()
	d.clients.judge(s, harness.Stalled()-stalled)
}

// note logs a step with its time, for a comparison with the logs of the nodes.
func (d *day) note(format string, args ...any) {
	d.t.Helper()
	d.t.Logf(time.Now().Format(apps.LogTime)+" "+format, args...)
}

// overlap begins one fault after the other, and expects the status to name them all. It ends them when the last one has
// lasted for hold.
func (d *day) overlap(hold time.Duration, faults ...func() fault) {
	var active []fault
	for _, begin := range faults {
		active = append(active, begin())
		d.awaitNamed(active...)
	}
	last := active[len(active)-1]
	time.Sleep(time.Until(last.began.Add(hold)))
	for i := range active {
		active[len(active)-1-i].end()
	}
}

// upgrade follows docs/upgrade.md. It has faults while the versions are mixed, and while it is finalized. No disk is
// slow during a restart, because the other nodes are not safe to stop then.
func (d *day) upgrade() {
	for _, n := range d.members {
		n.Bin = "" // installs this build, with its vtopctl, while the old process runs
	}
	for _, n := range d.members[:3] {
		d.upgradeNode(n)
	}
	upgraded := d.members[d.rng.IntN(3)] // a release does not report its disk
	d.overlap(silence, func() fault { return d.slowDiskOf(upgraded) }, d.silence)
	d.awaitNoProblems()
	for _, n := range d.members[3:] {
		d.upgradeNode(n)
	}
	slow := d.slowDisk()
	d.awaitNamed(slow)
	d.ctl("upgrade", "finalize")
	d.note("the upgrade is finalized")
	d.awaitNamed(slow)
	slow.end()
}

func (d *day) upgradeNode(n *harness.Node) {
	d.busy[n] = true
	defer delete(d.busy, n)
	d.ctl("node", "safe-to-stop", n.Name, "--wait", patience.String())
	d.note("%s restarts with this build", n.Name)
	if code := n.Stop(patience); code != 0 {
		d.t.Fatalf("%s exited with %d after SIGTERM, want 0", n.Name, code)
	}
	n.Start()
	n.WaitReady()
}

// replace follows "Replace a node" in docs/operations.md.
func (d *day) replace() {
	storm, slow := d.storm(), d.slowDisk()
	d.awaitNamed(storm, slow)
	dead := d.death()
	d.awaitNamed(storm, slow, dead)
	fresh := d.addNode()
	d.note("%s has joined", fresh.Name)
	d.ctl("node", "replace", dead.node.Name, fresh.Name)
	d.note("%s has the replicas of %s", fresh.Name, dead.node.Name)
	slow.end()
	storm.end()
	d.ctl("node", "remove", dead.node.Name)
	d.forget(dead.node)
}

// ctl runs vtopctl at a node without a fault. An operator gets one attempt.
func (d *day) ctl(args ...string) {
	d.t.Helper()
	mustCtl(d.t, d.witness(), args...)
}
