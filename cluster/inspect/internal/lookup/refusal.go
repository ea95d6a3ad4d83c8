package lookup

import (
	"errors"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Refusal converts an error of a lower layer into an API error with a code and a hint.
func Refusal(err error) error {
	var r *fsm.Refusal
	switch {
	case err == nil:
		return nil
	case errors.As(err, &r):
		switch r.Code {
		case fsm.CodeTopicExists:
			return adminapi.Errorf(adminapi.CodeExists, "%s", r.Message)
		case fsm.CodeUnknownRange, fsm.CodeUnknownNode:
			return adminapi.Errorf(adminapi.CodeNotFound, "%s", r.Message)
		case fsm.CodeInvalid, fsm.CodeLimit:
			return adminapi.Errorf(adminapi.CodeInvalid, "%s", r.Message)
		case fsm.CodeStaleConfig, fsm.CodeStaleEpoch, fsm.CodeStaleIncarnation, fsm.CodeStaleStep:
			return adminapi.Errorf(adminapi.CodeConflict, "%s", r.Message).
				WithHint("the state changed in the meantime: check it before you retry")
		}
		return adminapi.Errorf(adminapi.CodeConflict, "%s", r.Message) // the message already explains the conflict
	case errors.Is(err, transport.ErrRemoved):
		return adminapi.Errorf(adminapi.CodeNotAllowed, "%v", err).WithHint("use a node that is still in the cluster")
	case errors.Is(err, vtop.ErrUnknownRange):
		return adminapi.Errorf(adminapi.CodeNotFound, "%v", err)
	case errors.Is(err, vtop.ErrTimeout):
		return adminapi.Errorf(adminapi.CodeTimeout, "%v", err).
			WithHint("the outcome is unknown: check the state before you retry")
	case errors.Is(err, vtop.ErrNotReady), errors.Is(err, vtop.ErrOverloaded):
		return adminapi.Errorf(adminapi.CodeUnavailable, "%v", err).WithHint("is there a Raft leader? see vtopctl status")
	}
	return err
}
