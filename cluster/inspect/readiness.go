package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/cluster"
)

// serveReadyz returns 200 once the node has joined, has the metadata, knows a Raft leader and can serve clients.
// Otherwise it returns 503 with the reason.
//
// With ?caught-up, the node must also count for all its majorities again (package catchup). After that, it passes
// without a Raft leader too.
func (a *Admin) serveReadyz(w http.ResponseWriter, r *http.Request) {
	caughtUp, err := asksCaughtUp(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	n, err := a.ready()
	if err == nil && caughtUp {
		if err = n.WhyBehind(); err != nil {
			err = fmt.Errorf("not caught up: %w", err)
		}
	} else if err == nil {
		err = cmp.Or(whyNoRaftLeader(n), whyCutOff(n))
	}
	if err == nil {
		err = a.whyNotServing(n)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ready")
}

// asksCaughtUp reads the parameter caught-up. Other parameters are ignored, so it also accepts spellings such as
// caught_up: a probe with one of those would pass too early.
func asksCaughtUp(query url.Values) (bool, error) {
	for name, values := range query {
		if !strings.EqualFold(strings.NewReplacer("-", "", "_", "").Replace(name), "caughtup") {
			continue
		}
		if values[0] == "" {
			return true, nil
		}
		on, err := strconv.ParseBool(values[0])
		if err != nil {
			return false, fmt.Errorf("%q is %q: want true, false or no value, as in /readyz?caught-up", name, values[0])
		}
		return on, nil
	}
	return false, nil
}

func whyNoRaftLeader(n *cluster.Node) error {
	if _, ok := n.RaftLeader(); !ok {
		return errors.New("no Raft leader is known: a majority of the Raft voters must run and reach one another")
	}
	return nil
}

func whyCutOff(n *cluster.Node) error {
	if why := n.WhyCutOff(); why != "" {
		return errors.New("this node is cut off from the cluster, and refuses Kafka clients: " + why)
	}
	return nil
}

// whyNotServing returns why a node that has joined does not serve clients yet, or nil.
func (a *Admin) whyNotServing(n *cluster.Node) error {
	if a.kafkaPortClosed() {
		return errors.New("the Kafka port is not open yet")
	}
	// Without lease time, a node that has logins or ACLs refuses its clients. Only the start waits for it: a late
	// heartbeat must not take a running node out of a load balancer.
	if !a.hadLeaseTime.Load() && n.TimeLeft() <= 0 && n.WhyBehind() != nil {
		return errors.New("waiting for the Raft leader to acknowledge a heartbeat")
	}
	a.hadLeaseTime.Store(true)
	return nil
}
