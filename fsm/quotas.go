package fsm

import (
	"cmp"
	"fmt"
	"iter"
	"strings"

	"github.com/vtop-log/vtop/acl"
)

// ClientQuota limits how many bytes per second the clients of an entity may move on each node.
type ClientQuota struct {
	Entity QuotaEntity `cbor:"1,keyasint,omitempty"`
	// Produce and Fetch are 0 (not set) to MaxQuota, and not both 0.
	Produce int64 `cbor:"3,keyasint,omitempty"`
	Fetch   int64 `cbor:"4,keyasint,omitempty"`
}

// QuotaEntity selects clients by user, by client id, or by both.
type QuotaEntity struct {
	User   QuotaName `cbor:"1,keyasint,omitempty"`
	Client QuotaName `cbor:"2,keyasint,omitempty"`
}

// QuotaName is one part of a QuotaEntity. The zero value means that the entity lacks this part.
type QuotaName struct {
	Match QuotaMatch `cbor:"1,keyasint,omitempty"`
	// Name is empty unless Match is QuotaExact. It need not be valid UTF-8. A client id may be empty.
	Name string `cbor:"2,keyasint,omitempty"`
}

// QuotaMatch says which names a QuotaName selects.
type QuotaMatch uint8

// The kinds of QuotaName. QuotaDefault selects each name that has no quota of its own.
const (
	QuotaAbsent QuotaMatch = iota
	QuotaDefault
	QuotaExact
)

// Limits of quotas (I13).
const (
	MaxClientQuotas = 10_000
	// MaxQuota is the highest rate, in bytes a second.
	MaxQuota = 1 << 50
)

const recordQuota = 12

var quotaDomain = domain{
	create: func(s *State) { s.quotas = newTree(quotaLess) },
	fork:   func(from, to *State) { to.quotas = from.quotas.Copy() },
	check:  (*State).checkQuotas,
	records: []recordKind{
		newRecordKind(recordQuota, func(s *State) iter.Seq[*ClientQuota] { return pointers(s.ClientQuotas()) },
			(*State).loadQuota),
	},
}

func (n QuotaName) compare(o QuotaName) int {
	if n.Match != o.Match {
		return cmp.Compare(n.Match, o.Match)
	}
	return strings.Compare(n.Name, o.Name)
}

func quotaLess(a, b ClientQuota) bool {
	if order := a.Entity.User.compare(b.Entity.User); order != 0 {
		return order < 0
	}
	return a.Entity.Client.compare(b.Entity.Client) < 0
}

// ClientQuotas iterates over all quotas, by user and then by client id. An absent part is first, then the default.
func (s *State) ClientQuotas() iter.Seq[ClientQuota] { return s.quotas.Scan }

// QuotaOf finds the quota that decides one rate of a client. rate selects that rate; a quota that does not set it is
// skipped. The order is Kafka's: the user, the default user, no user; and within each of these the client id, the
// default client id, no client id. QuotaOf does not allocate, because it is called for every Produce and Fetch.
func (s *State) QuotaOf(user, client string, rate func(ClientQuota) int64) (ClientQuota, bool) {
	if s.quotas.Len() == 0 {
		return ClientQuota{}, false
	}
	for _, u := range [...]QuotaName{{QuotaExact, user}, {Match: QuotaDefault}, {}} {
		for _, c := range [...]QuotaName{{QuotaExact, client}, {Match: QuotaDefault}, {}} {
			if q, ok := s.quotas.Get(ClientQuota{Entity: QuotaEntity{u, c}}); ok && rate(q) > 0 {
				return q, true
			}
		}
	}
	return ClientQuota{}, false
}

func (s *shape) quota(q ClientQuota) {
	e := q.Entity
	s.must(e != QuotaEntity{}, "a quota needs a user or a client id")
	s.must(e.User != QuotaName{Match: QuotaExact}, "the user of a quota is empty")
	s.atMost("length of user", len(e.User.Name), acl.MaxText)
	s.atMost("length of client id", len(e.Client.Name), MaxName)
	for _, n := range []QuotaName{e.User, e.Client} {
		s.atMost("match of a quota", int(n.Match), int(QuotaExact))
		s.must(n.Match == QuotaExact || n.Name == "", "only an exact match may have a name, got %q", n.Name)
	}
	for _, n := range []int64{q.Produce, q.Fetch} {
		s.must(n >= 0 && n <= MaxQuota, "rate %d: want 0 to %d", n, int64(MaxQuota))
	}
}

func (s *State) loadQuota(q *ClientQuota) error {
	if _, twice := s.quotas.Set(*q); twice {
		return fmt.Errorf("duplicate quota of %+v", q.Entity)
	}
	return nil
}

func (s *State) checkQuotas() error {
	var form shape
	form.atMost("quotas", s.quotas.Len(), MaxClientQuotas)
	for q := range s.ClientQuotas() {
		form.quota(q)
		form.must(q.Produce+q.Fetch > 0, "the quota of %+v has no rate", q.Entity)
	}
	return form.err()
}
