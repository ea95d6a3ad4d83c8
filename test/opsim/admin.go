package opsim

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// request and response list the messages of the admin API that the operator uses.
type (
	request interface {
		adminapi.None | adminapi.TopicRequest | adminapi.CreateTopicRequest | adminapi.SealRequest |
			adminapi.RecoverRequest | adminapi.RestoreRequest | adminapi.UndeleteRequest
	}
	response interface {
		adminapi.None | *adminapi.TopicDetail | *adminapi.SealResult | *adminapi.RecoverPlan | *adminapi.RestorePlan |
			*adminapi.Restore | *adminapi.PointRequested | *adminapi.StoreClaim | *adminapi.Purged
	}
)

// call makes a call of the admin API, as vtopctl does. topic completes the path, if that has one.
func call[Req request, Resp response](n *node, route adminapi.Route[Req, Resp], topic string, req Req) (Resp, error) {
	var out Resp
	body, err := json.Marshal(req)
	if err != nil {
		return out, err
	}
	url := "http://localhost" + strings.NewReplacer("{topic}", topic, "{range}", "0").Replace(route.Path)
	sent := httptest.NewRequestWithContext(context.Background(), route.Method, url, bytes.NewReader(body))
	sent.Header.Set("Content-Type", "application/json")
	received := httptest.NewRecorder()
	n.admin.ServeHTTP(received, sent)
	if received.Code == http.StatusOK {
		err = json.Unmarshal(received.Body.Bytes(), &out)
		return out, err
	}
	failure := new(adminapi.Error)
	if err := json.Unmarshal(received.Body.Bytes(), failure); err != nil {
		return out, err
	}
	return out, failure
}

// errRestoreFailed means that a restore has ended, and has created nothing.
var errRestoreFailed = errors.New("the restore has failed")

// isRefusal reports whether the cluster has refused a command, or has given up a restore.
func isRefusal(err error) bool {
	failure, ok := errors.AsType[*adminapi.Error](err)
	return ok && failure.Code == adminapi.CodeConflict || errors.Is(err, errRestoreFailed)
}

// backUp is vtopctl backup now.
func (n *node) backUp() error {
	asked, err := call(n, adminapi.RequestPoint, "", adminapi.None{})
	if err != nil {
		return err
	}
	return await("take a complete point", func() error {
		if b := n.State().Backups(); b.Complete.Index <= asked.Index {
			return fmt.Errorf("the last failure is %q", b.Failure)
		}
		return nil
	})
}

// awaitRestore waits for the end of the restore that a plan has begun, if it has begun one.
func (n *node) awaitRestore(plan *adminapi.RestorePlan) error {
	if plan.ID == "" {
		return nil
	}
	var job *adminapi.Restore
	err := await("finish the restore", func() (err error) {
		job, err = call(n, adminapi.GetRestore, "", adminapi.None{})
		if err == nil && job.State != adminapi.RestoreDone && job.State != adminapi.RestoreFailed {
			return fmt.Errorf("its state is %s: %s", job.State, job.Waiting)
		}
		return err
	})
	if err == nil && job.State == adminapi.RestoreFailed {
		return fmt.Errorf("%w: %s", errRestoreFailed, job.Failure)
	}
	return err
}

// restore is vtopctl restore.
func (n *node) restore(req adminapi.RestoreRequest) error {
	plan, err := call(n, adminapi.BeginRestore, "", req)
	if err != nil {
		return err
	}
	return n.awaitRestore(plan)
}
