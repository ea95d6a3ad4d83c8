package objstore

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

const (
	// maxTargets limits the targets of one attempt (I13).
	maxTargets = 4
	// dualStackTime is how long the dual-stack names replace the plain ones, before those are tried again.
	dualStackTime = 10 * time.Minute
)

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
	// confirmed is set by the first success, so that a late one cannot bring an earlier route back.
	confirmed bool
}

// router finds the target of a bucket whose URL has no region. A variable or a profile only says where to ask
// first, so a node still finds its bucket if that is meant for something else. It is safe for concurrent use.
type router struct {
	at      Location
	options minio.Options
	// guesses get their turns while no host answers.
	guesses []*route

	mu   sync.Mutex
	turn int
	// working is nil until the store has accepted a request. chosen is when it was last compared with the plain names.
	working *route
	chosen  time.Time
}

func newRouter(at Location, ofVariable, ofProfile string, options minio.Options) (*router, error) {
	r, region := &router{at: at, options: options}, at.region
	if region == "" && !at.defaultEndpoint {
		region = s3utils.GetRegionFromURL(*at.endpoint)
	}
	first := target{cmp.Or(region, ofVariable, ofProfile, defaultRegion), strings.Contains(at.endpoint.Host, "dualstack")}
	targets := []target{first}
	if s3utils.IsAmazonEndpoint(*at.endpoint) { // the third is that of release 0.4, so a firewall may allow only that
		targets = append(targets, first, target{cmp.Or(at.region, defaultRegion), true}, target{first.region, true})
	}
	if len(targets) > 1 && region == "" && ofProfile != "" {
		second := target{region: ofProfile}
		if second.region == first.region {
			second.region = defaultRegion // release 0.5 read no profile, so a firewall may allow only that
		}
		targets = slices.Insert(targets, 2, second)
	}
	for _, to := range targets {
		guess, err := r.routeTo(to)
		if err != nil {
			return nil, err
		}
		r.guesses = append(r.guesses, guess)
	}
	return r, nil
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
	return &route{target: to, client: client, host: host}, nil
}

// current returns the route on which an attempt begins.
func (r *router) current() *route {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.working == nil:
		return r.guesses[r.turn]
	case r.working.dualStack && !r.guesses[0].dualStack && time.Since(r.chosen) > dualStackTime:
		r.chosen = time.Now()
		return r.another(target{region: r.working.region})
	}
	return r.working
}

func (r *router) another(to target) *route {
	route, _ := r.routeTo(to) // it can fail only for the endpoint, which newRouter has accepted
	return route
}

func (r *router) confirm(to *route) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !to.confirmed {
		to.confirmed, r.working, r.chosen = true, to, time.Now()
	}
}

// confirmed reports whether the store has ever accepted a request of this process.
func (r *router) confirmed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.working != nil
}

// alternative returns the route that the same attempt tries after one has failed, or nil. tried includes that one.
func (r *router) alternative(last *route, tried []target, v verb, f *failure, ofProfile string) *route {
	r.mu.Lock()
	defer r.mu.Unlock()
	a, next := f.answer, last.target
	switch named := a.namedRegion(); {
	case r.working != nil && !slices.Contains(tried, r.working.target):
		return r.working
	case len(r.guesses) > 1 && (a == nil || a.foreign):
		if (r.guesses[r.turn] == last || len(tried) > 1) && !errors.Is(f.err, context.Canceled) {
			r.turn = (r.turn + 1) % len(r.guesses)
		}
	case r.at.region != "":
	case named != "":
		next.region = named
	case r.working != nil || a == nil || a.status < http.StatusMultipleChoices || a.status > http.StatusForbidden:
	case v == verbWrite && a.refusal != nil && a.refusal.Code == "AccessDenied":
		// A node reads before it writes, so a policy is the cause.
	case ofProfile != "" && !slices.Contains(tried, target{ofProfile, next.dualStack}):
		next.region = ofProfile
	default:
		next.region = defaultRegion
	}
	if slices.Contains(tried, next) || len(tried) == maxTargets {
		return nil
	}
	return r.another(next)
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
