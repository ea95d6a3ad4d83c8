package drill

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// prepare checks that the drill can run, and creates its topic.
func (r *runner) prepare(ctx context.Context) error {
	s, err := r.admin.Status(ctx)
	if err != nil {
		return err
	}
	if s.ClusterID == "" || !s.Ready {
		return adminapi.Errorf(adminapi.CodeNotReady, "node %s is not ready: %s", s.Node, dash(s.Reason))
	}
	r.report.Cluster = s.ClusterID
	nodes, err := r.admin.Nodes(ctx)
	if err != nil {
		return err
	}
	nodes = slices.DeleteFunc(nodes, func(n adminapi.Node) bool { return n.State == "gone" })
	if err := r.allowed(nodes); err != nil {
		return err
	}
	if r.seeds = r.cfg.Bootstrap; len(r.seeds) == 0 {
		for _, n := range nodes {
			if n.KafkaAddr != "" {
				r.seeds = append(r.seeds, n.KafkaAddr)
			}
		}
	}
	return r.prepareTopic(ctx, len(nodes))
}

// allowed returns an error if the drill needs --allow-drills and no node has it.
func (r *runner) allowed(nodes []adminapi.Node) error {
	if !r.kind.takesNode {
		return nil
	}
	var not []string
	for _, n := range nodes {
		if !n.AllowsDrills {
			not = append(not, n.Name)
		}
	}
	if len(not) == len(nodes) {
		return adminapi.Errorf(adminapi.CodeNotAllowed,
			"drill %s needs nodes that were started with --allow-drills, but no reachable node was", r.cfg.Kind).
			WithHint("start vtopd with --allow-drills (vtopd dev sets it), or run leader-transfer or repair, which " +
				"work without it")
	}
	if len(not) > 0 {
		r.note("no faults are injected into %s: not started with --allow-drills, or not reachable", strings.Join(not, ", "))
	}
	return nil
}

func (r *runner) prepareTopic(ctx context.Context, nodes int) error {
	most := min(3, nodes)
	if r.cfg.Kind == "repair" {
		most = min(3, nodes-1)
	}
	want := map[string]int{"leader-transfer": 2, "repair": 2, "wipe-replica": 3}[r.cfg.Kind]
	if r.cfg.Topic == "" {
		if r.cfg.Replicas == 0 {
			r.cfg.Replicas = max(most, 1)
		}
		if r.cfg.Replicas < want || r.cfg.Replicas > nodes || r.cfg.Kind == "repair" && r.cfg.Replicas >= nodes {
			return adminapi.Errorf(adminapi.CodeConflict, "drill %s does not work with %s on %s", r.cfg.Kind,
				phrase.Counted(r.cfg.Replicas, "replica"), phrase.Counted(nodes, "node")).
				WithHint("each replica needs its own node; leader-transfer and repair need at least 2 replicas, " +
					"wipe-replica needs 3, and repair also needs one spare node")
		}
		r.topic = "vtop-drill-" + r.cfg.Kind + "-" + time.Now().UTC().Format("20060102-150405.000")
		t, err := r.admin.CreateTopic(ctx,
			adminapi.CreateTopicRequest{Name: r.topic, Ranges: r.cfg.Ranges, Replicas: r.cfg.Replicas})
		if err != nil {
			return err
		}
		r.report.OwnTopic = true
		r.event("topic %s: %s, %s", t.Name, phrase.Counted(t.Ranges, "range"), phrase.Counted(t.Replicas, "replica"))
	}
	r.report.Topic = r.topic
	if !r.report.OwnTopic {
		if err := r.topicExists(ctx); err != nil {
			return err
		}
	}
	err := r.await(ctx, r.cfg.Patience, r.healthy)
	if err == nil {
		var leases []adminapi.Lease
		if leases, err = r.admin.Leases(ctx, r.topic); err == nil {
			r.report.Ranges, r.report.Replicas = len(leases), len(leases[0].Replicas)
			return nil
		}
	}
	var refusal *adminapi.Error
	if !errors.As(err, &refusal) && ctx.Err() == nil {
		err = adminapi.Errorf(adminapi.CodeConflict, "cannot start the drill: topic %s is not healthy: %v", r.topic, err).
			WithHint("run vtopctl status to see the cause")
	}
	return errors.Join(err, r.cleanUp(ctx, false))
}

// endOffsets is the first use of the Kafka addresses. It refuses those of another cluster, which would get the load.
func (r *runner) endOffsets(ctx context.Context, kafka *kadm.Client) (ends kadm.ListedOffsets, _ error) {
	seeds := strings.Join(r.seeds, ",")
	brokers, err := kafka.BrokerMetadata(ctx)
	if err == nil && brokers.Cluster != r.report.Cluster {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "cannot start the drill: the Kafka addresses %s belong to "+
			"cluster %s, but the admin port to %s", seeds, brokers.Cluster, r.report.Cluster).
			WithHint("check --endpoint, --bootstrap and their variables")
	}
	if err == nil {
		ends, err = kafka.ListEndOffsets(ctx, r.topic)
	}
	if err = cmp.Or(err, ends.Error()); err != nil {
		return nil, adminapi.Errorf(adminapi.CodeUnreachable,
			"could not query the Kafka addresses %s for the end offsets of topic %s: %v", seeds, r.topic, err).
			WithHint("pass --bootstrap HOST:PORT if clients use other addresses, and --kafka-tls-ca if the ports use TLS")
	}
	return ends, nil
}

// topicExists returns an error if the given topic does not exist, so that the drill does not wait for it.
func (r *runner) topicExists(ctx context.Context) error {
	_, err := r.admin.Leases(ctx, r.topic)
	var refusal *adminapi.Error
	if errors.As(err, &refusal) && refusal.Code == adminapi.CodeNotFound {
		return adminapi.Errorf(adminapi.CodeConflict, "cannot start the drill: %s", refusal.Message).
			WithHint("vtopctl topic list shows the topics")
	}
	return nil
}
