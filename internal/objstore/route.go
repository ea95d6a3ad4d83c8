package objstore

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/vtop-log/vtop/internal/input"
)

// maxTargets limits the targets of one attempt (I13).
const maxTargets = 5

// target is a way to address a bucket. The region signs the requests, and at AWS it also selects the host. The names
// of buckets are unique across those regions, so all targets that work lead to the same bucket.
type target struct {
	region string
	// dualStack selects AWS's host names with IPv6. The private DNS of an endpoint in a VPC does not cover them.
	dualStack bool
}

// route is a target with its client. host is for messages.
type route struct {
	target
	client *minio.Core
	host   string
}

// router finds the target of a bucket whose URL has no region. A variable only says where to ask first, so a node
// whose variable is meant for something else still finds its bucket. It is safe for concurrent use.
type router struct {
	at      Location
	options minio.Options
	guess   *route
	// working is nil until the store has accepted a request.
	working atomic.Pointer[route]
}

func newRouter(at Location, variable func(string) string, options minio.Options) (_ *router, err error) {
	r, region := &router{at: at, options: options}, at.region
	if region == "" && !at.defaultEndpoint {
		region = s3utils.GetRegionFromURL(*at.endpoint)
	}
	r.guess, err = r.routeTo(target{cmp.Or(region, regionOf(variable), defaultRegion),
		strings.Contains(at.endpoint.Host, "dualstack")})
	return r, err
}

// regionOf returns the region that AWS's variables name, or "".
func regionOf(variable func(string) string) string {
	region := cmp.Or(input.Clean(variable("AWS_REGION")), input.Clean(variable("AWS_DEFAULT_REGION")))
	if !regionName.MatchString(region) {
		return ""
	}
	return region
}

func (r *router) routeTo(to target) (*route, error) {
	options, host := r.options, r.at.endpoint.Host
	options.Region, options.Secure = to.region, r.at.endpoint.Scheme == "https"
	client, err := minio.NewCore(host, &options)
	if err != nil {
		return nil, err
	}
	if client.SetS3EnableDualstack(to.dualStack); r.at.defaultEndpoint {
		host = "S3 in " + to.region
	}
	return &route{to, client, host}, nil
}

func (r *router) current() *route { return cmp.Or(r.working.Load(), r.guess) }

func (r *router) confirm(to *route) { r.working.Store(to) }

// confirmed reports whether the store has ever accepted a request of this process.
func (r *router) confirmed() bool { return r.working.Load() != nil }

// alternative returns the route to try after the last of some targets has failed, or nil.
func (r *router) alternative(tried []target, v verb, f *failure) *route {
	for _, next := range r.candidates(tried[len(tried)-1], v, f) {
		if r.at.region != "" {
			next.region = r.at.region
		}
		if !slices.Contains(tried, next) && len(tried) < maxTargets {
			to, _ := r.routeTo(next) // it can fail only for the endpoint, which newRouter has accepted
			return to
		}
	}
	return nil
}

// candidates returns the targets that may work where one has failed. Release 0.4 has used the default region and the
// dual-stack names, so a firewall or a store may accept only those.
func (r *router) candidates(last target, v verb, f *failure) []target {
	a := f.answer
	if named := a.namedRegion(); named != "" {
		return []target{{named, last.dualStack}}
	}
	switch {
	case r.confirmed():
	case s3utils.IsAmazonEndpoint(*r.at.endpoint) && (a == nil || a.foreign):
		return []target{{last.region, true}, {defaultRegion, r.guess.dualStack}, {defaultRegion, true}}
	case a == nil || a.status < http.StatusMultipleChoices || a.status > http.StatusForbidden:
	case v == verbWrite && a.refusal != nil && a.refusal.Code == "AccessDenied":
		// A node reads before it writes, so a policy is the cause.
	default:
		return []target{{defaultRegion, last.dualStack}}
	}
	return nil
}

// namedRegion returns the region in which a refusal says that the bucket is, or "". a may be nil.
func (a *answer) namedRegion() string {
	if a == nil || a.refusal == nil || a.status < http.StatusMultipleChoices || a.status > http.StatusForbidden {
		return ""
	}
	region := cmp.Or(a.header.Get("X-Amz-Bucket-Region"), strings.TrimSpace(a.refusal.Region))
	if !regionName.MatchString(region) {
		return ""
	}
	return region
}
