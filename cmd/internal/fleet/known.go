package fleet

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// maxKnown is the number of files in the cache. The oldest ones are deleted.
const maxKnown = 100

// Known has the nodes that a cluster had when it was last seen. It is kept in the user's cache directory, under the id
// of the cluster or under its endpoint. Each address is checked before it is used, so an entry that is missing,
// outdated or damaged costs only the addresses. Errors of the cache are therefore ignored.
type Known struct {
	ClusterID string `json:"cluster_id"`
	// Nodes has the admin addresses, and Kafka those of all Kafka listeners.
	Nodes []string `json:"nodes"`
	Kafka []string `json:"kafka,omitempty"`
	// Dev says that vtopd dev runs the cluster.
	Dev bool `json:"dev,omitempty"`
}

// KnownFrom returns what a status says about its cluster.
func KnownFrom(s *adminapi.Status) Known {
	k := Known{ClusterID: s.ClusterID, Nodes: adminAddrs(s.Nodes)}
	for _, n := range s.Nodes {
		if n.State != "gone" {
			k.Kafka = append(k.Kafka, input.Words(n.KafkaAddr+","+n.MoreKafkaAddrs)...)
		}
	}
	return k
}

// knownFile returns "" if the user has no cache directory.
func knownFile(key string) string {
	dir, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	sum := sha256.Sum256([]byte(key))
	return filepath.Join(dir, "vtop", "clusters", hex.EncodeToString(sum[:16])+".json")
}

// Recall returns the zero value if nothing is known.
func Recall(key string) (k Known) {
	data, err := os.ReadFile(knownFile(key))
	if err != nil || json.Unmarshal(data, &k) != nil || k.ClusterID == "" {
		return Known{}
	}
	return k
}

// Remember stores k, unless it has no nodes. A cluster of vtopd dev stays one.
func Remember(key string, k Known) {
	old, path := Recall(key), knownFile(key)
	k.Dev = k.Dev || old.Dev && old.ClusterID == k.ClusterID
	if reflect.DeepEqual(k, old) || path == "" || k.ClusterID == "" || len(k.Nodes) == 0 {
		return
	}
	if data, err := json.Marshal(k); err == nil && configfile.Replace(path, data) == nil {
		prune(filepath.Dir(path))
	}
}

// Forget deletes an entry.
func Forget(key string) { _ = os.Remove(knownFile(key)) }

func prune(dir string) {
	entries, _ := os.ReadDir(dir)
	var files []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			files = append(files, info)
		}
	}
	slices.SortFunc(files, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, old := range files[min(maxKnown, len(files)):] {
		_ = os.Remove(filepath.Join(dir, old.Name()))
	}
}

// Others returns a fleet of the cluster's other nodes, or nil if none of them responds.
func (k Known) Others(ctx context.Context, endpoints []string, id *tlsid.Identity) *Fleet {
	found := slices.DeleteFunc(slices.Clone(k.Nodes), func(addr string) bool { return slices.Contains(endpoints, addr) })
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	responding := make(chan string, len(found))
	parallel.ForPeers(len(found), func(i int) {
		if got, _ := clusterAt(ctx, found[i], id); got == k.ClusterID {
			responding <- found[i]
			enough()
		}
	})
	if len(responding) == 0 {
		return nil
	}
	return Pinned(k.ClusterID, []string{<-responding}, k.Nodes, id)
}

// Lacks reports whether the endpoint is silent, or has a node of this cluster that is not ready. A node that has just
// started does not know its cluster yet.
func (k Known) Lacks(ctx context.Context, endpoint string, id *tlsid.Identity) bool {
	if Silent(ctx, endpoint, id) {
		return true
	}
	c := adminapi.NewClient(endpoint, id)
	defer c.Close()
	limited, cancel := context.WithTimeout(ctx, identifyTime)
	defer cancel()
	if _, err := adminapi.GetBackups.Call(limited, c, adminapi.None{}); !HasCode(err, adminapi.CodeNotReady) {
		return false
	}
	got, err := clusterOf(limited, c)
	return err == nil && (got == "" || got == k.ClusterID)
}
