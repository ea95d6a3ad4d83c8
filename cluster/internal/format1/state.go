package format1

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	pb "github.com/vtop-log/vtop/cluster/internal/format1/format1pb"
)

// The values of enumerations.
const (
	nodeActive, nodeDraining, nodeGone = 1, 2, 3

	voter, learner = 1, 2

	leaseGranted, leaseStarted, leaseReleased, leaseRevoked = 1, 2, 3, 4

	stepQueued, stepSealing, stepPromoting, stepDone, stepFailed, stepCancelled = 1, 2, 6, 7, 8, 9

	outcomeNone, outcomeHealthy, outcomeFailed, outcomeCancelled = 0, 1, 3, 5

	originHeal = 2

	noOffset = -1
)

// The limits that decide whether a command is refused, or what it leaves of a history.
const (
	maxNodes          = 1000
	maxClaims         = 4
	maxTopics         = 50_000
	maxRanges         = 200_000
	maxRangesPerTopic = 10_000
	maxReplicas       = 16
	maxConfigKeys     = 128
	maxLeaseChanges   = 16
	maxLosses         = 16
	maxLostOffsets    = 64
	maxTombstones     = 65_536
	maxEpochs         = 500_000
	maxActiveRepairs  = 10_000
	maxEndedRepairs   = 1000
	maxRepairAttempts = 100
	maxText           = 1024
	maxQuotas         = 10_000
	groupSlots        = 64
	maxGroups         = 50_000
	maxGroupMembers   = 5000
	maxGroupBytes     = 4 << 20
	maxGroupOffsets   = maxRanges
	maxGroupState     = 512 << 20
)

// State is the metadata of format 1. It is not safe for concurrent use. The keys of its trees are in the order of a
// snapshot.
type State struct {
	cluster *pb.ClusterRecord
	nodes   btree.Map[string, *pb.NodeRecord]
	// topics and tombstones are keyed by topic id. names has the id of each topic name.
	topics     btree.Map[string, *pb.TopicRecord]
	names      map[string]string
	tombstones btree.Map[string, *pb.TombstoneRecord]
	// deleted has the keys of tombstones by Raft index.
	deleted btree.Map[uint64, string]
	// ranges and catalogues are keyed by rangeKey. A catalogue is ordered by base.
	ranges     btree.Map[string, *pb.RangeRecord]
	catalogues map[string][]*pb.SegmentRecord
	repairs    btree.Map[uint64, *pb.RepairRecord]
	// active has the jobs that have not ended, by rangeKey and destination.
	active       btree.Map[string, *pb.RepairRecord]
	coordinators [groupSlots]*pb.CoordinatorRecord
	// groups is keyed by groupKey. groupBytes is the size of all groups with their members and offsets.
	groups     btree.Map[string, *group]
	groupBytes int64
	quotas     btree.Map[string, *pb.QuotaRecord]
}

// NewState returns the state before the first entry.
func NewState() *State {
	s := &State{cluster: &pb.ClusterRecord{NextProducerId: 1}, names: map[string]string{},
		catalogues: map[string][]*pb.SegmentRecord{}}
	for slot := range s.coordinators {
		s.coordinators[slot] = &pb.CoordinatorRecord{Slot: int32(slot)}
	}
	return s
}

// Index is the Raft index of the last command that was applied.
func (s *State) Index() uint64 { return s.cluster.Index }

func rangeKey(id *pb.RangeID) string {
	return string(binary.BigEndian.AppendUint32(slices.Clone(id.GetTopic()), uint32(id.GetIndex())))
}

// withPrefix returns the values whose keys start with prefix. The caller may change the tree while it uses them.
func withPrefix[V any](tree *btree.Map[string, V], prefix string) (found []V) {
	tree.Ascend(prefix, func(key string, v V) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		found = append(found, v)
		return true
	})
	return found
}

// appendCapped appends v and keeps the last limit entries.
func appendCapped[T any](list []T, v T, limit int) []T {
	return append(list[max(len(list)+1-limit, 0):], v)
}
