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

// leases asks only for the history of the topics on the page.
func (s *Server) leases(r *http.Request) (p leasesPage, _ error) {
	p.Window, p.Unavailable = r.FormValue("window"), r.FormValue("unavailable") != ""
	ranges, err := s.ranges(p.Unavailable)
	if err != nil {
		return p, err
	}
	p.list = searched(r, ranges, timelineRows, func(r adminapi.RangeRequest) string {
		return display.RangeName(r.Topic, r.Range)
	})
	details := make([]*adminapi.LeaseDetail, len(p.Items))
	var group errgroup.Group
	for i, item := range p.Items {
		group.Go(func() error {
			all, err := query(s, adminapi.GetTopicLeases, adminapi.TopicRequest{Topic: item.Topic})
			if at := slices.IndexFunc(all, func(l *adminapi.LeaseDetail) bool { return l.Range == item.Range }); at >= 0 {
				details[i] = all[at]
			}
			if fleet.HasCode(err, adminapi.CodeNotFound) { // the topic was just deleted
				return nil
			}
			return err
		})
	}
	err = group.Wait()
	details = slices.DeleteFunc(details, func(l *adminapi.LeaseDetail) bool { return l == nil })
	p.Timeline = newTimeline(details, windows[p.Window], time.Now())
	return p, err
}

// ranges lists all ranges, or those that take no writes.
func (s *Server) ranges(unavailable bool) (out []adminapi.RangeRequest, _ error) {
	if unavailable {
		outages, err := query(s, adminapi.ListOutages, adminapi.None{})
		for _, o := range outages {
			out = append(out, adminapi.RangeRequest(o))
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

func (s *Server) oneRange(r *http.Request) (p rangePage, _ error) {
	req, err := oneRangeOf(r.URL.Query())
	if err != nil {
		return p, err
	}
	lease, err := query(s, adminapi.GetLease, req)
	if err != nil {
		return p, err
	}
	p.Timeline = newTimeline([]*adminapi.LeaseDetail{lease}, 0, time.Now())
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

func (s *Server) repairs(r *http.Request) (p repairsPage, _ error) {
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
