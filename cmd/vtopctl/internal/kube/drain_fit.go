package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// fullest is the percentage of a volume that a drain may fill. The shares of the nodes can differ by a tenth.
	fullest = 85
	byHand  = "To accept that, first run 'vtopctl node drain' for each node that leaves"
)

// checkFit refuses a size at which the nodes that stay cannot hold the replicas.
func (d *Drain) checkFit(ctx context.Context, staying, leaving []adminapi.Node) error {
	topics, err := query(ctx, d.Fleet, adminapi.ListTopics)
	if err != nil {
		return err
	}
	used := map[string]int64{}
	for _, n := range slices.Concat(staying, leaving) {
		if !n.Alive {
			continue
		}
		usage, err := askNode(ctx, d.Fleet, n.AdminAddr, adminapi.GetLocalUsage, adminapi.OfTopic{})
		if err != nil {
			return fmt.Errorf("the size of %s is unknown: %w", n.Name, err)
		}
		used[n.Name] = bytesOf(usage)
	}
	return errors.Join(checkCount(staying, topics), checkRacks(staying, leaving), checkSpace(staying, leaving, used))
}

func bytesOf(usage *adminapi.LocalUsage) (sum int64) {
	for _, replicas := range usage.Topics {
		for _, r := range replicas {
			sum += max(r.Bytes, 0)
		}
	}
	return sum
}

func checkCount(staying []adminapi.Node, topics []adminapi.Topic) error {
	if len(staying) < fewestPods {
		return blockedf("only %d active nodes would stay, but Raft needs three to survive a failure: see vtopctl node list",
			len(staying))
	}
	var wide []string
	for _, t := range topics {
		if t.ReplicationFactor > len(staying) {
			wide = append(wide, fmt.Sprintf("%s (%d)", t.Name, t.ReplicationFactor))
		}
	}
	if len(wide) == 0 {
		return nil
	}
	return blockedf("%d nodes cannot hold the replicas of %s: raise the value replicas, or run 'vtopctl topic alter "+
		"TOPIC --replicas %[1]d'", len(staying), phrase.UpTo(listedTopics, wide))
}

// checkRacks is needed because Kubernetes spreads all pods over the zones, but not the first ones.
func checkRacks(staying, leaving []adminapi.Node) error {
	if left := racksOf(staying); len(left) < fewestToSpare && len(racksOf(slices.Concat(staying, leaving))) > len(left) {
		return blockedf("the nodes that stay are only in %s, so the failure of one rack could stop all writes. %s",
			phrase.AllOf(left), byHand)
	}
	return nil
}

func racksOf(nodes []adminapi.Node) (racks []string) {
	for _, n := range nodes {
		if rack := fmt.Sprintf("rack %q", n.Rack); !slices.Contains(racks, rack) {
			racks = append(racks, rack)
		}
	}
	return racks
}

// checkSpace expects equal shares. used has the bytes of the nodes that run; the others count with their average.
func checkSpace(staying, leaving []adminapi.Node, used map[string]int64) error {
	var total int64
	for _, bytes := range used {
		total += bytes
	}
	for _, n := range staying {
		share := total / int64(len(used)) * int64(len(staying)+len(leaving)) / int64(len(staying))
		if room := used[n.Name] + n.FreeBytes; n.FreeBytes != adminapi.Unknown && share*100 > room*fullest {
			return blockedf("%s would hold about %s, over %d%% of the %s that it has room for, and a full disk stops writes. %s",
				n.Name, humanize.IBytes(uint64(share)), fullest, humanize.IBytes(uint64(room)), byHand)
		}
	}
	return nil
}
