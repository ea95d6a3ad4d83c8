package adminapi

import (
	"cmp"
	"context"
	"time"

	"github.com/vtop-log/vtop/transport/tlsid"
)

// This file keeps the clients of release 0.1 working. compat_server.go does the same for its servers.

// OutcomeWhole is the former name of OutcomeHealthy. Its value is "healthy".
//
// Deprecated: use OutcomeHealthy.
const OutcomeWhole = OutcomeHealthy

// HealPause says why healing is paused.
//
// Deprecated: use PauseRequest.
type HealPause = PauseRequest

// Transfer is the JSON body of TransferLease.
//
// Deprecated: use TransferRequest.
type Transfer struct {
	To string `json:"to"`
}

// Pin describes segments that a node holds open for a repair. Nodes report none: see ListPins.
type Pin struct {
	Node    string `json:"node"`
	Range   string `json:"range"`
	ID      uint64 `json:"id"`
	Job     uint64 `json:"job,omitempty"`
	Files   int    `json:"files"`
	Bytes   int64  `json:"bytes"`
	IdleMS  int64  `json:"idle_ms"`
	LimitMS int64  `json:"limit_ms"`
}

// CheckExposure refuses to open the admin port to the network without TLS, unless allowPlaintext is set.
//
// Deprecated: use tlsid.CheckPlaintext.
func CheckExposure(addr string, id *tlsid.Identity, allowPlaintext bool) error {
	return tlsid.CheckPlaintext("admin", addr, id, allowPlaintext)
}

// neverNil returns an empty result instead of nil, because callers of these methods may read it after an error.
func neverNil[T any](out *T, err error) (*T, error) { return cmp.Or(out, new(T)), err }

// Status calls the route GetStatus.
//
// Deprecated: use GetStatus.Call.
func (c *Client) Status(ctx context.Context) (*Status, error) {
	return neverNil(GetStatus.Call(ctx, c, None{}))
}

// Nodes calls the route ListNodes.
//
// Deprecated: use ListNodes.Call.
func (c *Client) Nodes(ctx context.Context) ([]Node, error) {
	return ListNodes.Call(ctx, c, None{})
}

// Topics calls the route ListTopics.
//
// Deprecated: use ListTopics.Call.
func (c *Client) Topics(ctx context.Context) ([]Topic, error) {
	return ListTopics.Call(ctx, c, None{})
}

// Topic calls the route GetTopic.
//
// Deprecated: use GetTopic.Call.
func (c *Client) Topic(ctx context.Context, name string) (*TopicDetail, error) {
	return neverNil(GetTopic.Call(ctx, c, TopicRequest{name}))
}

// CreateTopic calls the route of the same name.
//
// Deprecated: use CreateTopic.Call.
func (c *Client) CreateTopic(ctx context.Context, req CreateTopicRequest) (*TopicDetail, error) {
	return neverNil(CreateTopic.Call(ctx, c, req))
}

// DeleteTopic calls the route of the same name.
//
// Deprecated: use DeleteTopic.Call.
func (c *Client) DeleteTopic(ctx context.Context, name string) error {
	_, err := DeleteTopic.Call(ctx, c, TopicRequest{name})
	return err
}

// Leases calls the route ListLeases.
//
// Deprecated: use ListLeases.Call.
func (c *Client) Leases(ctx context.Context, topic string) ([]Lease, error) {
	return ListLeases.Call(ctx, c, OfTopic{topic})
}

// Lease calls the route GetLease.
//
// Deprecated: use GetLease.Call.
func (c *Client) Lease(ctx context.Context, topic string, n int32) (*LeaseDetail, error) {
	return neverNil(GetLease.Call(ctx, c, RangeRequest{topic, n}))
}

// TransferLease calls the route of the same name.
//
// Deprecated: use TransferLease.Call.
func (c *Client) TransferLease(ctx context.Context, topic string, n int32, to string) (*LeaseDetail, error) {
	return neverNil(TransferLease.Call(ctx, c, TransferRequest{RangeRequest{topic, n}, to}))
}

