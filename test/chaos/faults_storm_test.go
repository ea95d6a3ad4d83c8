//go:build cluster

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/test/harness"
	"github.com/vtop-log/vtop/test/internal/storm"
)

const stormed, stormedRanges = "stormed", 100

// killInStorm kills the Raft leader while clients overload the Raft group. Records and commits must go on without it,
// and while the storm lasts.
func killInStorm(b *injection) (err error) {
	if b.w.release != "" {
		return didNotRun(errors.New("a release does not survive a storm"))
	}
	ctx, cancel := harness.WithLimit(context.Background(), 4*waitLimit)
	defer cancel()
	if _, err := b.w.adm.CreateTopic(ctx, stormedRanges, 3, nil, stormed); err != nil {
		return err
	}
	defer func() {
		_, deleted := b.w.adm.DeleteTopic(ctx, stormed)
		err = errors.Join(err, deleted)
	}()
	cfg := storm.Config{Seeds: b.w.c.Bootstrap(), Topic: stormed, Ranges: stormedRanges}
	var storms []*storm.Storm
	for way, clients := range map[storm.Way]int{storm.Commits: 1500, storm.Joins: 200, storm.ProducerIDs: 2} {
		cfg.Way, cfg.Name, cfg.Clients = way, "storm-"+string(way), clients
		storms = append(storms, storm.Start(b.w.t, cfg))
		defer storms[len(storms)-1].Stop()
	}
	b.hold(5*time.Second, 8*time.Second)
	n, release, err := b.claim(raftLeader)
	if err != nil {
		return err
	}
	defer release()
	b.inject("%s, the Raft leader, killed in a storm", n.Name)
	n.Kill()
	b.hold(2*time.Second, 4*time.Second)
	err = b.w.load.more(20, waitLimit)
	for _, s := range storms {
		before := s.Passed()
		err = errors.Join(err, harness.Within(waitLimit, func() error {
			if passed := s.Passed() - before; passed < 500 {
				return fmt.Errorf("only %d operations of a storm have passed since the kill: %v", passed, s.Failures())
			}
			return nil
		}))
	}
	return errors.Join(err, b.start(n))
}
