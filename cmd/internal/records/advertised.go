package records

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/wait"
)

// advertisedError says that a bootstrap address answers, but none of the addresses to which it sends its clients.
type advertisedError struct {
	bootstrap, advertised []string
	cause                 error
}

func (e advertisedError) Error() string {
	return fmt.Sprintf("%s answers, but %s %s, which can't be used from here (%v). A Kafka client needs those addresses, "+
		"so a forwarded port is not enough: set --kafka-advertise on each node to an address that reaches it from here",
		strings.Join(e.bootstrap, " or "), phrase.Plural(len(e.advertised), "its node advertises", "the nodes advertise"),
		phrase.SomeOf(e.advertised), e.cause)
}

func (advertisedError) Unwrap() error { return ErrInput }

// probePause is how long a node may take to answer before the next one is asked too.
const probePause = 100 * time.Millisecond

// checkAdvertised fails if no address that the cluster advertises leads to it. One is enough, because nodes may be
// down.
func (s *session) checkAdvertised(ctx context.Context, bootstrap []string, cluster *kmsg.MetadataResponse) error {
	if cluster == nil || len(cluster.Brokers) == 0 {
		return nil
	}
	var addrs []string
	for _, node := range cluster.Brokers {
		addrs = append(addrs, net.JoinHostPort(node.Host, strconv.Itoa(int(node.Port))))
	}
	if !slices.ContainsFunc(bootstrap, func(addr string) bool { return !slices.Contains(addrs, addr) }) {
		return nil // an advertised address has just answered
	}
	ctx, cancel := context.WithTimeout(ctx, 3*dialTime) // the client dials twice, and the last probe begins late
	defer cancel()
	pause, errs := min(probePause, time.Second/time.Duration(len(addrs))), make([]error, len(addrs))
	var probes sync.WaitGroup
	for i, node := range cluster.Brokers {
		probes.Go(func() {
			if wait.Sleep(ctx, time.Duration(i)*pause) == nil {
				errs[i] = s.whyUnusable(ctx, node.NodeID, cluster.ClusterID)
			}
			if errs[i] == nil {
				cancel()
			}
		})
	}
	if probes.Wait(); slices.Contains(errs, nil) {
		return nil
	}
	return advertisedError{bootstrap, addrs, errs[0]}
}

// whyUnusable returns nil for a node that is only slow or refuses the login, because later requests report that.
func (s *session) whyUnusable(ctx context.Context, node int32, clusterID *string) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would be all
	resp, err := req.RequestWith(ctx, s.Broker(int(node)))
	if failure := dialFailure(err); failure != nil && ctx.Err() == nil {
		return failure
	} else if err == nil && clusterID != nil && resp.ClusterID != nil && *resp.ClusterID != *clusterID {
		return ErrOtherCluster
	}
	return nil
}

// dialFailure returns the part of err that says why no connection was made, or nil.
func dialFailure(err error) error {
	if network, ok := errors.AsType[*net.OpError](err); ok && network.Op == "dial" {
		return network
	}
	return nil
}
