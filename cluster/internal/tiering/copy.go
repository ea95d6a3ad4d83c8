package tiering

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/vtop-log/vtop/cluster/internal/backup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
)

var errNoPoint = errors.New("the cluster has no backup yet")

// copy puts the objects that a restored range has borrowed at their own keys, oldest first. It continues past a lost
// one, so that the cluster gets all others.
func (s *Service) copy(ctx context.Context, o offer) (failure error) {
	st := s.Machine.State()
	rg, ok := st.Range(o.Range)
	if !ok || rg.Lease.Holder != s.Self || rg.Tier.Borrowed == 0 {
		return nil
	}
	err := cmp.Or(s.findLastPoint(ctx, st), backup.CheckSeen(st, rg))
	if (errors.Is(err, errNoPoint) || errors.Is(err, backup.ErrNotAsked)) && st.Backups().Failure == "" {
		return nil // the next point ends that
	} else if err != nil {
		return err
	}
	cmd, bytes := &fsm.OwnSegments{Range: o.Range}, int64(0)
	for seg := range st.TieredFrom(o.Range, 0) {
		if len(seg.Lenders) == 0 {
			continue
		}
		err := s.copyObject(ctx, seg)
		if failure = cmp.Or(failure, err); err == nil {
			cmd.Ends, bytes = append(cmd.Ends, seg.End), bytes+seg.Bytes
		}
		if err != nil && !archive.Lost(err) || bytes >= turnBytes || len(cmd.Ends) == turnSegments {
			break
		}
	}
	if len(cmd.Ends) > 0 && s.Commit(ctx, cmd) == nil { // or the next turn finds the copies
		s.log.Info("copied restored segments to the cluster's folder", "range", st.RangeName(o.Range), "bytes", bytes)
	}
	return failure
}

// findLastPoint keeps a node with another store, such as a mount point without its volume, from taking the only copy.
func (s *Service) findLastPoint(ctx context.Context, st *fsm.State) error {
	b := st.Backups()
	if !b.Keeps(b.Last.ID) {
		return errNoPoint
	}
	body, err := s.Store.Get(ctx, archive.KeyOf(s.Cluster(), b.Last).String(), 0, 1)
	if err != nil {
		return err
	}
	return body.Close()
}

// copyObject does not trust the lender or the store: only a copy that it has read back counts.
func (s *Service) copyObject(ctx context.Context, seg *fsm.TieredSegment) error {
	places, o := archive.Places(s.Cluster(), seg), archive.ObjectOf(&seg.StoredSegment)
	_, err := s.readBack(ctx, places[0].Key, o)
	var failure error
	for _, lender := range places[1:] {
		if !archive.Lost(err) {
			return err
		}
		if err = s.transfer(ctx, lender, places[0].Key, o.Size); err == nil {
			if _, err = s.readBack(ctx, places[0].Key, o); err != nil {
				err = fmt.Errorf("the copy of %s: %w", lender.Key, err)
			}
		}
		failure = cmp.Or(failure, err)
	}
	if archive.Lost(err) {
		return fmt.Errorf("offsets %d to %d: %w", seg.Base, seg.End-1, failure)
	}
	return err
}

func (s *Service) transfer(ctx context.Context, from archive.Place, key string, size int64) error {
	store, err := s.backups.StoreAt(from.Store)
	if err != nil {
		return err
	}
	source := &download{yield: func(bytes int) error { return s.backups.Yield(ctx, bytes) },
		open: func() (io.ReadCloser, error) { return store.Get(ctx, from.Key, 0, objstore.All) }}
	defer source.close()
	if err := s.Store.Put(ctx, key, size, func() io.Reader { return source.restart(size) }); err != nil {
		return cmp.Or(source.failure, err)
	}
	return nil
}

// download is the body of an upload. It is opened again each time that the store reads it from its start. A
// store never reads after it has given up a request, so no lock is needed.
type download struct {
	open  func() (io.ReadCloser, error)
	yield func(bytes int) error
	body  io.ReadCloser
	// failure is the last error of the source, which the store's client would hide.
	failure error
}

func (d *download) restart(size int64) io.Reader {
	d.close()
	d.body, d.failure = d.open()
	return io.LimitReader(d, size)
}

func (d *download) Read(p []byte) (int, error) {
	if d.failure == nil {
		d.failure = cmp.Or(archive.ReadPart(d.body, p), d.yield(len(p)))
	}
	if d.failure != nil {
		return 0, d.failure
	}
	return len(p), nil
}

func (d *download) close() {
	if d.body != nil {
		_ = d.body.Close()
	}
}
