package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

// api describes one supported Kafka API.
type api struct {
	key  int16
	name string
	// min and max are the supported versions. They match Kafka 4.1, because clients break on combinations that no
	// real Kafka has. A test checks every row.
	min, max int16
	// shape is the wire layout of the request; see guard.go.
	shape []field
	// run handles the request. It is nil for Produce and Fetch, which conn.go handles separately.
	run func(*call, kmsg.Request) (kmsg.Response, error)
}

// advertisedMin returns min, except for Produce. librdkafka up to 2.0 silently disables compression unless the server
// advertises Produce v0. Versions 0 to 2 are still rejected, as in Kafka 4.
func (a *api) advertisedMin() int16 {
	if a.key == keyProduce {
		return 0
	}
	return a.min
}

// parks reports whether the request waits for other clients. Such a request releases its share of the work budget
// after decoding, or a few of them could block all other requests. In return it has a low element limit.
func (a *api) parks() bool { return a.key == keyJoinGroup || a.key == keySyncGroup }

// elementLimit returns the maximum number of array elements in a request.
func (a *api) elementLimit() int {
	switch a.key {
	case keyJoinGroup:
		return 64 // assignment protocols of one member
	case keySyncGroup:
		return fsm.MaxGroupMembers
	}
	return maxElements
}

// apiTable returns all supported APIs, sorted by key. The files apis_*.go define the rows, keys and shapes. It is a
// function rather than a variable because runApiVersions, which is in the table, reports the table.
func apiTable() []api {
	all := slices.Concat(dataAPIs(), topicAPIs(), adminAPIs(), groupAPIs(), consumerAPIs())
	slices.SortFunc(all, func(a, b api) int { return int(a.key) - int(b.key) })
	return all
}

// api returns the API with the given key, or nil if it is not supported.
func (s *Server) api(key int16) *api {
	for i := range s.apis {
		if s.apis[i].key == key {
			return &s.apis[i]
		}
	}
	return nil
}

// newRequest returns an empty request of the given version.
func (a *api) newRequest(version int16) kmsg.Request {
	req := kmsg.RequestForKey(a.key)
	req.SetVersion(version)
	return req
}

// flexibleMin is the first version with compact lengths and tags.
func (a *api) flexibleMin() int16 {
	req := kmsg.RequestForKey(a.key)
	for v := a.min; ; v++ {
		if req.SetVersion(v); req.IsFlexible() || v > a.max {
			return v
		}
	}
}
