package replica

import "github.com/vtop-log/vtop/transport"

// Serve makes the engine answer other nodes on the peer port.
func (e *Engine) Serve(mux *transport.Mux) {
	transport.Fence.Handle(mux, e.Fence)
	transport.LogEnds.Handle(mux, e.LogEnds)
	transport.Watermarks.Handle(mux, e.Watermarks)
	transport.ReadLog.Handle(mux, e.ReadLog)
	transport.PrepareCompaction.Handle(mux, e.PrepareCompaction)
	transport.SealTail.Handle(mux, e.Source.SealTail)
	transport.ListSealed.Handle(mux, e.Source.ListSealed)
	transport.ReportDamage.Handle(mux, e.Source.ReportDamage)
	mux.HandleSegments(e.Source)
	mux.HandleStream(transport.Replication, e.Receiver.ServeStream)
}
