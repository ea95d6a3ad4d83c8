package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// identifyTimeout limits the check of whether one node is running.
const identifyTimeout = 2 * time.Second

// Recovery is a plan to rebuild a cluster from one stopped node's disk, after a majority of the Raft voters was lost.
// It holds the data directory's locks until Close.
type Recovery struct {
	// Metadata is the metadata found on the disk.
	Metadata *meta.Remains
	// Generation is the cluster generation that Apply starts.
	Generation vtop.Generation
	// Lost lists the nodes that Apply declares lost.
	Lost []vtop.NodeName
	// Ranges describes the outcome for each range.
	Ranges []fsm.RangeRecovery
	// Committed and Aborted are the transactional ids with an open transaction, by how Apply ends it.
	Committed, Aborted []string

	survey *storage.Survey
	from   fsm.Survivor
}

// ReadMetadata reads the metadata in the data directory of a stopped node.
func ReadMetadata(dataDir string, log hclog.Logger) (*meta.Remains, error) {
	if err := meta.FindNewer(filepath.Join(dataDir, "raft"), stateDir(dataDir)); err != nil {
		return nil, err
	}
	if err := refuseFormat1(dataDir); err != nil {
		return nil, err
	}
	return meta.ReadRemains(filepath.Join(dataDir, "raft"), filepath.Join(dataDir, "meta"), log)
}

// PlanRecovery reads a stopped node's data directory and plans a recovery from it, without changing anything. others
// lists the other nodes whose disks have survived.
func PlanRecovery(dataDir string, others []vtop.NodeName, log hclog.Logger) (_ *Recovery, err error) {
	r := &Recovery{}
	if r.survey, err = lockStore(dataDir, log); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, r.Close())
		}
	}()
	if r.Metadata, err = ReadMetadata(dataDir, log); err != nil {
		return nil, err
	}
	if have := r.survey.Identity.Cluster; have != r.Metadata.Cluster {
		return nil, fmt.Errorf("the records in %s belong to cluster %s, the metadata to cluster %s: two data directories "+
			"were mixed up", dataDir, have, r.Metadata.Cluster)
	}
	r.Generation = r.Metadata.Generation.Next(rand.Uint32())
	r.from = fsm.Survivor{
		Node: r.Metadata.Node, Generation: r.Generation, RaftID: r.Metadata.ServerID(), Others: others,
		Replicas: surviving(r.survey.Replicas), At: time.Now().UnixMilli(),
	}
	next, ranges, err := r.Metadata.State.Recover(r.Metadata.NextIndex(), r.from)
	if err != nil {
		return nil, err
	}
	r.Ranges = ranges
	for t := range r.Metadata.State.OpenTransactions() {
		if r.from.Committed(t) {
			r.Committed = append(r.Committed, t.ID)
		} else {
			r.Aborted = append(r.Aborted, t.ID)
		}
	}
	r.Lost = next.Recoveries()[len(next.Recoveries())-1].Lost
	return r, nil
}

// JoinGeneration makes a stopped node join the generation that was recovered from another node's disk. The node keeps
// its records.
func JoinGeneration(dataDir string, generation vtop.Generation, log hclog.Logger) (done bool, err error) {
	lock, err := lockStore(dataDir, log)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	return meta.JoinGeneration(filepath.Join(dataDir, "raft"), filepath.Join(dataDir, "meta"), generation)
}

// lockStore locks the data directory, which ensures that no node is using it, and surveys its replicas.
func lockStore(dataDir string, log hclog.Logger) (*storage.Survey, error) {
	store := filepath.Join(dataDir, "store")
	if _, err := vfs.OS().Stat(filepath.Join(store, "identity")); err != nil {
		return nil, fmt.Errorf("%s is not the data directory of a node: %w", dataDir, err)
	}
	if err := refuseFormat1(dataDir); err != nil {
		return nil, err
	}
	survey, err := storage.TakeSurvey(vfs.OS(), store, log)
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("vtopd is running on %s: stop it first (%w)", dataDir, err)
	}
	return survey, err
}

