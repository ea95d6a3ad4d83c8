package cluster

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/cluster/placement"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/feature"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/wait"
)

// BackupSettings say where and how often the cluster is backed up.
type BackupSettings = backup.Settings

// RestoreRequest says what to restore.
type RestoreRequest = backup.Request

// MaxBackupKeep is the highest value of BackupSettings.Keep.
const MaxBackupKeep = backup.MaxKeep

func (c *Core) startBackups() (err error) {
	c.backups, err = backup.New(backup.Config{
		Settings: c.cfg.Backup, Self: c.cfg.Name, Machine: c.machine, Disk: c.store, Engine: c.engine, Peers: c.env.Network,
		Clock: c.clock, Leads: c.env.Quorum.IsLeader, CatchUp: c.env.CatchUp, Log: c.log.Named("backup"),
		Propose: func(ctx context.Context, cmd fsm.Command) (fsm.Outcome, error) {
			out, err := c.env.Quorum.Propose(ctx, cmd)
			return out, cmp.Or(err, out.Err())
		},
		Place: c.placeRestored,
	})
	if err != nil {
		return err
	}
	transport.BackUp.Handle(c.mux, c.backups.Handle)
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { c.backups.Run(ctx) })
	c.stopBackups = func() { cancel(); wg.Wait() }
	return nil
}

// placeRestored waits for live nodes as assign does, and then also needs a majority of the replicas on them. It leaves
// the other replicas to be added later, because a restore waits for each of its nodes.
func (c *Core) placeRestored(ctx context.Context, ranges, factor int) ([][]vtop.NodeName, error) {
	ctx, cancel := context.WithTimeout(ctx, assignWait)
	defer cancel()
	for {
		state := c.machine.State()
		nodes := activeNodes(state)
		for _, name := range c.env.Voters() {
			if _, registered := state.Node(name); !registered {
				nodes++
			}
		}
		live, replicas := c.sites(state, false), max(1, min(factor, nodes))
		if len(live) >= replicas {
			return placement.Assign(live, ranges, replicas)
		}
		if wait.Sleep(ctx, assignPause) == nil {
			continue
		}
		if len(live) > replicas/2 {
			replicas = len(live)
		}
		return placement.Assign(live, ranges, replicas)
	}
}

// Backups returns the node's part in backups and restores.
func (c *Core) Backups() *backup.Service { return c.backups }

// TakesBackups reports whether the node has a store, and the cluster's feature level lets it use that.
func (n *Node) TakesBackups() bool {
	return n.cfg.Backup.URL != "" && feature.Enabled(feature.Backups, n.State().Cluster().Level)
}

// DeleteTopic deletes the topic with the given id. With a store, the topic first stops accepting records, and is
// deleted after a last backup. If ctx ends meanwhile, the error is vtop.ErrTimeout, and the deletion continues.
func (n *Node) DeleteTopic(ctx context.Context, id vtop.TopicID) error {
	if !n.TakesBackups() {
		return n.DeleteTopicNow(ctx, id)
	}
	asked, err := n.Propose(ctx, &fsm.RequestPoint{Delete: id})
	if err != nil {
		return err
	}
	for n.State().Deleting(id) {
		if wait.Sleep(ctx, 10*time.Millisecond) == nil {
			continue
		}
		why := "is still running"
		if b := n.State().Backups(); b.Failed > asked.Index && b.Failure != "" {
			why = "fails: " + b.Failure
		}
		return fmt.Errorf("%w: the topic accepts no more records, and will be deleted after its last backup, which %s",
			vtop.ErrTimeout, why)
	}
	return nil
}

// DeleteTopicNow deletes a topic without a last backup.
func (n *Node) DeleteTopicNow(ctx context.Context, id vtop.TopicID) error {
	return n.propose(ctx, &fsm.DeleteTopic{ID: id, At: time.Now().UnixMilli()})
}
