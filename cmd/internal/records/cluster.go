package records

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/gap"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/wait"
)

const (
	defaultPatience = 30 * time.Second
	dialTime        = 3 * time.Second
	retryPause      = 200 * time.Millisecond
)

// Cluster says how to reach the Kafka ports.
type Cluster struct {
	Bootstrap []string
	// Options set the TLS configuration, the login and the client id.
	Options []kgo.Opt
	// Patience is how long a range may make no progress before a call fails. The default is 30 seconds.
	Patience time.Duration
	// Advisor may be nil.
	Advisor Advisor
	// ID, unless it is empty, is the cluster that the ports must belong to.
	ID string
	// Budget, unless it is nil, limits the memory of all reads that have the same one.
	Budget *Budget
}

// session is a client for one topic.
type session struct {
	*kgo.Client
	topic    string
	patience time.Duration
	advisor  Advisor
	observer Observer
	// clusterID is Cluster.ID. large is a client without the limit of the budget, and nil without a budget.
	clusterID string
	budget    *Budget
	large     *kgo.Client
	// paused is the sum of the throttle times, until it is reported.
	paused time.Duration
	// outageAt is when a note last named an unavailable range.
	outageAt time.Time
	// created says that open has created the topic.
	created bool
}

func (c Cluster) client(more ...kgo.Opt) (*kgo.Client, error) {
	options := []kgo.Opt{kgo.SeedBrokers(c.Bootstrap...), kgo.DialTimeout(dialTime), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(retryPause), kgo.RequestRetries(len(c.Bootstrap) + 2),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryPause })}
	client, err := kgo.NewClient(append(append(options, c.Options...), more...)...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInput, err)
	}
	return client, nil
}

// Identify returns the id of the cluster that the ports belong to.
func (c Cluster) Identify(ctx context.Context) (string, error) {
	client, err := c.client()
	if err != nil {
		return "", err
	}
	s := &session{Client: client}
	defer s.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil would be all
	resp, err := req.RequestWith(ctx, s)
	if err == nil && resp.ClusterID == nil {
		err = errors.New("the response has none")
	}
	if err != nil {
		return "", explain(err, "get the cluster's id from "+strings.Join(c.Bootstrap, ", "))
	}
	return *resp.ClusterID, nil
}

// blueprint describes a topic to create.
type blueprint struct {
	// ranges and replicas are -1 for the cluster's defaults.
	ranges   int32
	replicas int16
	settings map[string]string
}

// open connects and finds the topic. If that does not exist and create is not nil, open creates it.
func (c Cluster) open(ctx context.Context, topic string, create *blueprint, o Observer) (*session, layout, error) {
	client, err := c.client(c.Budget.options()...)
	if err != nil {
		return nil, layout{}, err
	}
	s := &session{Client: client, topic: topic, patience: cmp.Or(c.Patience, defaultPatience), advisor: c.Advisor,
		observer: o, clusterID: c.ID, budget: c.Budget}
	if c.Budget != nil {
		s.large, _ = c.client() // the options have passed above, and it connects only when it is used
	}
	var l layout
	err = s.retry(ctx, "the Kafka ports to describe topic "+topic, func(ctx context.Context) (err error) {
		l, err = s.layout(ctx)
		creates := create != nil && errors.Is(err, ErrNotFound)
		if creates || !final(err) {
			if err := s.checkAdvertised(ctx, c.Bootstrap, l.answer); err != nil {
				return err
			}
		}
		if creates {
			err = s.create(ctx, create)
		}
		var refusal *kerr.Error
		if err != nil && !final(err) && !errors.As(err, &refusal) {
			return fmt.Errorf("%w at %s: %w", ErrUnreachable, strings.Join(c.Bootstrap, ", "), err)
		}
		return err
	})
	if err != nil {
		s.Close()
		return nil, l, err
	}
	return s, l, nil
}

// Close closes the clients.
func (s *session) Close() {
	if s.Client.Close(); s.large != nil {
		s.large.Close()
	}
}

// create returns an error that can be retried once the topic exists, so that the caller looks for it again.
func (s *session) create(ctx context.Context, b *blueprint) error {
	req, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = s.topic, b.ranges, b.replicas
	for name, value := range b.settings {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, s)
	if err != nil {
		return explain(err, "create topic "+s.topic)
	}
	for _, t := range resp.Topics {
		if err := refusalOf(t.ErrorCode, t.ErrorMessage); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return explain(err, "create topic "+s.topic)
		}
		s.created = s.created || t.ErrorCode == 0
	}
	return kerr.LeaderNotAvailable
}

// retry repeats a step until it succeeds, fails with a final error, or the patience is used up. what completes
// the phrase "waiting for".
func (s *session) retry(ctx context.Context, what string, step func(context.Context) error) (result error) {
	ended := waiting.For(ctx, what)
	defer func() { ended(result == nil) }()
	limited, cancel := context.WithTimeout(ctx, s.patience)
	defer cancel()
	var last error
	for {
		err := step(limited)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if last == nil || limited.Err() == nil || err == nil {
			last = err
		}
		if err == nil || final(err) || wait.Sleep(limited, retryPause) != nil {
			return last
		}
	}
}

// final reports whether a request would fail again in the same way.
func final(err error) bool {
	for _, kind := range []error{ErrUnreachable, ErrLogin, ErrDenied, ErrNotFound, ErrInput, ErrOtherCluster, errNoTurn} {
		if errors.Is(err, kind) {
			return true
		}
	}
	var refusal *kerr.Error
	return errors.As(err, &refusal) && !refusal.Retriable && refusal != kerr.ConcurrentTransactions
}