func surviving(replicas []storage.SurveyedReplica) map[vtop.Range]fsm.SurvivingReplica {
	out := make(map[vtop.Range]fsm.SurvivingReplica, len(replicas))
	for _, rep := range replicas {
		s := fsm.SurvivingReplica{ID: rep.ReplicaID, Start: rep.Start, End: rep.End, Runs: rep.Runs, Promised: rep.Promised}
		if rep.State != storage.StateHealthy && rep.State != storage.StateHoles {
			s.Unusable = fmt.Sprintf("the replica is %s: %s", rep.State, rep.Reason)
		}
		for _, p := range rep.Producers {
			if p.Committed {
				s.Commits = append(s.Commits, fsm.CommitMarker{ProducerID: p.ID, Number: p.MarkerNumber})
			}
		}
		out[rep.Range] = s
	}
	return out
}

// Apply atomically replaces the node's metadata. If it is interrupted, the node has either the old or the new
// metadata.
func (r *Recovery) Apply() error {
	return r.Metadata.Replace(r.Generation, func(serverID string) (*fsm.State, error) {
		from := r.from
		from.RaftID = serverID
		next, _, err := r.Metadata.State.Recover(r.Metadata.NextIndex(), from)
		return next, err
	})
}

// Close releases the locks.
func (r *Recovery) Close() error { return r.survey.Close() }

// Running checks whether the other Raft voters are still running. For each one that is, it returns a reason not to
// recover. It ignores a new node that reuses the address of a lost one.
func (r *Recovery) Running(ctx context.Context, tls *tlsid.Identity, log hclog.Logger) ([]string, error) {
	self := transport.Self{
		Name: r.Metadata.Node, Cluster: r.Metadata.Cluster, Generation: uint64(r.Metadata.Generation),
		Storage: r.survey.Identity.Storage, Incarnation: r.survey.Identity.Incarnation, ServerID: r.Metadata.ServerID(),
	}
	client, err := transport.NewClient(transport.Options{Self: func() transport.Self { return self }, TLS: tls, Log: log})
	if err != nil {
		return nil, err
	}
	defer client.Close()
	found := make([]string, len(r.Metadata.Voters))
	var wg sync.WaitGroup
	for i, v := range r.Metadata.Voters {
		if v.ServerID != self.ServerID {
			wg.Go(func() { found[i] = r.running(ctx, client, v) })
		}
	}
	wg.Wait()
	return slices.DeleteFunc(found, func(s string) bool { return s == "" }), nil
}

func (r *Recovery) running(ctx context.Context, client *transport.Client, v meta.RaftServer) string {
	addr := v.Address
	if n, ok := r.Metadata.State.Node(v.Name); ok {
		addr = n.Addresses.Peer
	}
	ctx, cancel := context.WithTimeout(ctx, identifyTimeout)
	defer cancel()
	resp, err := transport.Identify.CallAt(ctx, client, transport.Target{Addr: addr}, &peerpb.IdentifyRequest{})
	switch theirs := transport.GenerationOf(err); {
	case err == nil && resp.GetNode().GetServerId() == v.ServerID:
		return fmt.Sprintf("%s is running at %s with its metadata", v.Name, addr)
	case theirs.Number() > r.Metadata.Generation.Number():
		return fmt.Sprintf("the cluster was recovered already: the node at %s has generation %s", addr, theirs)
	case errors.Is(err, context.DeadlineExceeded) && accepts(addr):
		return fmt.Sprintf("%s accepts connections at %s but does not answer: it may be hung and resume later. "+
			"Stop its process first", v.Name, addr)
	}
	return ""
}

// accepts reports whether an address accepts TCP connections.
func accepts(addr string) bool {
	conn, err := net.DialTimeout("tcp", addr, identifyTimeout)
	if err != nil {
		return false
	}
	return conn.Close() == nil
}
