package inspect

import (
	"cmp"
	"context"
	"net/http"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/planner"
	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Handler returns the handler of the admin port: the API, the health checks, the metrics and the profiles. hosts
// is adminapi.Guard.Hosts.
func (a *Admin) Handler(hosts []string, metrics, profiles http.Handler) *adminapi.Server {
	mux := adminapi.NewServer(adminapi.Guard{Hosts: hosts, AdmitNode: a.admitNode}, a.trail)
	adminapi.HealthPage.Handle(mux, http.HandlerFunc(a.serveHealthz))
	adminapi.ReadyPage.Handle(mux, http.HandlerFunc(a.serveReadyz))
	adminapi.MetricsPage.Handle(mux, metrics)
	adminapi.ProfilesPage.Handle(mux, profiles)
	adminapi.GetStatus.Handle(mux, a.getStatus)
	a.handleTopics(mux)
	a.handleNodes(mux)
	a.handleRepairs(mux)
	a.handleAccess(mux)
	a.handleClients(mux)
	a.handleBackups(mux)
	a.handleRestores(mux)
	a.handleImports(mux)
	a.handleSetAside(mux)

	adminapi.ListGroups.Handle(mux, whenReady(a, a.listGroups))
	adminapi.ListTopicGroups.Handle(mux, whenReady(a, a.listTopicGroups))
	adminapi.GetGroup.Handle(mux, whenReady(a, a.getGroup))
	adminapi.DeleteGroup.Handle(mux, whenReady(a, a.deleteGroup))
	adminapi.DeleteGroups.Handle(mux, whenReady(a, a.deleteGroups))
	adminapi.ResetOffsets.Handle(mux, whenReady(a, a.resetOffsets))
	adminapi.DeleteOffsets.Handle(mux, whenReady(a, a.deleteOffsets))
	adminapi.ConfigureGroup.Handle(mux, whenReady(a, configureGroup))
	adminapi.ListLocalGroups.Handle(mux, whenReady(a, localGroups))
	adminapi.ListLocalOffsets.Handle(mux, whenReady(a, a.localOffsets))

	adminapi.ListTransactions.Handle(mux, whenReady(a, a.listTransactions))
	adminapi.GetTransaction.Handle(mux, whenReady(a, a.getTransaction))
	adminapi.AbortTransaction.Handle(mux, whenReady(a, a.abortTransaction))

	adminapi.GetLocal.Handle(mux, a.local)
	adminapi.CompareStates.Handle(mux, whenReady(a, a.compareStates))
	adminapi.HashState.Handle(mux, a.hashState)
	adminapi.InitCluster.Handle(mux, a.initCluster)
	adminapi.GetUpgrade.Handle(mux, whenReady(a, getUpgrade))
	adminapi.FinalizeUpgrade.Handle(mux, whenReady(a, finalizeUpgrade))
	adminapi.RotateGossipKey.Handle(mux, whenReady(a, a.rotateGossipKey))
	adminapi.StepGossipKey.Handle(mux, a.stepGossipKey)
	adminapi.RunDrill.Handle(mux, whenReady(a, a.runDrill))
	return mux
}

func (a *Admin) handleTopics(mux *adminapi.Server) {
	adminapi.ListTopics.Handle(mux, whenReady(a, listTopics))
	adminapi.GetTopic.Handle(mux, whenReady(a, a.getTopicWithUsage))
	adminapi.CreateTopic.Handle(mux, spreading(a, whenReady(a, a.createTopic)))
	adminapi.AlterTopic.Handle(mux, spreading(a, planning(a, ofTopic, (*planner.Planner).AlterTopic)))
	adminapi.ConfigureTopic.Handle(mux, spreading(a, whenReady(a, configureTopic)))
	adminapi.ListDefaults.Handle(mux, whenReady(a, listDefaults))
	adminapi.AlterDefaults.Handle(mux, whenReady(a, alterDefaults))
	adminapi.DeleteTopic.Handle(mux, spreading(a, whenReady(a, deleteTopic)))
	adminapi.AddRanges.Handle(mux, spreading(a, whenReady(a, addRanges)))
	adminapi.TrimTopic.Handle(mux, whenReady(a, a.trimTopic))
	adminapi.TrimLocal.Handle(mux, whenReady(a, trimLocal))
	adminapi.CountLocalUnread.Handle(mux, whenReady(a, a.countUnread))
	adminapi.ListLeases.Handle(mux, diagnosing(a, ofTopic, diagnosis.Diagnosis.ListLeases))
	adminapi.ListOutages.Handle(mux, whenReady(a, a.listOutages))
	adminapi.GetLeases.Handle(mux, whenReady(a, a.getLeases))
	adminapi.GetLease.Handle(mux, diagnosing(a, ofTopic, diagnosis.Diagnosis.GetLease))
	adminapi.GetTopicLeases.Handle(mux, diagnosing(a, ofTopic, diagnosis.Diagnosis.GetTopicLeases))
	adminapi.TransferLease.Handle(mux, whenReady(a, a.transferLease))
	adminapi.ListSegments.Handle(mux, whenReady(a, a.listSegments))
	adminapi.ListLocalSegments.Handle(mux, whenReady(a, localSegments))
}

func (a *Admin) handleClients(mux *adminapi.Server) {
	adminapi.ListTopicUsage.Handle(mux, whenReady(a, a.listUsage))
	adminapi.GetLocalUsage.Handle(mux, whenReady(a, a.localUsage))
	nodeapi.GetLocalLoad.Handle(mux, a.localLoad)
	adminapi.ListClients.Handle(mux, whenReady(a, a.listClients))
	adminapi.ListLocalClients.Handle(mux, whenReady(a, a.localClients))
	adminapi.ListQuotas.Handle(mux, whenReady(a, listQuotas))
	adminapi.AlterQuota.Handle(mux, whenReady(a, alterQuota))
}

func (a *Admin) handleNodes(mux *adminapi.Server) {
	adminapi.ListNodes.Handle(mux, diagnosing(a, noRanges, diagnosis.Diagnosis.ListNodes))
	adminapi.GetDrain.Handle(mux, diagnosing(a, noRanges, diagnosis.Diagnosis.GetDrain))
	adminapi.DrainNode.Handle(mux, planning(a, noRanges, (*planner.Planner).DrainNode))
	adminapi.RemoveNode.Handle(mux, planning(a, noRanges, (*planner.Planner).RemoveNode))
	adminapi.ReplaceNode.Handle(mux, planning(a, allRanges, (*planner.Planner).ReplaceNode))
	adminapi.GetSafeToStop.Handle(mux, whenReady(a, a.getSafeToStop))
}

func (a *Admin) handleRepairs(mux *adminapi.Server) {
	adminapi.SealRange.Handle(mux, whenReady(a,
		func(ctx context.Context, n *cluster.Node, req adminapi.SealRequest) (*adminapi.SealResult, error) {
			return seal(ctx, n, req)
		}))
	adminapi.RecoverRange.Handle(mux, namingBackup(a, planning(a, ofTopic, a.recoverRange)))
	nodeapi.GetLocalPrefix.Handle(mux, whenReady(a, localPrefix))
	adminapi.SubmitRepairs.Handle(mux, whenReady(a, a.submitRepairs))
	adminapi.ListRepairs.Handle(mux, whenReady(a, listRepairs))
	adminapi.GetRepair.Handle(mux, whenReady(a, getRepair))
	adminapi.CancelRepair.Handle(mux, whenReady(a, cancelRepair))
	adminapi.GetHeal.Handle(mux, diagnosing(a, noRanges, diagnosis.Diagnosis.GetHeal))
	adminapi.PauseHeal.Handle(mux, planning(a, noRanges, (*planner.Planner).PauseHeal))
	adminapi.ResumeHeal.Handle(mux, planning(a, noRanges, (*planner.Planner).ResumeHeal))
	adminapi.GetBalance.Handle(mux, diagnosing(a, noRanges, diagnosis.Diagnosis.GetBalance))
	adminapi.PauseBalance.Handle(mux, planning(a, noRanges, (*planner.Planner).PauseBalance))
	adminapi.ResumeBalance.Handle(mux, planning(a, noRanges, (*planner.Planner).ResumeBalance))
	adminapi.ScrubRanges.Handle(mux, a.scrub)
	adminapi.ScrubLocal.Handle(mux, a.scrubLocal)
}

func (a *Admin) handleAccess(mux *adminapi.Server) {
	adminapi.ListUsers.Handle(mux, withAccess(a, listUsers))
	adminapi.CreateUser.Handle(mux, withAccess(a, a.createUser))
	adminapi.SetPassword.Handle(mux, withAccess(a, setPassword))
	adminapi.DeleteUser.Handle(mux, withAccess(a, deleteUser))
	adminapi.ListACLs.Handle(mux, withAccess(a, listACLs))
	adminapi.AddACLs.Handle(mux, withAccess(a, addACLs))
	adminapi.RemoveACLs.Handle(mux, withAccess(a, removeACLs))
	adminapi.GetACLStatus.Handle(mux, withAccess(a, getACLStatus))
	adminapi.SetACLMode.Handle(mux, withAccess(a, setACLMode))
	adminapi.ListRefusals.Handle(mux, whenReady(a, a.listRefusals))
	adminapi.ListLocalRefusals.Handle(mux, a.localRefusals)
}

// withAccess wraps a handler that reads or changes users and ACLs.
func withAccess[Req, Resp any](a *Admin,
	answer func(context.Context, *cluster.Node, Req) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return whenReady(a, func(ctx context.Context, n *cluster.Node, req Req) (Resp, error) {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		return answer(ctx, n, req)
	})
}

// whenReady wraps a handler that needs a node that has caught up with the metadata.
func whenReady[Req, Resp any](a *Admin,
	answer func(context.Context, *cluster.Node, Req) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return func(ctx context.Context, req Req) (out Resp, err error) {
		n, err := a.ready()
		if err != nil {
			return out, err
		}
		var outdated error
		if lacksTopic(n, req) {
			outdated = refresh(ctx, n)
		}
		out, err = answer(ctx, n, req)
		return out, noteOutdated(err, outdated)
	}
}

// diagnosing wraps a handler that reads the local state of all nodes. topicOf returns LocalRequest.Topics.
func diagnosing[Req, Resp any](a *Admin, topicOf func(Req) string,
	answer func(diagnosis.Diagnosis, context.Context, Req) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return whenReady(a, func(ctx context.Context, n *cluster.Node, req Req) (Resp, error) {
		return answer(a.diagnose(ctx, n, adminapi.LocalRequest{Topics: topicOf(req)}), ctx, req)
	})
}

// planning is diagnosing for a handler that changes the cluster.
func planning[Req, Resp any](a *Admin, topicOf func(Req) string,
	answer func(*planner.Planner, context.Context, Req) (Resp, error)) func(context.Context, Req) (Resp, error) {
	return whenReady(a, func(ctx context.Context, n *cluster.Node, req Req) (Resp, error) {
		p := a.plan(ctx, n, adminapi.LocalRequest{Topics: topicOf(req)})
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		return answer(p, ctx, req)
	})
}

func ofTopic[Req interface{ InTopic() string }](req Req) string {
	return cmp.Or(req.InTopic(), adminapi.AllTopics)
}

func allRanges[Req any](Req) string { return adminapi.AllTopics }

func noRanges[Req any](Req) string { return "" }
