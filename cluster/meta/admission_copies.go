package meta

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/meta/internal/raftdb"
	"github.com/vtop-log/vtop/loglimit"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/peerpb"
)

// Copy is a node that uses a copy of another node's data directory. It is not admitted.
type Copy struct {
	Name vtop.NodeName
	// Original and Copy are the peer addresses of the two processes.
	Original, Copy string
	// Storage is the data directory of both.
	Storage vtop.StorageID
	Seen    time.Time
}

const (
	maxCopies = 64
	// copyShown is how long a copy is reported after its last request. A running copy sends one every two
	// seconds.
	copyShown = 15 * time.Second
)

// copies has the nodes that were refused because they use a copy, by address.
type copies struct {
	mu   sync.Mutex
	seen map[string]Copy
}

func (c *copies) note(n Copy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen == nil {
		c.seen = map[string]Copy{}
	}
	if _, known := c.seen[n.Copy]; known || len(c.seen) < maxCopies {
		c.seen[n.Copy] = n
	}
}

// seenAgain records another request of a known copy whose original does not answer any more. The copy is still refused
// and reported.
func (c *copies) seenAgain(addr string, storage vtop.StorageID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n, known := c.seen[addr]; known && n.Storage == storage {
		n.Seen = time.Now()
		c.seen[addr] = n
	}
}

// recent returns the copies that have sent a request within copyShown, and forgets the others.
func (c *copies) recent() []Copy {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []Copy
	for addr, n := range c.seen {
		if time.Since(n.Seen) > copyShown {
			delete(c.seen, addr)
			continue
		}
		out = append(out, n)
	}
	slices.SortFunc(out, func(a, b Copy) int { return strings.Compare(a.Copy, b.Copy) })
	return out
}

// copyOf checks whether node n uses a copied data directory. It returns the peer address of the original, if that
// is running, and otherwise "".
func (ad *admission) copyOf(ctx context.Context, n *peerpb.NodeInfo) string {
	storage, err := transport.UUIDFrom("storage_id", n.GetStorageId())
	at, original := n.GetAddresses().GetPeer(), ""
	switch {
	case err != nil || string(n.GetBootNonce()) == string(ad.cfg.Boot[:]):
		return ""
	case storage != ad.cfg.Who.Self().Storage:
		original = ad.originalFor(ctx, n, storage)
	case ad.server.Load() != nil && (ad.joined.isSet() || n.GetServerId() == string(ad.db().ServerID)):
		// Until this process is registered, it objects only to a second Raft server with its id. The leader may still find
		// that this process is the copy, and then both would be refused.
		original = ad.cfg.Addresses.Peer
	} // otherwise this process may itself be the copy
	if original != "" {
		ad.copies.note(Copy{Name: vtop.NodeName(n.GetName()), Original: original, Copy: at, Storage: storage,
			Seen: time.Now()})
	} else if node, ok := ad.machine.State().Node(vtop.NodeName(n.GetName())); ok && node.Addresses.Peer != at {
		ad.copies.seenAgain(at, storage)
	}
	return original
}

// originalFor searches for another process with n's data directory, at two addresses. At the registered address,
// any process with the directory is the original. At the address where the node last answered, it is the original
// if its Raft server is running.
func (ad *admission) originalFor(ctx context.Context, n *peerpb.NodeInfo, storage vtop.StorageID) string {
	runs := func(addr string) *peerpb.NodeInfo {
		if other := ad.nodeAt(ctx, addr); other.GetName() == n.GetName() &&
			string(other.GetStorageId()) == string(storage[:]) {
			return other
		}
		return nil
	}
	at := n.GetAddresses().GetPeer()
	node, ok := ad.machine.State().Node(vtop.NodeName(n.GetName()))
	if ok && node.Storage == storage {
		if node.Addresses.Peer == at {
			return ""
		}
		if runs(node.Addresses.Peer) != nil {
			return node.Addresses.Peer
		}
	}
	old, ok := ad.addrs.known.byServer(n.GetServerId())
	if ok && old.Addresses.Peer != at && runs(old.Addresses.Peer).GetIncarnation() > 0 {
		return old.Addresses.Peer
	}
	return ""
}

// originalOf returns the address of the process that uses the original of this node's data directory, if another
// node has found one.
func originalOf(answers []answer) string {
	for _, a := range answers {
		if at := a.resp.GetCopyOf(); at != "" {
			return at
		}
	}
	return ""
}

// refuseIfCopy returns only if no other node knows an original of this data directory.
func (ad *admission) refuseIfCopy() error {
	if at := originalOf(ad.addrs.identifyAll(ad.ctx)); at != "" {
		return ad.refuseCopy(at)
	}
	return nil
}

// refuseCopy keeps a node with a copied data directory out of the cluster. It returns when the node stops.
func (ad *admission) refuseCopy(original string) error {
	if err := writeMark(ad.cfg.FS, ad.cfg.StateDir, copiedFile, original); err != nil {
		return err
	}
	return ad.retry(func(log *loglimit.Repeats) (bool, error) {
		ad.waitFor(log, "refused: this data directory is a copy, and the original is in use: stop this node; to add a node, "+
			"start it with an empty data directory and another --node-id",
			"original_at", original, "this_node_at", ad.cfg.Addresses.Peer, "if_the_original_is_lost",
			"remove "+ad.markPath(copiedFile)+" and start again")
		// The nodes report this one while it calls them. With a damaged raft.db, it may not know the original otherwise.
		ad.addrs.identifyAll(ad.ctx, raft.Server{Address: raftdb.ServerAddress("", original)})
		return false, nil
	})
}
