package replica

import (
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/cluster/internal/importer"
	"github.com/vtop-log/vtop/internal/service/imports"
	"github.com/vtop-log/vtop/storage/producers"
)

// ImportLogs returns importer.Config.Open.
func (e *Engine) ImportLogs() func(name string, r vtop.Range, epoch vtop.Epoch) (importer.Log, error) {
	return func(name string, r vtop.Range, epoch vtop.Epoch) (importer.Log, error) {
		ld, err := e.serving(r, epoch)
		return &importedLog{e, ld, func() error { return imports.CheckCopying(e.machine.State(), name, r) }}, err
	}
}

// importedLog implements importer.Log for one leadership.
type importedLog struct {
	engine  *Engine
	ld      *leadership
	allowed func() error
}

func (l *importedLog) Start() vtop.Offset     { return l.ld.visibleStart() }
func (l *importedLog) Committed() vtop.Offset { return l.ld.highWatermark() }
func (l *importedLog) End() vtop.Offset       { return l.ld.log.End() }

func (l *importedLog) Append(b batch.Batch) (err error) {
	l.engine.append(l.ld.r, l.ld.epoch, acksCopy, b, func(result vtop.AppendResult) { err = result.Err },
		func(ld *leadership) (vtop.Offset, *producers.Duplicate, error) {
			return b.BaseOffset(), nil, ld.log.AppendCopy(ld.epoch, b, l.allowed)
		})
	return err
}

func (l *importedLog) Read(from vtop.Offset, bytes int) ([]byte, error) {
	got, err := l.engine.Fetch(l.ld.r, vtop.FetchSpec{Offset: from, MaxBytes: bytes, AtLeastOne: true,
		ClientEpoch: l.ld.epoch, LastFetchedEpoch: -1, Wait: true}, nil)
	return got.Dst, err
}

func (l *importedLog) DeleteBefore(ctx context.Context, offset vtop.Offset) error {
	if err := l.allowed(); err != nil {
		return err
	}
	_, err := l.engine.DeleteRecords(ctx, l.ld.r, offset)
	return err
}
