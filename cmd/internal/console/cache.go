package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// freshFor is how long an answer of the cluster is shared. A page asks again after the same time, so many open pages
// cost the cluster no more than one.
const freshFor = 2 * time.Second

// costlyFactor keeps the cluster busy with a costly answer for only a small part of the time.
const costlyFactor = 50

// cache shares the answers to queries, including those in progress and those that failed.
type cache struct {
	mu      sync.Mutex
	answers map[string]*answer
}

type answer struct {
	done  chan struct{} // closed once the other fields are set
	value any
	err   error
	until time.Time
}

func (a *answer) expired() bool {
	select {
	case <-a.done:
		return !time.Now().Before(a.until)
	default:
		return false
	}
}

// entry returns the answer for a key. If it is new, the caller must complete it.
func (c *cache) entry(key string) (_ *answer, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.answers, func(_ string, a *answer) bool { return a.expired() })
	if a := c.answers[key]; a != nil {
		return a, false
	}
	if c.answers == nil {
		c.answers = map[string]*answer{}
	}
	c.answers[key] = &answer{done: make(chan struct{})}
	return c.answers[key], true
}

// forget makes the next pages show the result of a change.
func (c *cache) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.answers)
}

// shared returns the recent result of fetch. Other requests get the same value, so nobody may change it.
func shared[T any](c *cache, key string, fetch func() (T, error)) (T, error) {
	return sharedUpTo(c, freshFor, key, fetch)
}

// sharedUpTo is shared for a costly answer. It keeps the answer for costlyFactor times as long as fetch took, but at
// least for freshFor and at most for longest.
func sharedUpTo[T any](c *cache, longest time.Duration, key string, fetch func() (T, error)) (T, error) {
	a, isNew := c.entry(key)
	if isNew {
		began := time.Now()
		a.value, a.err = fetch()
		a.until = time.Now().Add(min(longest, max(freshFor, costlyFactor*time.Since(began))))
		close(a.done)
	}
	<-a.done
	return a.value.(T), a.err
}

// source gives the pages and the plans what the cluster's admin ports say. It is safe for concurrent use.
type source struct {
	fleet    *fleet.Fleet
	identity identity
	cache    cache
	writes   writes
	// life ends when Serve stops. work counts the goroutines that outlive their request.
	life context.Context
	work sync.WaitGroup
}

// query makes a shared call. It does not end with one request, because others may wait for it.
func query[Req, Resp any](s *source, route adminapi.Route[Req, Resp], req Req) (Resp, error) {
	return shared(&s.cache, fmt.Sprintf("%s %#v", route.Path, req), func() (Resp, error) {
		return fleet.Ask(s.life, s.fleet, fleet.AskTime, route, req)
	})
}

// status is the status, with the nodes that only the console can reach.
type status struct {
	*adminapi.Status
	Reachable []string
}

// outage returns the summary of the status if no node is ready, and else nothing. It is cheap while one is.
func (s *source) outage() string {
	_, err := shared(&s.cache, "ready", func() ([]byte, error) {
		return fleet.Try(s.life, s.fleet, freshFor, adminapi.ReadyPage.Get)
	})
	if err == nil {
		_ = s.askID() // the page names the cluster that has answered last
		return ""
	}
	if now, err := s.status(); err != nil {
		return "No node responds."
	} else if !now.Ready || now.Health == "unavailable" {
		return cmp.Or(now.Summary, now.Reason)
	}
	return ""
}

// status prefers the view of a node that is ready, as vtopctl status does.
func (s *source) status() (status, error) {
	return shared(&s.cache, "status", func() (status, error) {
		nodes := s.fleet
		got, err := fleet.Ask(s.life, nodes, fleet.AskTime, adminapi.GetStatus, adminapi.None{})
		if err != nil {
			return status{}, err
		}
		if nodes.Add(got.ClusterID, got.Nodes); !got.Ready {
			if other, err := adminapi.GetStatus.Call(s.life, nodes.Ready(s.life), adminapi.None{}); err == nil {
				got = other
			}
		}
		s.identity.see(got.ClusterID)
		return status{got, nodes.ProbeUnreachable(s.life, got.Nodes)}, nil
	})
}
