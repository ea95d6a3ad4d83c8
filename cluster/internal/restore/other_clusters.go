package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// Without --cluster, single topics come from the cluster's own backups, and a complete restore from those of another.
// This file checks that guess.

// guessed reports whether chooseCluster has passed over the points of a cluster.
func (s *search) guessed() bool {
	return s.req.Point == "" && len(s.all) > 0 && len(s.all) < len(s.keys)
}

// namesakes returns the last topic with each requested name, of each cluster that was not chosen.
func (s *search) namesakes(ctx context.Context) (found []sighting) {
	seen := map[vtop.ClusterID]bool{s.all[0].Cluster: true}
	for _, key := range slices.Backward(s.keys) {
		if seen[key.Cluster] {
			continue
		}
		seen[key.Cluster] = true
		topics := s.topicsIn(ctx, ofCluster(s.keys, key.Cluster))
		for _, name := range s.req.Topics {
			if i := slices.IndexFunc(topics, func(t sighting) bool { return t.named([]string{name}) }); i >= 0 {
				found = append(found, sighting{topics[i].id, name, topics[i].point})
			}
		}
	}
	return found
}

func choicesText(topics []sighting) string {
	var choices []string
	for _, t := range topics[:min(len(topics), namedTopics)] {
		choices = append(choices, fmt.Sprintf("--cluster %s has %s until %s", t.point.Cluster, t.name,
			archive.TimeText(t.point.At)))
	}
	return strings.Join(choices, "; ")
}

// withOtherClusters adds to a refusal the other clusters that have a requested topic.
func (s *search) withOtherClusters(ctx context.Context, err error) error {
	if !s.guessed() || !errors.Is(err, ErrRefused) {
		return err
	}
	if others := s.namesakes(ctx); len(others) > 0 {
		return refusef("%w. Those are this cluster's own backups; %s", err, choicesText(others))
	}
	return err
}

// checkOtherClusters asks for --cluster if the guess is doubtful, and otherwise names the alternatives.
func (s *search) checkOtherClusters(ctx context.Context) error {
	if !s.guessed() {
		return nil
	}
	self := s.st.Cluster().ID
	if len(s.req.Topics) == 0 {
		if own := withoutAuditTrail(s.topicsIn(ctx, ofCluster(s.keys, self))); len(own) > 0 {
			s.notef("the point is of another cluster, but this one has backups with topics too: %s", choicesText(own[:1]))
		}
		return nil
	}
	others, doubt := s.withOtherRecords(ctx, s.namesakes(ctx))
	if doubt {
		return refusef("the store has topics of that name from several clusters, so choose one: %s; --cluster %s is this "+
			"one", choicesText(others), self)
	}
	if err := s.checkUnanswered(); err != nil {
		return err
	}
	if len(others) > 0 {
		s.notef("the point is this cluster's own, and lacks records that another has under that name: %s",
			choicesText(others))
	}
	return nil
}

// checkUnanswered asks for --cluster if the points of a cluster that may be meant could not be read.
func (s *search) checkUnanswered() error {
	for id, err := range s.unanswered {
		meant := func(name string) bool {
			return s.mayBeMeant(sighting{name: name, point: archive.PointKey{Cluster: id}})
		}
		if id != s.point.Cluster && slices.ContainsFunc(s.req.Topics, meant) {
			return refusef("cluster %s may have the topic too, but %w. Try again, or choose with --cluster; %s is this one",
				id, s.cannotRead(err), s.st.Cluster().ID)
		}
	}
	return nil
}

// withOtherRecords returns the namesakes that have records which the chosen topics lack. doubt says that the operator
// may well mean one of them, which the chosen topics were not restored from.
func (s *search) withOtherRecords(ctx context.Context, namesakes []sighting) (others []sighting, doubt bool) {
	own := archive.CoverageOf(s.point, s.topics, s.Clock.Now())
	var p *archive.Point
	for _, other := range namesakes {
		if p == nil || p.Key() != other.point {
			if p = s.read(ctx, other.point); p != nil {
				own.Link(p)
			}
		}
		restored := slices.ContainsFunc(s.topics, func(t *archive.Topic) bool { return t.ID == other.id })
		if p != nil {
			t := findTopic(p, other.name)
			if t == nil || own.Missing(p, t) == 0 {
				continue
			}
			restored = restored || own.Restored(t)
		}
		others, doubt = append(others, other), doubt || !restored && s.mayBeMeant(other)
	}
	return others, doubt
}

// mayBeMeant looks for signs that this cluster replaces the other one, and that only a client has created the topic
// here. Running clusters that share a store get their own topics.
func (s *search) mayBeMeant(other sighting) bool {
	points := ofCluster(s.keys, other.point.Cluster)
	last := points[len(points)-1].At
	_, exists := s.st.TopicByName(other.name)

	stopped := last < s.st.Cluster().CreatedAt || s.Clock.Now().Sub(time.UnixMilli(last)) > 3*s.Interval
	return stopped && (s.req.From != "" || !exists)
}

// noteOtherClusters is checkOtherClusters for an undelete, which always means the cluster's own topic.
func (p *planner) noteOtherClusters(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	keys, _ := archive.ListPoints(ctx, p.store, vtop.ClusterID{}) // the node may have access to its own folder only
	s := newSearch(p, keys)
	if s.all = ofCluster(keys, p.point.Cluster); !s.guessed() {
		return
	}
	if others, doubt := s.withOtherRecords(ctx, s.namesakes(ctx)); doubt {
		p.notef("this is the cluster's own topic. For that of an earlier cluster, use vtopctl restore --topic: %s",
			choicesText(others))
	}
}
