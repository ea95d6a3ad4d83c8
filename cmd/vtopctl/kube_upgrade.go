package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/kube"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
)

// This file has the Jobs that Helm runs around an upgrade or a rollback.

const (
	jobHelp = `

--endpoint has the host names of the pods that should exist, in their order. You can kill the command and run it again.

Exit codes: 0 done, 1 refused or timed out, 2 usage error, 130 interrupted.`

	// Helm leaves a release pending if a hook of its rollback fails. Without hooks, only the revision that is applied at
	// that moment is a safe target, and the history does not show which that is.
	afterRollback = "If Helm refuses upgrades after a failed rollback, first run the command in the annotation " +
		"vtop/reapply, which 'kubectl describe statefulset' shows. It changes no pod. Then upgrade to the values that " +
		"you want; while a pod is down, keep the size.\n" + withArgo

	// Argo CD waits without a limit for a StatefulSet whose pods are not ready, and starts no other sync meanwhile.
	withArgo = "With Argo CD, terminate the sync if it still runs, change the values, and sync again"
)

func bindJob(cmd *cobra.Command, job *kube.Job) {
	job.Timeout = 4 * time.Minute
	job.Report = func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), plain.Lines(line)) }
	cmd.Flags().Var(input.DurationFlag(&job.Timeout), "timeout", "how long to wait for each step")
}

// warnOfSidecar does not end the Job: its work is still needed, and a failed Job would not end either.
func warnOfSidecar(cmd *cobra.Command) {
	if err := kube.CheckSidecar(os.Getenv("ISTIO_SIDECAR_STATUS")); err != nil {
		warnf(cmd, "%s", err)
	}
}

func bindNamespace(cmd *cobra.Command, namespace *string) {
	cmd.Flags().StringVar(namespace, "namespace", "default", "namespace of the release, for messages")
}

// jobError keeps exit code 1 for results, because Kubernetes does not run the Job again after it.
func jobError(cmd *cobra.Command, err error, next string) error {
	switch {
	case err == nil:
		return nil
	case cmd.Context().Err() != nil:
		return exitf(exitInterrupted, "interrupted")
	}
	return exitf(exitFailed, "%s\n%s", err, next)
}

// releaseJob is a command that repeats one step for a StatefulSet.
type releaseJob struct {
	name, short, long string
	// done is the last line after a success, and next the advice after a failure.
	done, next string
	// early says that the Job can run before its certificate exists.
	early bool
	// prepare's error is a usage error.
	prepare func(kube.Release) (kube.Step, error)
}

func (j releaseJob) command(o *options) *cobra.Command {
	var job kube.Job
	cmd := &cobra.Command{
		Use: j.name + " STATEFULSET", Short: j.short, Long: j.long + jobHelp, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			warnOfSidecar(cmd)
			release := kube.Release{Name: args[0]}
			if release.Pods, err = o.endpoints(); err != nil {
				return err
			}
			if err := release.Check(); err != nil {
				return usagef("--endpoint: %w", err)
			}
			if release.Fleet, err = o.fleet(); err != nil && j.early {
				warnf(cmd, "%s", err)
				release.Fleet = fleet.New(release.Pods, nil) // the nodes refuse it, which matters only if they are needed
			} else if err != nil {
				return err
			}
			step, err := j.prepare(release)
			if err != nil {
				return usagef("%w", err)
			}
			changes, err := job.Run(cmd.Context(), step)
			return errors.Join(jobError(cmd, err, j.next), o.print(cmd, map[string][]string{"changes": changes},
				func(w io.Writer) {
					if err == nil && len(changes) > 0 {
						fmt.Fprintln(w, j.done)
					}
				}))
		},
	}
	bindJob(cmd, &job)
	return cmd
}

func kubeRollCommand(o *options) *cobra.Command {
	roll := &kube.Roll{Settle: 10 * time.Second}
	cmd := releaseJob{
		name: "roll", short: "Replace the pods that are out of date, one at a time",
		long: `Begins with the pods that are not ready, and deletes those whose nodes don't serve. It evicts each other pod
once node safe-to-stop allows that, and waits until all are ready again. It does not finalize an upgrade.
If the variable CHART_AFTER_JOB names a Job, that must succeed first.`,
		done: "All pods are up to date. After a new version, see 'vtopctl upgrade status'.",
		next: "The other pods keep running as they are. Remove the cause and repeat 'helm upgrade', or go back with 'helm " +
			"rollback'.\n" + afterRollback,
		prepare: func(release kube.Release) (_ kube.Step, err error) {
			roll.Release, roll.After = release, os.Getenv("CHART_AFTER_JOB")
			roll.API, err = kube.InPod(os.Getenv, kube.AccountDir)
			return roll.Step, err
		},
	}.command(o)
	cmd.Flags().Var(input.WordsFlag(&roll.PauseTopics), "pause-topics",
		"topics with fewer than three replicas that may be unavailable during a restart; * matches any text")
	cmd.Flags().Var(input.DurationFlag(&roll.Settle), "settle", "how long all pods must be ready before the next stops")
	return cmd
}

func kubeDrainCommand(o *options) *cobra.Command {
	var keep []string
	cmd := releaseJob{
		name: "drain", short: "Empty the nodes whose pods an upgrade would stop", early: true,
		long: `If the StatefulSet has more pods than --endpoint, this drains their nodes. It first checks that the others are
enough for the replicas, have room for them, and are still in three racks. If the last nodes that stay are draining,
it cancels that.

Before that, it does the checks that the chart passes in the variable CHART_CHECKS. If they show that the value storage
changes while no claim is bound, it deletes the StatefulSet and those claims. It fails if a node has its data in
memory, unless CHART_THROWAWAY is set.`,
		done: "No node loses its pod while the cluster needs it.",
		next: "No pod was stopped. A drain that has begun continues: repeat the upgrade to wait for it, or upgrade to the " +
			"old size to cancel it.\n" + afterRollback,
		prepare: func(release kube.Release) (_ kube.Step, err error) {
			drain := &kube.Drain{Release: release, Keep: keep, Throwaway: os.Getenv("CHART_THROWAWAY") != ""}
			if checks := os.Getenv("CHART_CHECKS"); checks != "" {
				if err := json.Unmarshal([]byte(checks), &drain.Checks); err != nil {
					return nil, fmt.Errorf("CHART_CHECKS: %w", err)
				}
			}
			drain.API, err = kube.InPod(os.Getenv, kube.AccountDir)
			return drain.Step, err
		},
	}.command(o)
	cmd.Flags().StringArrayVar(&keep, "keep", nil,
		"NAME=VALUE of the chart; fail if the StatefulSet has another value for it; may be repeated")
	return cmd
}

func kubeShrinkCommand(o *options) *cobra.Command {
	var namespace string
	cmd := releaseJob{
		name: "shrink", short: "Remove the drained nodes whose pods have stopped",
		long: "Fails if a node that is not drained has no pod. It deletes no volume.",
		done: "Every node has a pod.",
		next: "Then repeat 'helm upgrade'.\n" + afterRollback,
		prepare: func(release kube.Release) (kube.Step, error) {
			return kube.Shrink{Release: release, Namespace: namespace}.Step, nil
		},
	}.command(o)
	bindNamespace(cmd, &namespace)
	return cmd
}
