package kafka

import (
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/vtop-log/vtop/internal/base/traffic"
)

// Traffic returns the table of the server's connections and their traffic, for the admin API.
func (s *Server) Traffic() *traffic.Table { return &s.traffic }

// noteNewerSoftware takes the client's software from an ApiVersions request of a newer version, if that begins like
// version 3. franz-go does not repeat such a request in a version that the server supports.
func (c *conn) noteNewerSoftware(request []byte) {
	r := kbin.Reader{Src: request}
	r.Span(8) // key, version and correlation id
	r.UnsafeNullableString()
	if tags := r.Uvarint(); tags != 0 {
		return
	}
	if name, version := r.UnsafeCompactString(), r.UnsafeCompactString(); r.Ok() {
		c.traffic.SetSoftware(name, version)
	}
}

// countProduced counts one batch and its outcome, for the metrics and for the list of clients.
func (c *conn) countProduced(part *producePart, err error) {
	c.server.topics.produced(part, err)
	if err == nil {
		c.traffic.Produced(part.r, int64(part.records), int64(part.bytes), time.Now())
	}
}

// countFetched counts one Fetch response.
func (c *conn) countFetched(reads []rangeRead) {
	c.server.topics.fetched(reads)
	now := time.Now()
	for i, r := range reads {
		// Of the ranges without records, only the first of each topic is noted.
		if !r.failed && (r.bytes > 0 || i == 0 || reads[i-1].failed || reads[i-1].r.Topic != r.r.Topic) {
			c.traffic.Fetched(r.r, int64(r.bytes), now)
		}
	}
}
