package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

// Only the leaders of ranges upload, so a point can be complete in a store that most nodes don't have, such as a
// directory on one machine. So every node looks for each new point, and no replica gives up records until its node has
// found one.

// secondLookTime limits the wait for a node that has seen the store before, so that its outage hardly delays a point.
const secondLookTime = 2 * time.Second

// askForViews has all nodes look for a point that this node has written.
func (a *attempt) askForViews(ctx context.Context, key string) *fsm.StoreViews {
	a.sawStore.Store(true)
	st := a.Machine.State()
	if !feature.Enabled(feature.StoreViews, st.Cluster().Level) {
		return nil
	}
	var views []fsm.StoreView
	for n := range st.Nodes() {
		if n.State != fsm.NodeGone {
			views = append(views, fsm.StoreView{Node: n.Name})
		}
	}
	parallel.For(len(views), len(views), func(i int) {
		if node := views[i].Node; node != a.Self {
			views[i] = a.viewOf(ctx, node, key, slices.Contains(st.Backups().Views, views[i]))
		}
	})
	return &fsm.StoreViews{Nodes: views}
}

// viewOf asks one node. If that has seen the store, only a clear answer changes its view: tiering must continue while
// it is down.
func (a *attempt) viewOf(ctx context.Context, node vtop.NodeName, key string, seen bool) fsm.StoreView {
	limit := probeTime
	if seen {
		limit = secondLookTime
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, err := a.send(ctx, node, &order{Anchor: key, Look: true})
	answer, answered := errors.AsType[nodeError](err)
	switch {
	case answered && (answer.OtherStore || !seen):
		return fsm.StoreView{Node: node, Failure: fsm.Clip(answer.Failure)}
	case err != nil && !seen:
		return fsm.StoreView{Node: node, Failure: "it does not respond", Silent: true}
	}
	return fsm.StoreView{Node: node}
}

// look answers viewOf. A process that has yet to see its store gives up before the caller does, because silence would
// keep the view of an earlier process.
func (s *Service) look(ctx context.Context, key string) error {
	if deadline, ok := ctx.Deadline(); ok && !s.sawStore.Load() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)*3/4)
		defer cancel()
	}
	err := s.lookFor(ctx, key)
	if err == nil {
		s.sawStore.Store(true)
	} else if ctx.Err() != nil {
		err = fmt.Errorf("its store %s does not respond", s.URL)
	}
	return err
}

// errNotShared matches the error of a node that has another store than the others.
var errNotShared = errors.New("all nodes need the same store")

func (c *Config) notShared() error {
	return fmt.Errorf("its store %s lacks an object that another node has written: %w", c.URL, errNotShared)
}

// lookFor returns an error unless this node's store has an object that another node has written.
func (c *Config) lookFor(ctx context.Context, key string) error {
	body, err := c.Store.Get(ctx, key, 0, 1)
	if errors.Is(err, objstore.ErrNotFound) {
		return c.notShared()
	} else if err != nil {
		return err
	}
	return body.Close()
}

// ErrNotAsked means that a node has joined since the last point.
var ErrNotAsked = errors.New("a node has not looked at the store yet")

// CheckSeen returns an error unless the nodes of all replicas of a range have seen the store.
func CheckSeen(st *fsm.State, r *fsm.Range) (err error) {
	for _, v := range st.Backups().Unseen(r, st.Cluster().Level) {
		if err = ErrNotAsked; v.Failure != "" {
			return fmt.Errorf("node %s has a replica, but has not seen the store: %s", v.Node, v.Failure)
		}
	}
	return err
}

// hasOtherStore reports whether a node with a replica of a topic has answered that it does not see the store.
func hasOtherStore(st *fsm.State, topic vtop.TopicID) bool {
	for r := range st.RangesOfTopic(topic) {
		unseen := st.Backups().Unseen(r, st.Cluster().Level)
		if slices.ContainsFunc(unseen, func(v fsm.StoreView) bool { return !v.Silent }) {
			return true
		}
	}
	return false
}
