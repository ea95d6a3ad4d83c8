package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const timelineRows = 20

type leasesPage struct {
	list[adminapi.RangeRequest]
	Timeline    timeline
	Window      string
	Unavailable bool
}

var windows = map[string]time.Duration{"5m": 5 * time.Minute, "1h": time.Hour, "24h": 24 * time.Hour}

// leases asks only for the history of the ranges on the page.
func showLeases(s *source, r *http.Request) (p leasesPage, _ error) {
	p.Window, p.Unavailable = r.FormValue("window"), r.FormValue("unavailable") != ""
	ranges, err := s.ranges(p.Unavailable)
	if err != nil {
		return p, err
	}
	p.list = searched(r, ranges, timelineRows, func(r adminapi.RangeRequest) string {
		return display.RangeName(r.Topic, r.Range)
	})
	details, err := s.detailsOf(p.Items)
	p.Timeline = newTimeline(details, &s.writes, windows[p.Window], time.Now())
	return p, err
}

// detailsOf leaves out the ranges that were just deleted.
func (s *source) detailsOf(ranges []adminapi.RangeRequest) ([]*adminapi.LeaseDetail, error) {
	if len(ranges) == 0 {
		return nil, nil
	}
	names := make([]string, len(ranges))
	for i, r := range ranges {
		names[i] = display.RangeName(r.Topic, r.Range)
	}
	details, err := watchLeases(s, adminapi.GetLeases, adminapi.LeasesRequest{Ranges: strings.Join(names, ",")},
		allLeases)
	if !fleet.HasCode(err, adminapi.CodeNotFound) {
		return details, err
	}
	for _, r := range ranges { // the node runs an older release
		if l, err := watchLeases(s, adminapi.GetLease, r, oneLease); err == nil {
			details = append(details, l)
		} else if !fleet.HasCode(err, adminapi.CodeNotFound) {
			return nil, err
		}
	}
	return details, nil
}

// ranges lists all ranges, or those that take no writes.
func (s *source) ranges(unavailable bool) (out []adminapi.RangeRequest, _ error) {
	if unavailable {
		outages, err := query(s, adminapi.ListOutages, adminapi.None{})
		for _, o := range outages {
			out = append(out, adminapi.RangeRequest(o))
		}
		if fleet.HasCode(err, adminapi.CodeNotFound) {
			err = invalid("this filter needs a newer vtopd: use vtopctl lease list --unavailable")
		}
		return out, err
	}
	topics, err := query(s, adminapi.ListTopics, adminapi.None{})
	for _, t := range topics {
		for i := range int32(t.Ranges) {
			out = append(out, adminapi.RangeRequest{Topic: t.Name, Range: i})
		}
	}
	return out, err
}

type rangePage struct {
	timelineRow
	Timeline timeline
	Segments list[adminapi.Segment]
	// NoSegments says why the segments are not known.
	NoSegments *adminapi.Error
}

func showRange(s *source, r *http.Request) (p rangePage, _ error) {
	req, err := oneRangeOf(r.URL.Query())
	if err != nil {
		return p, err
	}
	lease, err := watchLeases(s, adminapi.GetLease, req, oneLease)
	if err != nil {
		return p, err
	}
	p.Timeline = newTimeline(oneLease(lease), &s.writes, 0, time.Now())
	segments, err := query(s, adminapi.ListSegments, adminapi.SegmentsRequest{RangeRequest: req})
	segments = slices.Clone(segments)
	slices.Reverse(segments)
	p.timelineRow, p.Segments, p.NoSegments = p.Timeline.Rows[0], paged(r, "page", segments, 20), problemOf(err)
	return p, nil
}

type repairsPage struct {
	list[adminapi.Repair]
	Heal    *adminapi.HealStatus
	Balance *adminapi.BalanceStatus
}

func showRepairs(s *source, r *http.Request) (p repairsPage, _ error) {
	var group errgroup.Group
	group.Go(func() (err error) {
		p.Heal, err = query(s, adminapi.GetHeal, adminapi.None{})
		return err
	})
	group.Go(func() (err error) {
		p.Balance, err = query(s, adminapi.GetBalance, adminapi.None{})
		return err
	})
	jobs, err := query(s, adminapi.ListRepairs, adminapi.RepairsRequest{All: true})
	err = cmp.Or(group.Wait(), err)
	p.list = searched(r, jobs, pageSize, func(j adminapi.Repair) string {
		return strings.Join([]string{j.Range, j.Destination, j.Origin, j.Step, j.Outcome}, " ")
	})
	return p, err
}
