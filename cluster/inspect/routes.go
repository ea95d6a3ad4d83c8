package inspect

import (
	"context"
	"net/http"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// Handler returns the handler of the admin port: the API, the health checks, the metrics and the web page.
func (a *Admin) Handler(metrics, page http.Handler) http.Handler {
	mux := adminapi.NewServer(adminapi.Hooks{
		Healthz: http.HandlerFunc(a.serveHealthz), Readyz: http.HandlerFunc(a.serveReadyz), Metrics: metrics, Page: page,
	})
	adminapi.GetStatus.Handle(mux, a.getStatus)
	a.handleTopics(mux)
	a.handleNodes(mux)
	a.handleRepairs(mux)

	adminapi.ListGroups.Handle(mux, a.listGroups)
	adminapi.GetGroup.Handle(mux, a.getGroup)
	adminapi.DeleteGroup.Handle(mux, a.deleteGroup)
	adminapi.ResetOffsets.Handle(mux, a.resetOffsets)
	adminapi.ListLocalGroups.Handle(mux, a.localGroups)
	adminapi.ListLocalOffsets.Handle(mux, a.localOffsets)

	adminapi.GetLocal.Handle(mux, a.local)
	adminapi.CompareStates.Handle(mux, a.compareStates)
	adminapi.HashState.Handle(mux, a.hashState)
	adminapi.RotateGossipKey.Handle(mux, a.rotateGossipKey)
	adminapi.StepGossipKey.Handle(mux, a.stepGossipKey)
	adminapi.RunDrill.Handle(mux, a.runDrill)
	return mux
}

func (a *Admin) handleTopics(mux *http.ServeMux) {
	adminapi.ListTopics.Handle(mux, a.listTopics)
	adminapi.GetTopic.Handle(mux, surveying(a, ofTopic, (*picture).getTopic))
	adminapi.CreateTopic.Handle(mux, a.createTopic)
	adminapi.AlterTopic.Handle(mux, surveying(a, ofTopic, (*picture).alterTopic))
	adminapi.ConfigureTopic.Handle(mux, a.configureTopic)
	adminapi.DeleteTopic.Handle(mux, a.deleteTopic)
	adminapi.ListLeases.Handle(mux, surveying(a, ofTopic, (*picture).listLeases))
	adminapi.GetLease.Handle(mux, surveying(a, ofTopic, (*picture).getLease))
	adminapi.GetTopicLeases.Handle(mux, surveying(a, ofTopic, (*picture).getTopicLeases))
	adminapi.TransferLease.Handle(mux, a.transferLease)
	adminapi.ListSegments.Handle(mux, a.listSegments)
	adminapi.ListLocalSegments.Handle(mux, a.localSegments)
}

func (a *Admin) handleNodes(mux *http.ServeMux) {
	adminapi.ListNodes.Handle(mux, surveying(a, noRanges, (*picture).listNodes))
	adminapi.GetDrain.Handle(mux, surveying(a, noRanges, (*picture).getDrain))
	adminapi.DrainNode.Handle(mux, surveying(a, noRanges, (*picture).drainNode))
	adminapi.RemoveNode.Handle(mux, surveying(a, noRanges, (*picture).removeNode))
	adminapi.ReplaceNode.Handle(mux, surveying(a, allRanges, (*picture).replaceNode))
	adminapi.GetSafeToStop.Handle(mux, surveying(a, allRanges, (*picture).getSafeToStop))
}

func (a *Admin) handleRepairs(mux *http.ServeMux) {
	adminapi.SealRange.Handle(mux, a.sealRange)
	adminapi.RecoverRange.Handle(mux, surveying(a, ofTopic, (*picture).recoverRange))
	adminapi.SubmitRepairs.Handle(mux, surveying(a, ofTopic, (*picture).submitRepairs))
	adminapi.ListRepairs.Handle(mux, a.listRepairs)
	adminapi.GetRepair.Handle(mux, a.getRepair)
	adminapi.CancelRepair.Handle(mux, a.cancelRepair)
	adminapi.GetHeal.Handle(mux, surveying(a, noRanges, (*picture).getHeal))
	adminapi.PauseHeal.Handle(mux, surveying(a, noRanges, (*picture).pauseHeal))
	adminapi.ResumeHeal.Handle(mux, surveying(a, noRanges, (*picture).resumeHeal))
	adminapi.GetBalance.Handle(mux, surveying(a, noRanges, (*picture).getBalance))
	adminapi.PauseBalance.Handle(mux, surveying(a, noRanges, (*picture).pauseBalance))
	adminapi.ResumeBalance.Handle(mux, surveying(a, noRanges, (*picture).resumeBalance))
	adminapi.ScrubRanges.Handle(mux, a.scrub)
	adminapi.ScrubLocal.Handle(mux, a.scrubLocal)
}

// surveying wraps a handler that needs the local state of all nodes. The nodes report the ranges of the topic
// that topicOf returns, or all ranges if that is empty.
func surveying[Req, Resp any](a *Admin, topicOf func(Req) string,
	answer func(*picture, context.Context, Req) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return func(ctx context.Context, req Req) (out Resp, err error) {
		p, err := a.look(ctx, topicOf(req))
		if err != nil {
			return out, err
		}
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		return answer(p, ctx, req)
	}
}

func ofTopic[Req interface{ InTopic() string }](req Req) string { return req.InTopic() }

func allRanges[Req any](Req) string { return "" }

// noRanges returns a name that no topic can have.
func noRanges[Req any](Req) string { return noTopic }
