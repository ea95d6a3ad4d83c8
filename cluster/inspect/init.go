package inspect

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	// initTime is how long one call keeps trying, and initPause the time between its attempts.
	initTime  = 3 * time.Second
	initPause = 100 * time.Millisecond
)

func (a *Admin) initCluster(ctx context.Context, req adminapi.InitRequest) (*adminapi.InitResult, error) {
	n, err := a.attached()
	if err != nil {
		return nil, err
	}
	nodes := map[vtop.NodeName]string{}
	for name, storage := range req.Nodes {
		nodes[vtop.NodeName(name)] = storage
	}
	for end := time.Now().Add(initTime); ; {
		switch id, reason, final := inside.Of(n.Meta()).Init(ctx, nodes); {
		case id != "":
			return &adminapi.InitResult{ClusterID: id}, nil
		case final:
			return nil, adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: node %s reports: %s", n.Self(),
				reason).WithHint("if these nodes have had data, stop them and mount their disks")
		case time.Now().After(end) || wait.Sleep(ctx, initPause) != nil:
			return nil, adminapi.Errorf(adminapi.CodeNotReady, "node %s reports: %s", n.Self(), reason)
		}
	}
}