// Segments calls the route ListSegments.
//
// Deprecated: use ListSegments.Call.
func (c *Client) Segments(ctx context.Context, topic string, n int32, node string) ([]Segment, error) {
	return ListSegments.Call(ctx, c, SegmentsRequest{RangeRequest{topic, n}, node})
}

// Local calls the route GetLocal. An empty topic selects all topics.
//
// Deprecated: use GetLocal.Call.
func (c *Client) Local(ctx context.Context, topic string) (*Local, error) {
	return neverNil(GetLocal.Call(ctx, c, LocalRequest{Topics: cmp.Or(topic, AllTopics)}))
}

// LocalSegments calls the route ListLocalSegments.
//
// Deprecated: use ListLocalSegments.Call.
func (c *Client) LocalSegments(ctx context.Context, topic string, n int32) ([]Segment, error) {
	return ListLocalSegments.Call(ctx, c, RangeRequest{topic, n})
}

// SubmitRepairs calls the route of the same name.
//
// Deprecated: use SubmitRepairs.Call.
func (c *Client) SubmitRepairs(ctx context.Context, req RepairRequest) ([]Repair, error) {
	return SubmitRepairs.Call(ctx, c, req)
}

// Repairs calls the route ListRepairs.
//
// Deprecated: use ListRepairs.Call.
func (c *Client) Repairs(ctx context.Context, all bool) ([]Repair, error) {
	return ListRepairs.Call(ctx, c, RepairsRequest{all})
}

// Repair calls the route GetRepair.
//
// Deprecated: use GetRepair.Call.
func (c *Client) Repair(ctx context.Context, id uint64) (*Repair, error) {
	return neverNil(GetRepair.Call(ctx, c, RepairID{id}))
}

// CancelRepair calls the route of the same name.
//
// Deprecated: use CancelRepair.Call.
func (c *Client) CancelRepair(ctx context.Context, id uint64) (*Repair, error) {
	return neverNil(CancelRepair.Call(ctx, c, RepairID{id}))
}

// Seal calls the route SealRange.
//
// Deprecated: use SealRange.Call.
func (c *Client) Seal(ctx context.Context, topic string, n int32, req SealRequest) (*SealResult, error) {
	req.RangeRequest = RangeRequest{topic, n}
	return neverNil(SealRange.Call(ctx, c, req))
}

// Pins calls the route ListPins.
//
// Deprecated: use ListPins.Call.
func (c *Client) Pins(ctx context.Context) ([]Pin, error) {
	return ListPins.Call(ctx, c, None{})
}

// DrainNode calls the route of the same name.
//
// Deprecated: use DrainNode.Call.
func (c *Client) DrainNode(ctx context.Context, node string, req DrainRequest) (*DrainResult, error) {
	req.Node = node
	return neverNil(DrainNode.Call(ctx, c, req))
}

// DrainStatus calls the route GetDrain.
//
// Deprecated: use GetDrain.Call.
func (c *Client) DrainStatus(ctx context.Context, node string) (*DrainResult, error) {
	return neverNil(GetDrain.Call(ctx, c, NodeRequest{node}))
}

// RemoveNode calls the route of the same name.
//
// Deprecated: use RemoveNode.Call.
func (c *Client) RemoveNode(ctx context.Context, node string) (*RemoveResult, error) {
	return neverNil(RemoveNode.Call(ctx, c, NodeRequest{node}))
}

// ReplaceNode calls the route of the same name.
//
// Deprecated: use ReplaceNode.Call.
func (c *Client) ReplaceNode(ctx context.Context, node string, req ReplaceRequest) (*ReplaceResult, error) {
	req.Node = node
	return neverNil(ReplaceNode.Call(ctx, c, req))
}

// SafeToStop calls the route GetSafeToStop.
//
// Deprecated: use GetSafeToStop.Call.
func (c *Client) SafeToStop(ctx context.Context, node string) (*SafeToStop, error) {
	return neverNil(GetSafeToStop.Call(ctx, c, NodeRequest{node}))
}

// HealStatus calls the route GetHeal.
//
// Deprecated: use GetHeal.Call.
func (c *Client) HealStatus(ctx context.Context) (*HealStatus, error) {
	return neverNil(GetHeal.Call(ctx, c, None{}))
}

