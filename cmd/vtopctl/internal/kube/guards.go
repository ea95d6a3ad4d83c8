package kube

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Checks is what the chart leaves to the Job that runs before a change. See _installed.tpl.
type Checks struct {
	// Record is the name of the ConfigMap with the last values, and Values has the new ones by the same keys.
	Record string
	Values map[string]string
	// Classes has the storage class of the claims "data" and "journal". It is empty for the default class.
	Classes map[string]string
	// Guards is nil if Helm could look at the cluster, and so has applied them. They don't apply to its rollbacks.
	Guards *Guards
}

// Guards refuse the changes that the chart refuses with "lookup", for tools that only render it.
type Guards struct {
	// Effects says what the change of each value does. Confirmed is the value confirmChanges.
	Effects   map[string]string
	Confirmed []string
	// Trusts and Issuer are the new annotations vtop/trusts and vtop/issuer.
	Trusts, Issuer string
	// Secrets must exist with these keys. Value is the value of the chart that needs one.
	Secrets []struct{ Value, Name, Key string }
}

// The values of the record that have a rule of their own.
const (
	nameValue    = "fullnameOverride"
	storageValue = "storage"
	tlsValue     = "tls.enabled"
	outsideValue = "outside.host"
)

// installed is what exists of a release before a change.
type installed struct {
	record map[string]string
	// set is nil if there is no StatefulSet with the new name.
	set    *statefulSet
	claims []claim
}

// prepare refuses a harmful change, or takes one step towards new storage.
func (d *Drain) prepare(ctx context.Context) (string, error) {
	record, err := find[configMap](ctx, d.API, coreGroup, "configmaps/"+d.Checks.Record)
	if err != nil {
		return "", err
	}
	var old installed
	if record != nil {
		old.record = record.Data
	}
	if old.set, err = find[statefulSet](ctx, d.API, appsGroup, "statefulsets/"+d.Name); err != nil {
		return "", err
	}
	pods := len(d.Pods)
	if old.set != nil {
		pods = max(pods, old.set.Spec.Replicas)
	}
	if old.claims, err = d.API.claimsOfSet(ctx, d.Name, pods); err != nil {
		return "", err
	}
	if d.Checks.Guards != nil {
		err := errors.Join(d.guardValues(ctx, old), d.guardSteps(old.set), d.guardSecrets(ctx), d.guardServices(ctx, old.set))
		if err != nil {
			return "", err
		}
	}
	return d.replaceStorage(ctx, old)
}

// guardValues is vtop.wrongChanges.
func (d *Drain) guardValues(ctx context.Context, old installed) (wrong error) {
	name := old.record[nameValue]
	if name == "" {
		return nil
	}
	set, err := find[statefulSet](ctx, d.API, appsGroup, "statefulsets/"+name)
	if err != nil {
		return err
	}
	claims, err := d.API.claimsOfSet(ctx, name, fewestPods)
	if err != nil || set == nil && len(claims) == 0 {
		return err
	}
	for _, value := range slices.Sorted(maps.Keys(d.Checks.Values)) {
		was, is := old.record[value], d.Checks.Values[value]
		if was == "" || was == is || value == storageValue && old.waitsForVolumes() {
			continue
		}
		var first string
		if set != nil && (value == tlsValue || value == storageValue) {
			first = "uninstall it first and "
		} else if slices.Contains(d.Checks.Guards.Confirmed, value) {
			continue
		}
		wrong = errors.Join(wrong, blockedf("%s: it is %q, but the existing cluster has %q: %s. Pass that cluster's values, "+
			"or %sadd %[1]s to confirmChanges", value, is, was, d.Checks.Guards.Effects[value], first))
	}
	return wrong
}

// guardSteps is vtop.wrongSteps.
func (d *Drain) guardSteps(set *statefulSet) (wrong error) {
	if set == nil {
		return nil
	}
	guards := d.Checks.Guards
	if len(d.Pods) < set.Spec.Replicas && !slices.Contains(guards.Confirmed, "replicas") {
		wrong = blockedf("replicas: it is %d, but the cluster has %s. To drain and remove the last ones, add replicas to "+
			"confirmChanges", len(d.Pods), phrase.Counted(set.Spec.Replicas, "pod"))
	}
	if set.changes("trusts", guards.Trusts) && set.changes("issuer", guards.Issuer) {
		wrong = errors.Join(wrong, blockedf("tls.certManager.issuerRef: the running pods would not trust the new "+
			"certificates: first change only tls.caSecret, to a Secret with both CAs"))
	}
	return wrong
}

// guardSecrets is vtop.missingSecrets.
func (d *Drain) guardSecrets(ctx context.Context) (wrong error) {
	for _, need := range d.Checks.Guards.Secrets {
		secret, err := find[struct{ Data map[string]string }](ctx, d.API, coreGroup, "secrets/"+need.Name)
		if err == nil && (secret == nil || secret.Data[need.Key] == "") {
			err = blockedf("%s: the namespace %s has no Secret %s with the key %s: create it first, or set waitForSecrets "+
				"if the same application creates it", need.Value, d.API.Namespace, need.Name, need.Key)
		}
		wrong = errors.Join(wrong, err)
	}
	return wrong
}

// guardServices is vtop.missingServices.
func (d *Drain) guardServices(ctx context.Context, set *statefulSet) error {
	if d.Checks.Values[outsideValue] == "" || set == nil || len(d.Pods) <= set.Spec.Replicas {
		return nil
	}
	service := func(pod int) (*struct{}, error) {
		return find[struct{}](ctx, d.API, coreGroup, fmt.Sprintf("services/%s-%d-outside", d.Name, pod))
	}
	if first, err := service(0); first == nil {
		return err
	}
	if last, err := service(len(d.Pods) - 1); last != nil || err != nil {
		return err
	}
	return blockedf("replicas: clients outside Kubernetes could not reach the new nodes yet: first set "+
		"outside.services=%d with the old replicas, and wait until the new names resolve", len(d.Pods))
}

// guardDisks refuses settings with which a running node would not start again. Only that node can see its volumes.
func (d *Drain) guardDisks(ctx context.Context) error {
	if d.Throwaway {
		return nil
	}
	inMemory := make([]error, len(d.Pods))
	parallel.ForPeers(len(d.Pods), func(i int) {
		local, err := askNode(ctx, d.Fleet, d.Pods[i], adminapi.GetLocal, adminapi.LocalRequest{})
		if err == nil && len(local.VolatileDirs) > 0 { // a pod that is down must not prevent its repair
			dir := local.VolatileDirs[0]
			inMemory[i] = blockedf("%s would not start: its %s %s is in memory (%s). Use volumes on disks, or set "+
				"settings.throwaway if nobody needs the data", local.Node, dir.Setting, dir.Path, dir.FileSystem)
		}
	})
	return errors.Join(inMemory...)
}

// checkSucceeded waits for the Job that checks the keys and files.
func (a *API) checkSucceeded(ctx context.Context, name string) error {
	type condition struct{ Type, Status string }
	job, err := get[struct {
		Status struct{ Conditions []condition }
	}](ctx, a, batchGroup, "jobs/"+name)
	switch conditions := job.Status.Conditions; {
	case err != nil:
		return err
	case slices.Contains(conditions, condition{"Complete", "True"}):
		return nil
	case slices.Contains(conditions, condition{"Failed", "True"}):
		return blockedf("the new settings would not work: see 'kubectl logs job/%s'", name)
	}
	return fmt.Errorf("the Job %s has not checked the new settings yet: if a Secret is missing, 'kubectl describe pod "+
		"-l job-name=%[1]s' names it", name)
}
