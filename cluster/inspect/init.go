package inspect

import (
	"context"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	// initTime is how long one call keeps trying, and initPause the time between its attempts.
	initTime  = 3 * time.Second
	initPause = 100 * time.Millisecond
	// firstAdminTime includes the first election.
	firstAdminTime = 30 * time.Second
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
		switch r := n.Meta().Init(ctx, nodes); {
		case r.Created && req.Admin != nil:
			if err := a.createFirstAdmin(ctx, *req.Admin); err != nil {
				a.log.Error("the cluster has no administrator: run vtopctl user create --admin", "error", err)
				return &adminapi.InitResult{ClusterID: r.Cluster, Created: true, AdminError: err.Error()}, nil
			}
			fallthrough
		case r.Cluster != "":
			return &adminapi.InitResult{ClusterID: r.Cluster, Created: r.Created}, nil
		case r.Final:
			return nil, adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: node %s reports: %s", n.Self(),
				r.Reason).WithHint("if these nodes have had data, stop them and mount their disks")
		case time.Now().After(end) || wait.Sleep(ctx, initPause) != nil:
			return nil, adminapi.Errorf(adminapi.CodeNotReady, "node %s reports: %s", n.Self(), r.Reason)
		}
	}
}

// createFirstAdmin continues if the caller has left. So a repeated call has nothing to finish, and can leave every
// existing cluster alone, also one that waits for a restore.
func (a *Admin) createFirstAdmin(ctx context.Context, admin adminapi.PasswordRequest) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), firstAdminTime)
	defer cancel()
	n, err := a.ready()
	for err != nil && wait.Sleep(ctx, initPause) == nil {
		n, err = a.ready()
	}
	if err == nil {
		_, err = a.createUser(ctx, n, adminapi.CreateUserRequest{PasswordRequest: admin, Admin: true})
	}
	return err
}
