package adminapi

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop/audit"
)

// This file keeps the handlers of release 0.1 working, such as a fake node in a program's tests.

// Hooks are the pages of the admin port. A nil hook answers 404.
//
// Deprecated: use Page.Handle.
type Hooks struct {
	Healthz, Readyz, Metrics http.Handler
	// Page answers all other paths outside /v1/.
	Page http.Handler
}

// NewHandlerServer returns a server for h, and for each other handler interface of this file that h implements. It has
// an empty Guard and keeps no audit trail. Release 0.1 called this function NewServer.
//
// Deprecated: use NewServer and Route.Handle.
func NewHandlerServer(h Handler, hooks Hooks) *Server {
	s := &Server{trail: audit.New(hclog.NewNullLogger()), mux: http.NewServeMux()}
	s.mux.HandleFunc("/v1/", s.serveUnknown)
	for page, hook := range map[Page]http.Handler{
		HealthPage: hooks.Healthz, ReadyPage: hooks.Readyz, MetricsPage: hooks.Metrics, {"/", Admins}: hooks.Page,
	} {
		if hook != nil {
			page.Handle(s, hook)
		}
	}
	serveHandler(s, h)
	if h, ok := h.(LocalHandler); ok {
		serveLocalHandler(s, h)
	}
	if h, ok := h.(RepairHandler); ok {
		serveRepairHandler(s, h)
	}
	if h, ok := h.(NodeHandler); ok {
		serveNodeHandler(s, h)
	}
	if h, ok := h.(HealHandler); ok {
		serveHealHandler(s, h)
	}
	if h, ok := h.(RecoverHandler); ok {
		serveRecoverHandler(s, h)
	}
	if h, ok := h.(ScrubHandler); ok {
		serveScrubHandler(s, h)
	}
	if h, ok := h.(GroupHandler); ok {
		serveGroupHandler(s, h)
	}
	if h, ok := h.(StateHandler); ok {
		serveStateHandler(s, h)
	}
	if h, ok := h.(DrillHandler); ok {
		serveDrillHandler(s, h)
	}
	return s
}

// Handler answers the calls about status, topics, leases and segments.
//
// Deprecated: use Route.Handle.
type Handler interface {
	Status(ctx context.Context) (*Status, error)
	Nodes(ctx context.Context) ([]Node, error)
	Topics(ctx context.Context) ([]Topic, error)
	Topic(ctx context.Context, name string) (*TopicDetail, error)
	CreateTopic(ctx context.Context, req CreateTopicRequest) (*TopicDetail, error)
	DeleteTopic(ctx context.Context, name string) error
	Leases(ctx context.Context, topic string) ([]Lease, error)
	Lease(ctx context.Context, topic string, n int32) (*LeaseDetail, error)
	TransferLease(ctx context.Context, topic string, n int32, to string) (*LeaseDetail, error)
	Segments(ctx context.Context, topic string, n int32, node string) ([]Segment, error)
}

func serveHandler(s *Server, h Handler) {
	GetStatus.Handle(s, func(ctx context.Context, _ None) (*Status, error) { return h.Status(ctx) })
	ListNodes.Handle(s, func(ctx context.Context, _ None) ([]Node, error) { return h.Nodes(ctx) })
	ListTopics.Handle(s, func(ctx context.Context, _ None) ([]Topic, error) { return h.Topics(ctx) })
	GetTopic.Handle(s, func(ctx context.Context, r TopicRequest) (*TopicDetail, error) {
		return h.Topic(ctx, r.Topic)
	})
	CreateTopic.Handle(s, h.CreateTopic)
	DeleteTopic.Handle(s, func(ctx context.Context, r TopicRequest) (None, error) {
		return None{}, h.DeleteTopic(ctx, r.Topic)
	})
	ListLeases.Handle(s, func(ctx context.Context, r OfTopic) ([]Lease, error) { return h.Leases(ctx, r.Topic) })
	GetLease.Handle(s, func(ctx context.Context, r RangeRequest) (*LeaseDetail, error) {
		return h.Lease(ctx, r.Topic, r.Range)
	})
	TransferLease.Handle(s, func(ctx context.Context, r TransferRequest) (*LeaseDetail, error) {
		return h.TransferLease(ctx, r.Topic, r.Range, r.To)
	})
	ListSegments.Handle(s, func(ctx context.Context, r SegmentsRequest) ([]Segment, error) {
		return h.Segments(ctx, r.Topic, r.Range, r.Node)
	})
}