// nodeError is an error code with the node's own text, which says more than that of the code.
type nodeError struct {
	code *kerr.Error
	text string
}

func (e nodeError) Error() string { return e.code.Message + ": " + e.text }
func (e nodeError) Unwrap() error { return e.code }

// refusalOf returns nil for the code 0.
func refusalOf(code int16, text *string) error {
	if code == 0 || text == nil || *text == "" {
		return kerr.ErrorForCode(code)
	}
	return nodeError{kerr.TypedErrorForCode(code), *text}
}

const fencedCause = "the transaction has timed out, or an operator or another producer with its id has aborted it"

// likelyCauses explains the refusals whose own text does not say what to change.
var likelyCauses = map[error]string{
	kerr.InvalidRecord: "a record was refused; in a compacted topic, each one needs a key",
	kerr.InvalidTimestamp: "a timestamp is outside the topic's message.timestamp.before.max.ms or " +
		"message.timestamp.after.max.ms",
	kerr.MessageTooLarge:           "a record is too large; raise max.message.bytes, or try --compression zstd",
	kerr.InconsistentGroupProtocol: "it is a share group, or its members use another assignor; read without joining it",
	kerr.InvalidTransactionTimeout: "the timeout is above the nodes' --transaction-max-timeout",
	kerr.ProducerFenced:            fencedCause,
	kerr.InvalidProducerEpoch:      fencedCause,
	kerr.UnstableOffsetCommit:      "an open transaction has offsets of the group; see vtopctl txn list",
}

// explain gives an error of the Kafka client its kind. action says what was tried, such as "read topic orders".
func explain(err error, action string) error {
	var certificate *tls.CertificateVerificationError
	var network *net.OpError
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.GroupAuthorizationFailed),
		errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("%w to %s: the ACLs refuse it", ErrDenied, action)
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return fmt.Errorf("%w to %s: the ACLs refuse the transactional id, or the cluster gets transactions only after "+
			"vtopctl upgrade finalize", ErrDenied, action)
	case errors.Is(err, kerr.IllegalSaslState):
		return fmt.Errorf("%w: the port has no logins with a password or a token; connect without one", ErrLogin)
	case errors.Is(err, kerr.SaslAuthenticationFailed), errors.Is(err, kerr.UnsupportedSaslMechanism),
		errors.As(err, &certificate),
		errors.As(err, &network) && network.Op == "remote error": // a TLS alert
		return fmt.Errorf("%w: %w", ErrLogin, err)
	case errors.Is(err, kerr.InvalidTopicException):
		return fmt.Errorf("%w: can't %s: the topic is internal, or its name is not 1 to 249 letters, digits, dots, dashes "+
			"and underscores", ErrInput, action)
	}
	for refusal, cause := range likelyCauses {
		if errors.Is(err, refusal) {
			return fmt.Errorf("can't %s: %s (%w)", action, cause, err)
		}
	}
	return fmt.Errorf("can't %s: %w", action, err)
}

// The times that ask offsetsAt for the bounds of a range.
const (
	atEnd   = -1
	atStart = -2
)

// offsetsAt returns for each range the offset of the first record at or after a time in milliseconds, or -1 if no such
// record exists.
func (s *session) offsetsAt(ctx context.Context, ranges []int32, at int64) (map[int32]int64, error) {
	return s.offsetsWith(ctx, ranges, at, false)
}

// isolation returns the value of a request's isolation level.
func isolation(committed bool) int8 {
	if committed {
		return 1
	}
	return 0
}

// offsetsWith is offsetsAt with an isolation level. With committed, the end is the last stable offset.
func (s *session) offsetsWith(ctx context.Context, ranges []int32, at int64, committed bool) (map[int32]int64, error) {
	found := map[int32]int64{}
	var err error
	s.awaitRanges(ctx, ranges, func() { err = s.listOffsets(ctx, ranges, at, committed, found, nil) })
	return found, s.withOutage(ctx, err, "read", ranges...)
}

// listOffsets asks until found has an offset for each range. It also fills gaps, unless that is nil.
func (s *session) listOffsets(ctx context.Context, ranges []int32, at int64, committed bool,
	found map[int32]int64, gaps map[int32]gap.List) error {
	return s.retry(ctx, "the offsets of topic "+s.topic, func(ctx context.Context) error {
		req, topic := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopic()
		topic.Topic, req.IsolationLevel = s.topic, isolation(committed)
		for _, index := range ranges {
			if _, ok := found[index]; !ok {
				p := kmsg.NewListOffsetsRequestTopicPartition()
				if p.Partition, p.Timestamp = index, at; gaps != nil {
					p.UnknownTags.Set(gap.Tag, nil)
				}
				topic.Partitions = append(topic.Partitions, p)
			}
		}
		if len(topic.Partitions) == 0 {
			return nil
		}
		req.Topics = append(req.Topics, topic)
		resp, err := req.RequestWith(ctx, s)
		if err != nil {
			return explain(err, "find the offsets of topic "+s.topic)
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					found[p.Partition] = p.Offset
					noteGaps(gaps, p)
				} else {
					err = explain(kerr.ErrorForCode(p.ErrorCode), fmt.Sprintf("read %s/%d", s.topic, p.Partition))
				}
			}
		}
		return err
	})
}
