package console

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/jq"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// kafkaClient reads and writes records. It is safe for concurrent use.
type kafkaClient struct {
	source *source
	// login, hint and newDecoder are Kafka, Explain and NewDecoder of the Config.
	login      records.Cluster
	hint       func(error) error
	newDecoder func() recordview.Decoder
	// reads has an item for each read of records that is in progress.
	reads chan struct{}
}

// kafka returns the addresses and the login of the Kafka ports.
func (k *kafkaClient) kafka() (records.Cluster, error) {
	c := k.login
	c.Options = append(slices.Clip(c.Options), kgo.ClientID(ClientID))
	if c.ID = k.source.identity.clusterName().ID; len(c.Bootstrap) > 0 {
		return c, nil
	}
	nodes, err := query(k.source, adminapi.ListNodes, adminapi.None{})
	c.Bootstrap = fleet.KafkaAddrs(nodes)
	return c, err
}

// explain gives an error of package records its hint and its code.
func (k *kafkaClient) explain(err error) error {
	if _, ours := errors.AsType[*adminapi.Error](err); err == nil || ours {
		return err
	}
	out := problemOf(err)
	if k.hint != nil {
		out.Hint = problemOf(k.hint(err)).Hint
	}
	switch {
	case errors.Is(err, records.ErrUnreachable):
		out.Hint = cmp.Or(k.source.outage(), out.Hint)
	case errors.Is(err, recordview.ErrNoRegistry):
		out.Code, out.Message = adminapi.CodeInvalid, inConsole.Replace(out.Message)
	case errors.Is(err, recordview.ErrRegistry):
		out.Hint = "check the registry; a search only by the key's bytes, a header or a position does not need it"
	case errors.Is(err, jq.ErrLimit):
		out.Code, out.Hint = adminapi.CodeInvalid, "simplify the filter"
	case errors.Is(err, records.ErrNotFound):
		out.Code = adminapi.CodeNotFound
	case errors.Is(err, records.ErrInput):
		out.Code = adminapi.CodeInvalid
	case errors.Is(err, records.ErrDenied), errors.Is(err, records.ErrLogin), errors.Is(err, records.ErrOtherCluster):
		out.Code = adminapi.CodeNotAllowed
	}
	return out
}

// consume is the only way to read records.
func (k *kafkaClient) consume(ctx context.Context, q records.Query, sink records.Sink,
	observer records.Observer) (none records.Progress, _ error) {
	select {
	case k.reads <- struct{}{}:
		defer func() { <-k.reads }()
	default:
		return none, adminapi.Errorf(adminapi.CodeUnavailable, "%d searches, tails and downloads are running", maxReads).
			WithHint("stop one, or close its page")
	}
	cluster, err := k.kafka()
	if err != nil {
		return none, err
	}
	done, err := records.Consume(ctx, cluster, q, sink, observer)
	return done, k.explain(err)
}
