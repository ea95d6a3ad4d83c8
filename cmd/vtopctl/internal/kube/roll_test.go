package kube

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The list of topics shows none of these reasons.
func TestRoll_WaitsOnlyForWhatCanPass(t *testing.T) {
	deleted := adminapi.Reason{Subject: "old@deleted-7/0", PausesTopic: "old"}
	small := adminapi.Reason{Subject: "orders/0", PausesTopic: "orders", Permanent: true}
	for _, row := range []struct {
		name          string
		reason        adminapi.Reason
		pause         []string
		safe, blocked bool
	}{
		{"a follower is behind", adminapi.Reason{Subject: "orders/0"}, []string{"*"}, false, false},
		{"a range has no node for its third replica", small, nil, false, true},
		{"that topic may pause", small, []string{"ord*"}, true, false},
		{"Raft has too few nodes", adminapi.Reason{Subject: "metadata", Permanent: true}, []string{"*"}, false, true},
		{"a deleted topic waits for its last backup", deleted, nil, false, false},
		{"it may pause under its former name", deleted, []string{"old"}, true, false},
	} {
		mux := adminapi.NewServer(adminapi.Guard{}, audit.New(hclog.NewNullLogger()))
		adminapi.ListTopics.Handle(mux, func(context.Context, adminapi.None) ([]adminapi.Topic, error) {
			return []adminapi.Topic{{Name: "orders", ReplicationFactor: 3}}, nil
		})
		adminapi.GetSafeToStop.Handle(mux, func(context.Context, adminapi.NodeRequest) (*adminapi.SafeToStop, error) {
			return &adminapi.SafeToStop{Reasons: []adminapi.Reason{row.reason}}, nil
		})
		server := httptest.NewServer(mux)
		roll := Roll{Release: Release{Fleet: fleet.New([]string{server.Listener.Addr().String()}, nil)},
			PauseTopics: row.pause}
		err := roll.checkSafe(t.Context(), "vtop-0")
		server.Close()
		if _, final := errors.AsType[blocked](err); (err == nil) != row.safe || final != row.blocked {
			t.Errorf("%s: got %v, blocked: %t", row.name, err, final)
		}
	}
}
