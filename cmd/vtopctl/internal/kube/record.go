package kube

import (
	"context"
	"fmt"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/founding"
)

const purpose = "Do not delete this while you need the vtop cluster. Without it, an upgrade or a sync after the loss " +
	"of all volumes creates a new, empty cluster."

// Record is the ConfigMap that has the storage id of each pod's first volume. Only those volumes can become a cluster.
// Their ids are recorded before that, so no cluster of the chart exists without its record.
type Record struct {
	API  *API
	Name string
}

// Set records an id unless the pod has one, and reports whether it is the recorded one.
func (r Record) Set(ctx context.Context, pod, id string) (bool, error) {
	if _, err := r.API.SetOnce(ctx, r.Name, "README", purpose); err != nil {
		return false, err
	}
	return r.API.SetOnce(ctx, r.Name, pod, id)
}

// Restore records that these pods have had their first volume, in case the ConfigMap was deleted.
func (r Record) Restore(ctx context.Context, pods []string) error {
	for _, pod := range pods {
		if _, err := r.Set(ctx, pod, "unknown"); err != nil {
			return err
		}
	}
	return nil
}

// Claim records the volumes of empty pods. It fails for good if one of the pods has had another volume.
func (r Record) Claim(ctx context.Context, pods founding.Survey) error {
	for _, n := range pods {
		pod := podOf(n.Endpoint)
		if n.Local.Node != pod {
			return fmt.Errorf("%s: its name still leads to the address of %s", pod, n.Local.Node)
		}
		if first, err := r.Set(ctx, pod, n.Local.StorageID); err != nil {
			return err
		} else if !first {
			return blockedf("no cluster was created: the pods are empty, but %s has had another volume. Give the pods "+
				"their volumes back. Only if you want a new, empty cluster, run 'kubectl --namespace %s delete configmap %s'",
				pod, r.API.Namespace, r.Name)
		}
	}
	return nil
}
