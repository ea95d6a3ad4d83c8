package inspect

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// askTimeout limits queries to other nodes. A node that does not respond in time is shown as unknown.
	askTimeout = time.Second
	// startTime is how long a node may take to start before that is reported as a problem. Most nodes need a few
	// seconds.
	startTime = 30 * time.Second
)

// survey holds the responses from the admin addresses of all nodes. A different process may be listening at a
// node's address, for example with an emptied disk or with metadata from before a recovery. Only a process with
// the registered disk counts as the node (I12).
type survey struct {
	// locals are the responses of the registered nodes.
	locals map[vtop.NodeName]*adminapi.Local
	// others describe the processes that answered instead of a node.
	others map[vtop.NodeName]string
	// uptimes are those of nodes that answered, and of processes that have not opened their disk yet.
	uptimes map[vtop.NodeName]time.Duration
	// refusals are the failed queries in which one side rejected the other's certificate.
	refusals []adminapi.Problem
	// unreachable are the nodes that neither responded nor refused the connection, so they may still be running.
	unreachable map[vtop.NodeName]bool
	// reaches caches the results of picture.reachOf.
	reaches map[vtop.NodeName]reach
}

func newSurvey() *survey {
	return &survey{locals: map[vtop.NodeName]*adminapi.Local{}, others: map[vtop.NodeName]string{},
		uptimes: map[vtop.NodeName]time.Duration{}, unreachable: map[vtop.NodeName]bool{},
		reaches: map[vtop.NodeName]reach{}}
}

// survey queries every node that has not been removed for its local state.
func (a *Admin) survey(ctx context.Context, state *fsm.State, topic string) *survey {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	locals, errs := askAll(members(state), func(name vtop.NodeName) (*adminapi.Local, error) {
		return callNode(ctx, a, name, adminapi.GetLocal, a.local, adminapi.OfTopic{Topic: topic})
	})
	a.logFailedCalls(errs)
	out := newSurvey()
	for name, err := range errs {
		// An adminapi.Error keeps only the text of the network error.
		out.unreachable[name] = !strings.Contains(err.Error(), syscall.ECONNREFUSED.Error())
	}
	for node := range state.Nodes() {
		if local := locals[node.Name]; local != nil {
			out.add(node, vtop.Generation(state.Cluster().Generation), local)
		} else if p, ok := refusedProblem(node.Name, errs[node.Name]); ok {
			out.refusals = append(out.refusals, p)
		}
	}
	return out
}

// add records the response from the address of a node.
func (s *survey) add(node *fsm.Node, generation vtop.Generation, l *adminapi.Local) {
	uptime, theirs := time.Duration(l.UptimeMS)*time.Millisecond, vtop.Generation(l.Generation)
	switch {
	case l.Node == "":
		s.uptimes[node.Name] = uptime
		s.others[node.Name] = fmt.Sprintf("started %s ago and is not serving yet: %s", roughly(uptime), l.Reason)
	case l.Node != string(node.Name):
		s.others[node.Name] = fmt.Sprintf("its admin address %s is in use by node %s", node.Addresses.Admin, l.Node)
	case l.StorageID != node.Storage.String():
		s.others[node.Name] = "vtopd is running there with an unregistered data directory"
	case theirs != generation && theirs != 0: // a node that has just started does not know its generation yet
		s.others[node.Name] = fmt.Sprintf("vtopd runs there with metadata of generation %s, the cluster has generation %s",
			theirs, generation)
	default:
		s.locals[node.Name], s.uptimes[node.Name] = l, uptime
	}
}

// starting reports whether the process of a node has just started.
func (s *survey) starting(name vtop.NodeName) bool {
	uptime, ok := s.uptimes[name]
	return ok && uptime < startTime
}
