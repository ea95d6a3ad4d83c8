package adminapi

import (
	"math"
	"time"
)

// maxDeletedGroups limits the groups of one DeleteGroupsRequest.
const maxDeletedGroups = 10_000

// DeleteGroupsRequest deletes groups, each independently. Without Groups, it must be a dry run with IdleMS. It then
// lists the groups that are idle according to the metadata, without asking their coordinators.
type DeleteGroupsRequest struct {
	// At has the same meaning as in GroupRequest.
	At string `query:"at" json:"-"`
	// Groups has at most 10,000 distinct ids. JSON has them in base64, because an id may be any bytes.
	Groups [][]byte `json:"groups"`
	// IdleMS, if positive, keeps each group that is not known to have been unused for that long.
	IdleMS int64 `json:"idle_ms"`
	// Force also deletes share groups that would then skip unfinished records, or drop dead letters.
	Force  bool `json:"force"`
	DryRun bool `json:"dry_run"`
}

func (r *DeleteGroupsRequest) check() error {
	const maxIdleMS = math.MaxInt64 / int64(time.Millisecond)
	switch {
	case r.IdleMS < 0 || r.IdleMS > maxIdleMS:
		return Errorf(CodeInvalid, "idle_ms %d: want 0 to %d", r.IdleMS, maxIdleMS)
	case len(r.Groups) > maxDeletedGroups:
		return Errorf(CodeInvalid, "%d groups are named, at most %d: send several requests", len(r.Groups), maxDeletedGroups)
	case len(r.Groups) == 0 && (!r.DryRun || r.IdleMS == 0):
		return Errorf(CodeInvalid, "no group is named").WithHint("a dry run with idle_ms lists the idle groups")
	}
	seen := make(map[string]bool, len(r.Groups))
	for _, id := range r.Groups {
		if seen[string(id)] {
			return Errorf(CodeInvalid, "group %q is named twice: name it once", id)
		}
		seen[string(id)] = true
	}
	return nil
}

// GroupDeletion is the result for one group.
type GroupDeletion struct {
	Group []byte `json:"group"`
	// IdleSince is when the group was last used. It is zero if that is unknown, or if the group has members.
	IdleSince time.Time `json:"idle_since,omitzero"`
	// Error is nil if the group was deleted, or would be. CodeConflict means that it is kept, and CodeUnavailable that
	// the outcome is unknown and the request may be repeated.
	Error *Error `json:"error,omitempty"`
}

// GroupDeletions has the results in the order of the request.
type GroupDeletions []GroupDeletion