// PauseHeal calls the route of the same name.
//
// Deprecated: use PauseHeal.Call.
func (c *Client) PauseHeal(ctx context.Context, why string) (*HealStatus, error) {
	return neverNil(PauseHeal.Call(ctx, c, PauseRequest{why}))
}

// ResumeHeal calls the route of the same name.
//
// Deprecated: use ResumeHeal.Call.
func (c *Client) ResumeHeal(ctx context.Context) (*HealStatus, error) {
	return neverNil(ResumeHeal.Call(ctx, c, None{}))
}

// RecoverRange calls the route of the same name.
//
// Deprecated: use RecoverRange.Call.
func (c *Client) RecoverRange(ctx context.Context, topic string, n int32, req RecoverRequest) (*RecoverPlan, error) {
	req.RangeRequest = RangeRequest{topic, n}
	return neverNil(RecoverRange.Call(ctx, c, req))
}

// Scrub calls the route ScrubRanges.
//
// Deprecated: use ScrubRanges.Call.
func (c *Client) Scrub(ctx context.Context, req ScrubRequest, found func(ScrubVerdict) error) (*ScrubSummary, error) {
	return ScrubRanges.Call(ctx, c, req, found)
}

// LocalScrub calls the route ScrubLocal.
//
// Deprecated: use ScrubLocal.Call.
func (c *Client) LocalScrub(ctx context.Context, req ScrubRequest,
	found func(ScrubVerdict) error) (*ScrubSummary, error) {
	return ScrubLocal.Call(ctx, c, req, found)
}

// Groups calls the route ListGroups.
//
// Deprecated: use ListGroups.Call.
func (c *Client) Groups(ctx context.Context) ([]Group, error) {
	return ListGroups.Call(ctx, c, None{})
}

// Group calls the route GetGroup.
//
// Deprecated: use GetGroup.Call.
func (c *Client) Group(ctx context.Context, id string) (*GroupDetail, error) {
	return neverNil(GetGroup.Call(ctx, c, GroupRequest{ID: id}))
}

// DeleteGroup calls the route of the same name.
//
// Deprecated: use DeleteGroup.Call.
func (c *Client) DeleteGroup(ctx context.Context, id, at string) error {
	_, err := DeleteGroup.Call(ctx, c, GroupRequest{id, at})
	return err
}

// ResetOffsets calls the route of the same name.
//
// Deprecated: use ResetOffsets.Call.
func (c *Client) ResetOffsets(ctx context.Context, req ResetRequest, at string) ([]OffsetReset, error) {
	req.At = at
	return ResetOffsets.Call(ctx, c, req)
}

// LocalGroups calls the route ListLocalGroups.
//
// Deprecated: use ListLocalGroups.Call.
func (c *Client) LocalGroups(ctx context.Context) ([]LocalGroup, error) {
	return ListLocalGroups.Call(ctx, c, None{})
}

// LocalOffsets calls the route ListLocalOffsets.
//
// Deprecated: use ListLocalOffsets.Call.
func (c *Client) LocalOffsets(ctx context.Context, topicID string, at int64) ([]LocalOffset, error) {
	return ListLocalOffsets.Call(ctx, c, LocalOffsetsRequest{topicID, at})
}

// StateHashes calls the route CompareStates.
//
// Deprecated: use CompareStates.Call.
func (c *Client) StateHashes(ctx context.Context) (*StateHashes, error) {
	return neverNil(CompareStates.Call(ctx, c, None{}))
}

// LocalStateHash calls the route HashState.
//
// Deprecated: use HashState.Call.
func (c *Client) LocalStateHash(ctx context.Context, index uint64, wait time.Duration) (*StateHash, error) {
	return neverNil(HashState.Call(ctx, c, StateHashRequest{index, wait.Milliseconds()}))
}

// Drill calls the route RunDrill.
//
// Deprecated: use RunDrill.Call.
func (c *Client) Drill(ctx context.Context, req DrillRequest) (*DrillResult, error) {
	return neverNil(RunDrill.Call(ctx, c, req))
}