// LocalHandler answers the calls about one node's own state.
//
// Deprecated: use Route.Handle.
type LocalHandler interface {
	Local(ctx context.Context, topic string) (*Local, error)
	LocalSegments(ctx context.Context, topic string, n int32) ([]Segment, error)
}

func serveLocalHandler(s *Server, h LocalHandler) {
	GetLocal.Handle(s, func(ctx context.Context, r LocalRequest) (*Local, error) {
		return h.Local(ctx, strings.TrimPrefix(r.Topics, AllTopics))
	})
	ListLocalSegments.Handle(s, func(ctx context.Context, r RangeRequest) ([]Segment, error) {
		return h.LocalSegments(ctx, r.Topic, r.Range)
	})
}

// RepairHandler answers the calls about repairs and seals.
//
// Deprecated: use Route.Handle.
type RepairHandler interface {
	SubmitRepairs(ctx context.Context, req RepairRequest) ([]Repair, error)
	Repairs(ctx context.Context, all bool) ([]Repair, error)
	Repair(ctx context.Context, id uint64) (*Repair, error)
	CancelRepair(ctx context.Context, id uint64) (*Repair, error)
	Seal(ctx context.Context, topic string, n int32, req SealRequest) (*SealResult, error)
	Pins(ctx context.Context) ([]Pin, error)
}

func serveRepairHandler(s *Server, h RepairHandler) {
	SubmitRepairs.Handle(s, h.SubmitRepairs)
	ListRepairs.Handle(s, func(ctx context.Context, r RepairsRequest) ([]Repair, error) {
		return h.Repairs(ctx, r.All)
	})
	GetRepair.Handle(s, func(ctx context.Context, r RepairID) (*Repair, error) { return h.Repair(ctx, r.ID) })
	CancelRepair.Handle(s, func(ctx context.Context, r RepairID) (*Repair, error) {
		return h.CancelRepair(ctx, r.ID)
	})
	SealRange.Handle(s, func(ctx context.Context, r SealRequest) (*SealResult, error) {
		return h.Seal(ctx, r.Topic, r.Range, r)
	})
	ListPins.Handle(s, func(ctx context.Context, _ None) ([]Pin, error) { return h.Pins(ctx) })
}

// NodeHandler answers the calls about draining, removing and replacing nodes.
//
// Deprecated: use Route.Handle.
type NodeHandler interface {
	DrainNode(ctx context.Context, node string, req DrainRequest) (*DrainResult, error)
	DrainStatus(ctx context.Context, node string) (*DrainResult, error)
	RemoveNode(ctx context.Context, node string) (*RemoveResult, error)
	ReplaceNode(ctx context.Context, node string, req ReplaceRequest) (*ReplaceResult, error)
	SafeToStop(ctx context.Context, node string) (*SafeToStop, error)
}

func serveNodeHandler(s *Server, h NodeHandler) {
	DrainNode.Handle(s, func(ctx context.Context, r DrainRequest) (*DrainResult, error) {
		return h.DrainNode(ctx, r.Node, r)
	})
	GetDrain.Handle(s, func(ctx context.Context, r NodeRequest) (*DrainResult, error) {
		return h.DrainStatus(ctx, r.Node)
	})
	RemoveNode.Handle(s, func(ctx context.Context, r NodeRequest) (*RemoveResult, error) {
		return h.RemoveNode(ctx, r.Node)
	})
	ReplaceNode.Handle(s, func(ctx context.Context, r ReplaceRequest) (*ReplaceResult, error) {
		return h.ReplaceNode(ctx, r.Node, r)
	})
	GetSafeToStop.Handle(s, func(ctx context.Context, r NodeRequest) (*SafeToStop, error) {
		return h.SafeToStop(ctx, r.Node)
	})
}

// HealHandler answers the calls about healing.
//
// Deprecated: use Route.Handle.
type HealHandler interface {
	HealStatus(ctx context.Context) (*HealStatus, error)
	PauseHeal(ctx context.Context, why string) (*HealStatus, error)
	ResumeHeal(ctx context.Context) (*HealStatus, error)
}

