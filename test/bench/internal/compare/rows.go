package compare

import (
	"slices"
	"time"

	"github.com/vtop-log/vtop/test/internal/apps"
)

// Row is one kind of work.
type Row struct {
	Name, Title string
	// length is how long each phase of a turn works.
	length time.Duration
	// weight is the row's share of a run's time: roughly the seconds of a turn, with its pauses.
	weight int
	needs  need
	// prepare creates what all turns of a system share, and returns a function that runs one turn.
	prepare func(*entrant) (turn func())
}

// need is what a row asks of a system.
type need int

const (
	needsProducers need = iota
	needsKafkaTopics
	needsCluster // the relay serves only one producer, and keeps few records
	needsTransactions
	needsRestarts
	needsVtop
	needsNamespaces
	needsLogins
	needsVolumes // and logins
	needsFurtherServers
)

// warms reports whether a row has a first turn that does not count, and profiles. A restart would undo the warming,
// and the times after a fault are those of timeouts.
func (r Row) warms() bool { return r.needs != needsRestarts && r.needs != needsNamespaces }

// setup is a way to run the servers of a system. Rows with different setups share no servers.
type setup int

const (
	plainSetup setup = iota
	// secureSetup has TLS on every port, logins and ACLs.
	secureSetup
	// cloudSetup is secureSetup with the data of each server on a modelled cloud volume.
	cloudSetup
)

func (r Row) setup() setup {
	switch r.needs {
	case needsLogins:
		return secureSetup
	case needsVolumes:
		return cloudSetup
	}
	return plainSetup
}

func (s *System) meets(n need) bool {
	switch n {
	case needsLogins:
		return s.access != nil && s.volumes == nil
	case needsVolumes:
		return s.volumes != nil
	case needsCluster, needsTransactions:
		return len(s.transactional) > 0
	case needsRestarts:
		return s.restart != nil
	case needsVtop, needsFurtherServers:
		return s.cluster != nil
	case needsNamespaces:
		return s.startIn != nil
	}
	return true
}

// Rows lists all rows in the order in which they run. Small writes come first, because a disk can stall long after
// bulk writes. Transactions come late, because Kafka's replicas then also follow its internal topics. A restart
// comes after those, because it leaves Java cold. The row silent is last, because its own servers run until the end.
var Rows = []Row{
	{"sync", "one synchronous producer, 1 KiB", time.Second, 2, needsProducers, synchronous},
	{"steady-500", "500 records a second, with a consumer", 2 * time.Second, 3, needsKafkaTopics, steady(500)},
	{"steady-2000", "2,000 records a second, with a consumer", 2 * time.Second, 3, needsKafkaTopics, steady(2000)},
	{"idle-ranges", "50 records a second for ten consumers of 100 to 10,000 ranges", 2 * time.Second, 30,
		needsFurtherServers, idling(100, 1000, 10_000)},
	{"keyed-steady", "10 MB/s with random keys to 100 ranges", 5 * time.Second, 6, needsCluster,
		keyedSteady(keyedRanges, false)},
	{"keyed-steady-read", "keyed-steady with a consumer", 5 * time.Second, 6, needsCluster,
		keyedSteady(keyedRanges, true)},
	{"keyed-wide", "keyed-steady to 1,000 ranges", 15 * time.Second, 16, needsCluster, keyedSteady(1000, false)},
	{"keyed-max", "keyed-steady as fast as possible", 2 * time.Second, 6, needsCluster, keyedMax(false)},
	{"keyed-max-read", "keyed-max with a consumer", 2 * time.Second, 6, needsCluster, keyedMax(true)},
	{"produce-100", "a pipelined producer, 100 B", 2 * time.Second, 4, needsProducers, pipelined(100, 0)},
	{"produce-1k", "a pipelined producer, 1 KiB", 2 * time.Second, 4, needsProducers, pipelined(kib, 0)},
	{"produce-16k", "a pipelined producer, 16 KiB", 2 * time.Second, 4, needsProducers, pipelined(16*kib, 0)},
	{"produce-seal", "a pipelined producer, 1 KiB, into segments of 16 MiB", 2 * time.Second, 6, needsKafkaTopics,
		pipelined(kib, smallSegment)},
	{"consume", "a consumer, 1 KiB, from the disk and from memory", time.Second, 3, needsKafkaTopics, consuming},
	{"consume-wide", "a consumer of 1 GiB in 12 ranges, from memory", time.Second, 5, needsCluster, consumingWide(gib)},
	{"busy-500", "steady-500 around bulk writes and cold reads", 2 * time.Second, 8, needsKafkaTopics, busy(500)},
	{"busy-2000", "steady-2000 around bulk writes and cold reads", 2 * time.Second, 8, needsKafkaTopics, busy(2000)},
	{"txn-1", "one transactional producer, first generation", 2 * time.Second, 4, needsTransactions,
		transacting(firstGeneration, 1)},
	{"txn-2", "one transactional producer, second generation", 2 * time.Second, 4, needsTransactions,
		transacting(secondGeneration, 1)},
	{"txn-many", "50 transactional producers, second generation", 2 * time.Second, 4, needsTransactions,
		transacting(secondGeneration, manyProducers)},
	{"roll", "a rolling restart under default clients", 3 * time.Second, 20, needsRestarts, rolling(apps.Clients)},
	{"production", "keyed JSON for three groups, with TLS, logins and ACLs", 5 * time.Second, 20, needsLogins,
		production},
	{"production-cloud", "production on modelled cloud volumes", 5 * time.Second, 20, needsVolumes, production},
	{"floors", "one record for each of 10,000 ranges", 0, 8, needsVtop, floors(10_000)},
	{"start", "an empty cluster, until its first acknowledgement", 0, 4, needsVtop, starting},
	{"silent", "a silent server under default clients", 0, 20, needsNamespaces, silencing(apps.Clients)},
}

// KafkaRows returns the rows for another system with Kafka's protocol.
func KafkaRows() []Row {
	return slices.DeleteFunc(slices.Clone(Rows), func(r Row) bool {
		return r.needs == needsVtop || r.needs == needsFurtherServers
	})
}

// ProducerRows returns the rows for a system that does not speak Kafka's protocol.
func ProducerRows() []Row {
	return slices.DeleteFunc(slices.Clone(Rows), func(r Row) bool { return r.needs != needsProducers })
}
