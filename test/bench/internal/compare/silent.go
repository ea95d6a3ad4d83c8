package compare

import (
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
)

const (
	silentRanges, silentRate = 12, 200
	// silentLimit is the longest time for which a server stays silent.
	silentLimit = 2 * time.Minute
)

// silentServers are the servers of one system in the row silent. Each has its own network namespace.
type silentServers struct {
	*entrant
	clients []apps.Client
	servers apps.Servers
	pids    []int
	// first is the index of the first server's namespace, and victim is the server that gets the next fault.
	first, victim int
}

// silencing drops all packets of one server, and then freezes the next one. All clients run at the same time.
func silencing(clients []apps.Client) func(*entrant) func() {
	return func(e *entrant) func() {
		if e.network == nil {
			var err error
			if e.network, err = harness.TryNetwork(e, nodes*len(e.systems)); err != nil {
				fmt.Fprintf(os.Stderr, "\n  did not run: %v\n", err) // a benchmark does not print why it is skipped
				e.SkipNow()
			}
		}
		e.longTurn = 20 * time.Minute
		s := &silentServers{entrant: e, clients: clients, first: nodes * slices.Index(e.systems, e.system)}
		s.servers.Seeds, s.pids = e.system.startIn(e.network, s.first)
		return func() {
			s.inject("drop", func() { e.network.Silence(s.first + s.victim) },
				func() { e.network.Unsilence(s.first + s.victim) })
			s.inject("freeze", func() { s.signal(syscall.SIGSTOP) }, func() { s.signal(syscall.SIGCONT) })
		}
	}
}

func (s *silentServers) signal(sig syscall.Signal) {
	if err := syscall.Kill(s.pids[s.victim], sig); err != nil {
		s.Fatalf("send signal %d to a server of %s: %v", sig, s.system.Name, err)
	}
}

func (s *silentServers) inject(fault string, begin, end func()) {
	options := apps.Witnesses(s.clients)
	for i := range options {
		topic := createKafkaTopic(s, s.servers.Seeds, TopicSpec{Ranges: silentRanges}, map[string]*string{})
		defer topic.Remove()
		options[i].Topic, options[i].Rate = topic.name, silentRate
	}
	s.awaitVictimLeads(options)
	s.settle()
	running := apps.StartAll(s, s.servers, options...)
	s.phase(fault, func() {
		silence := apps.Silence{Server: s.servers.Seeds[s.victim], Begin: begin, End: end, Limit: silentLimit}
		for _, o := range silence.Run(s, running) {
			s.noteOutcome(fault, o)
		}
	})
	s.awaitVictimLeads(options) // the next fault must not begin before this server has recovered
	s.victim = (s.victim + 1) % nodes
}

// awaitVictimLeads waits until the victim leads ranges of each topic.
func (s *silentServers) awaitVictimLeads(options []apps.Options) {
	server := s.servers.Seeds[s.victim]
	harness.Eventually(s, 3*time.Minute, "the ranges of "+server, func() error {
		electPreferred(s.entrant, s.servers.Seeds)
		for _, o := range options {
			if its, _ := s.servers.RangesOf(s, o.Topic, server); len(its) == 0 {
				return fmt.Errorf("it leads no range of %s", o.Topic)
			}
		}
		return nil
	})
}

func (s *silentServers) noteOutcome(fault string, o apps.Outcome) {
	phase := cost{phase: fmt.Sprint(fault, ", ", o.Name())}
	s.note(phase, "acknowledgement, silent ranges, s", o.Silent.Acknowledgement.Seconds())
	s.note(phase, "acknowledgement, others, s", o.Others.Acknowledgement.Seconds())
	s.note(phase, "delivery, silent ranges, s", o.Silent.Delivery.Seconds())
	s.note(phase, "delivery, others, s", o.Others.Delivery.Seconds())
	s.note(phase, "errors", float64(len(o.Errors)))
	if err := o.Check(); err != nil {
		fmt.Fprintf(os.Stderr, "\n  %s with %s: %v\n", phase.phase, s.system.Name, err)
	}
	if o.Waited {
		fmt.Fprintf(os.Stderr, "\n  %s with %s: records waited until the server returned after %s\n", phase.phase,
			s.system.Name, silentLimit)
	}
}
