package compare

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/vtop-log/vtop/test/bench/internal/measure"
	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/apps"
)

const rollRanges = 12

// rolling restarts all servers under the application of each client, one client after the other.
func rolling(clients []apps.Client) func(*entrant) func() {
	return func(e *entrant) func() {
		e.longTurn = 20 * time.Minute
		return func() {
			for _, client := range clients {
				roll(e, client)
			}
		}
	}
}

func roll(e *entrant, client apps.Client) {
	topic := e.system.Create(TopicSpec{Ranges: rollRanges})
	defer e.remove(topic)
	e.settle()
	app := apps.Start(e, client, e.system.transactional, topic.name)
	time.Sleep(2 * e.length) // by then, franz-go may ask for metadata again, as in a long-running application
	steal, others := measure.WatchSteal(e), e.pidsExcept(e.system.PIDs())
	resting, began := measure.CPU(e, others), time.Now()
	for server := range nodes {
		e.system.restart(server)
		time.Sleep(e.length)
	}
	electPreferred(e, e.system.transactional)
	time.Sleep(e.length)
	e.column.steal = append(e.column.steal, steal())
	e.column.resting = append(e.column.resting, 100*share(measure.CPU(e, others)-resting, time.Since(began)))
	noteRoll(e, client, app.Stop(began), app.Between(began.Add(-e.length), began.Add(-e.length/3)))
}

// electPreferred returns the leaders to their preferred servers. Kafka would do so only after five minutes.
func electPreferred(e *entrant, seeds []string) {
	client := newClient(e, seeds)
	defer client.Close()
	harness.Eventually(e, time.Minute, "the preferred leaders", func() error {
		topics, err := kadm.NewClient(client).ElectLeaders(e.Context(), kadm.ElectPreferredReplica, nil)
		for _, ranges := range topics {
			for _, r := range ranges {
				if !errors.Is(r.Err, kerr.ElectionNotNeeded) {
					err = errors.Join(err, r.Err)
				}
			}
		}
		return err
	})
}

func noteRoll(e *entrant, client apps.Client, r, before apps.Report) {
	phase := cost{phase: string(client)}
	e.note(phase, "slowest acknowledgement, ms", 1000*r.Acknowledgement.Seconds())
	e.note(phase, "the same before the restart", 1000*before.Acknowledgement.Seconds())
	e.note(phase, "slowest delivery, ms", 1000*r.Delivery.Seconds())
	e.note(phase, "slowest commit, ms", 1000*r.Commit.Seconds())
	e.note(phase, "errors", float64(len(r.Errors)))
	e.note(phase, "rebalances", float64(r.Rebalances))
	e.note(phase, "repeated records", float64(r.Repeated))
	if len(r.Errors) > 0 {
		fmt.Fprintf(os.Stderr, "\n  first error of %s with %s: %s\n", client, e.system.Name, r.Errors[0])
	}
}
