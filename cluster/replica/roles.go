package replica

// Role is what this node does with its replica of a range right now.
type Role uint8

// The roles. A healthy replica has only the first four.
const (
	// RoleIdle: the replica is open, but the range has no leader or the leader has not connected yet.
	RoleIdle Role = iota
	// RolePromoting: this process holds the lease, but the epoch has not started.
	RolePromoting
	// RoleLeading: this process holds the lease, and the epoch has started.
	RoleLeading
	// RoleFollowing: the log is reconciled with the lease's epoch and accepts the leader's batches.
	RoleFollowing
	// RoleLost: the replica may have lost data. It does not vote, lead or serve other replicas (I10).
	RoleLost
	// RoleFailed: a disk operation failed. The log must be reopened before it is used again.
	RoleFailed
	// RoleReceiving: a repair job is copying the replica, which has no log yet.
	RoleReceiving
)

// String returns the name that operators see.
func (r Role) String() string {
	switch r {
	case RoleIdle:
		return "idle"
	case RolePromoting:
		return "promoting"
	case RoleLeading:
		return "leading"
	case RoleFollowing:
		return "following"
	case RoleLost:
		return "lost"
	case RoleFailed:
		return "failed"
	case RoleReceiving:
		return "receiving"
	}
	return "unknown"
}