func serveHealHandler(s *Server, h HealHandler) {
	GetHeal.Handle(s, func(ctx context.Context, _ None) (*HealStatus, error) { return h.HealStatus(ctx) })
	PauseHeal.Handle(s, func(ctx context.Context, r PauseRequest) (*HealStatus, error) {
		return h.PauseHeal(ctx, r.Why)
	})
	ResumeHeal.Handle(s, func(ctx context.Context, _ None) (*HealStatus, error) { return h.ResumeHeal(ctx) })
}

// RecoverHandler answers the calls about the recovery of a range.
//
// Deprecated: use Route.Handle.
type RecoverHandler interface {
	RecoverRange(ctx context.Context, topic string, n int32, req RecoverRequest) (*RecoverPlan, error)
}

func serveRecoverHandler(s *Server, h RecoverHandler) {
	RecoverRange.Handle(s, func(ctx context.Context, r RecoverRequest) (*RecoverPlan, error) {
		return h.RecoverRange(ctx, r.Topic, r.Range, r)
	})
}

// ScrubHandler answers the calls about scrubs.
//
// Deprecated: use Route.Handle.
type ScrubHandler interface {
	Scrub(ctx context.Context, req ScrubRequest, found func(ScrubVerdict) error) error
	LocalScrub(ctx context.Context, req ScrubRequest, found func(ScrubVerdict) error) error
}

func serveScrubHandler(s *Server, h ScrubHandler) {
	ScrubRanges.Handle(s, h.Scrub)
	ScrubLocal.Handle(s, h.LocalScrub)
}

// GroupHandler answers the calls about consumer groups.
//
// Deprecated: use Route.Handle.
type GroupHandler interface {
	Groups(ctx context.Context) ([]Group, error)
	Group(ctx context.Context, id string) (*GroupDetail, error)
	DeleteGroup(ctx context.Context, id, at string) error
	ResetOffsets(ctx context.Context, req ResetRequest, at string) ([]OffsetReset, error)
	LocalGroups(ctx context.Context) ([]LocalGroup, error)
	LocalOffsets(ctx context.Context, topicID string, at int64) ([]LocalOffset, error)
}

func serveGroupHandler(s *Server, h GroupHandler) {
	ListGroups.Handle(s, func(ctx context.Context, _ None) ([]Group, error) { return h.Groups(ctx) })
	GetGroup.Handle(s, func(ctx context.Context, r GroupRequest) (*GroupDetail, error) {
		return h.Group(ctx, r.ID)
	})
	DeleteGroup.Handle(s, func(ctx context.Context, r GroupRequest) (None, error) {
		return None{}, h.DeleteGroup(ctx, r.ID, r.At)
	})
	ResetOffsets.Handle(s, func(ctx context.Context, r ResetRequest) ([]OffsetReset, error) {
		return h.ResetOffsets(ctx, r, r.At)
	})
	ListLocalGroups.Handle(s, func(ctx context.Context, _ None) ([]LocalGroup, error) {
		return h.LocalGroups(ctx)
	})
	ListLocalOffsets.Handle(s, func(ctx context.Context, r LocalOffsetsRequest) ([]LocalOffset, error) {
		return h.LocalOffsets(ctx, r.TopicID, r.At)
	})
}

// StateHandler answers the calls about state hashes.
//
// Deprecated: use Route.Handle.
type StateHandler interface {
	StateHashes(ctx context.Context) (*StateHashes, error)
	LocalStateHash(ctx context.Context, index uint64, wait time.Duration) (*StateHash, error)
}

func serveStateHandler(s *Server, h StateHandler) {
	CompareStates.Handle(s, func(ctx context.Context, _ None) (*StateHashes, error) {
		return h.StateHashes(ctx)
	})
	HashState.Handle(s, func(ctx context.Context, r StateHashRequest) (*StateHash, error) {
		return h.LocalStateHash(ctx, r.Index, time.Duration(r.WaitMS)*time.Millisecond)
	})
}

// DrillHandler answers the calls about drills.
//
// Deprecated: use Route.Handle.
type DrillHandler interface {
	Drill(ctx context.Context, req DrillRequest) (*DrillResult, error)
}

func serveDrillHandler(s *Server, h DrillHandler) {
	RunDrill.Handle(s, h.Drill)
}
