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

// kafka returns the addresses and the login of the Kafka ports.
func (s *Server) kafka() (records.Cluster, error) {
	c := s.cfg.Kafka
	c.Options = append(slices.Clip(c.Options), kgo.ClientID(ClientID))
	if c.ID = s.clusterName().ID; len(c.Bootstrap) > 0 {
		return c, nil
	}
	nodes, err := query(s, adminapi.ListNodes, adminapi.None{})
	c.Bootstrap = fleet.KafkaAddrs(nodes)
	return c, err
}

// explain gives an error of package records its hint and its code.
func (s *Server) explain(err error) error {
	if _, ours := errors.AsType[*adminapi.Error](err); err == nil || ours {
		return err
	}
	out := problemOf(err)
	if s.cfg.Explain != nil {
		out.Hint = problemOf(s.cfg.Explain(err)).Hint
	}
	switch {
	case errors.Is(err, records.ErrUnreachable):
		out.Hint = cmp.Or(s.outage(), out.Hint)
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
func (s *Server) consume(ctx context.Context, q records.Query, sink records.Sink,
	observer records.Observer) (none records.Progress, _ error) {
	select {
	case s.reads <- struct{}{}:
		defer func() { <-s.reads }()
	default:
		return none, adminapi.Errorf(adminapi.CodeUnavailable, "%d searches, tails and downloads are running", maxReads).
			WithHint("stop one, or close its page")
	}
	cluster, err := s.kafka()
	if err != nil {
		return none, err
	}
	done, err := records.Consume(ctx, cluster, q, sink, observer)
	return done, s.explain(err)
}
