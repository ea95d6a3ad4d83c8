package inspect

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// keyStepTimeout limits one step of a gossip key rotation on one node.
const keyStepTimeout = 10 * time.Second

// stepGossipKey performs one step of a gossip key rotation on this node.
func (a *Admin) stepGossipKey(_ context.Context, req adminapi.GossipKey) (*adminapi.GossipKeyState, error) {
	n, err := a.attached()
	if err != nil {
		return nil, err
	}
	err = n.Meta().ChangeGossipKey(meta.KeyStep(req.Step), req.Key)
	if errors.Is(err, meta.ErrGossipKey) {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "node %s: %v", n.Self(), err).
			WithHint("generate a key with openssl rand -base64 32")
	}
	if err != nil {
		return nil, lookup.Refusal(err)
	}
	return &adminapi.GossipKeyState{Node: string(n.Self()), Step: req.Step}, nil
}

func (a *Admin) rotateGossipKey(ctx context.Context, n *cluster.Node,
	req adminapi.GossipKey) (*adminapi.GossipRotation, error) {
	if req.Step != "" {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, `"step" would be ignored, because this call takes all steps`).
			WithHint("nothing was changed; leave it out")
	}
	if _, err := a.stepGossipKey(ctx, adminapi.GossipKey{Key: req.Key, Step: string(meta.KeyAdd)}); err != nil {
		return nil, err // the key is invalid, or gossip is not encrypted: the other nodes would fail too
	}
	return rotateKey(ctx, lookup.Members(n.State()), func(ctx context.Context, name vtop.NodeName, step string) error {
		_, err := callNode(ctx, a, name, adminapi.StepGossipKey, a.stepGossipKey,
			adminapi.GossipKey{Key: req.Key, Step: step})
		return err
	}), nil
}

// rotateKey performs each step on all nodes before it starts the next. It stops after a step that failed on any
// node. Wherever it stops, all nodes can still decrypt each other's gossip.
func rotateKey(ctx context.Context, names []vtop.NodeName,
	take func(ctx context.Context, name vtop.NodeName, step string) error) *adminapi.GossipRotation {
	slices.Sort(names)
	out := &adminapi.GossipRotation{Done: true, Nodes: make([]adminapi.GossipKeyState, len(names))}
	for _, step := range []meta.KeyStep{meta.KeyAdd, meta.KeyUse, meta.KeyRetire} {
		_, errs := askAll(ctx, names, keyStepTimeout, func(ctx context.Context, name vtop.NodeName) (adminapi.None, error) {
			return adminapi.None{}, take(ctx, name, string(step))
		})
		for i, name := range names {
			if out.Nodes[i].Node = string(name); errs[name] != nil {
				out.Nodes[i].Reason = errs[name].Error()
			} else {
				out.Nodes[i].Step = string(step)
			}
		}
		if len(errs) > 0 {
			out.Done = false
			break
		}
	}
	return out
}
