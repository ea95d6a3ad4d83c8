package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/kube"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
)

func kubeCommand(o *options) *cobra.Command {
	return parentCommand("kube", "Run the steps of the Helm chart, in its pods",
		kubeHoldCommand(o), kubeDrainCommand(o), kubeRollCommand(o), kubeSetupCommand(o), kubeShrinkCommand(o),
		kubeTestCommand(o))
}

// problemsError returns nil if the list is empty.
func problemsError(problems []string) error {
	if len(problems) == 0 {
		return nil
	}
	return exitf(exitFailed, "%s", strings.Join(problems, "\n"))
}

func kubeSetupCommand(o *options) *cobra.Command {
	var password passwordSource
	var admin string
	var setup kube.Setup
	var job kube.Job
	cmd := &cobra.Command{
		Use:   "setup",
		Short: "Create the cluster once, wait for all pods, and add the first user",
		Long: `Waits until the node at each address of --endpoint serves clients. If the first three pods are empty, it
records their volumes in a ConfigMap and creates the cluster, unless the ConfigMap has other volumes. With --admin, a
cluster that has no users gets that user with all permissions. A cluster with users is only checked.

Exit codes: 0 success, 1 a pod does not serve or the cluster differs from the values, 2 usage error, 130 interrupted.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			warnOfSidecar(cmd)
			if setup.Record.API, err = kube.InPod(os.Getenv, kube.AccountDir); err != nil {
				return usagef("%w", err)
			}
			if setup.Fleet, err = o.fleet(); err != nil {
				return err
			}
			if setup.Pods, err = o.endpoints(); err != nil {
				return err
			}
			if admin != "" {
				user, err := password.request(cmd, admin)
				if err != nil {
					return err
				}
				setup.Admin = &user
			}
			out, err := setup.Run(cmd.Context(), job)
			if err != nil {
				return jobError(cmd, err, "Find the cause with 'kubectl describe pod POD' and 'kubectl logs POD "+
					"--all-containers'. Then run 'helm upgrade'.\n"+withArgo)
			}
			return errors.Join(o.print(cmd, out, func(w io.Writer) { drawSetup(w, out) }), problemsError(out.Problems))
		},
	}
	password.bind(cmd)
	cmd.Flags().StringVar(&setup.Record.Name, "configmap", "", "name of the ConfigMap that records the first volumes")
	_ = cmd.MarkFlagRequired("configmap")
	cmd.Flags().StringVar(&admin, "admin", "", "name of the first user")
	cmd.Flags().BoolVar(&setup.Enforce, "enforce-acls", true,
		"enforce ACLs in a new cluster, and fail if an old one does not")
	bindJob(cmd, &job)
	return cmd
}

func drawSetup(w io.Writer, out kube.Outcome) {
	if out.Created {
		fmt.Fprintln(w, "cluster created")
	}
	fmt.Fprintln(w, "serving:", plain.Line(phrase.AllOf(out.Nodes)))
	if out.CreatedUser != "" {
		fmt.Fprintf(w, "user %s created\n", plain.Text(out.CreatedUser))
	}
}

const heldText = `%s is in maintenance: its node does not start while the ConfigMap %s has the key %[1]s.
Run commands with the node's settings and volumes, such as:
  kubectl -n %[3]s exec %[1]s -c maintenance -- vtopd recover
When they have ended, this lets the node start within about two minutes:
  kubectl -n %[3]s patch configmap %[2]s -p '{"data": {"%[1]s": null}}'
`

func kubeHoldCommand(o *options) *cobra.Command {
	var dir, configMap, namespace string
	cmd := &cobra.Command{
		Use:   "hold POD",
		Short: "Keep a pod idle while it is in maintenance",
		Long: `Waits while the mounted ConfigMap has the name of the pod as a key. Meanwhile, kubectl exec can run the
commands that need a stopped node: vtopd recover, vtopd mark-restored and vtopctl segment export.

Exit codes: 0 vtopd may start, 2 usage error, 130 interrupted.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if _, err := os.Stat(dir); err != nil {
				return usagef("--dir: want the directory of the mounted ConfigMap: %w", err)
			}
			waited, err := kube.Hold(cmd.Context(), filepath.Join(dir, args[0]), func() {
				fmt.Fprintf(cmd.ErrOrStderr(), heldText, plain.Text(args[0]), plain.Text(configMap), plain.Text(namespace))
			})
			if err != nil {
				return exitf(exitInterrupted, "interrupted")
			}
			return o.print(cmd, map[string]bool{"waited": waited}, func(w io.Writer) {
				fmt.Fprintf(w, "The node starts, because no ConfigMap %s has the key %s.\n", configMap, args[0])
			})
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "", "where the ConfigMap is mounted")
	cmd.Flags().StringVar(&configMap, "configmap", "", "name of the ConfigMap, for messages")
	bindNamespace(cmd, &namespace)
	return cmd
}

func kubeTestCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "test ADDRESS",
		Short: "Write a record to the topic helm-test, and read it",
		Long: `Runs topic produce and topic consume for one new record, with ADDRESS as --bootstrap. The login comes from
their variables, and the exit codes are theirs.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			key := rand.Text()
			var out strings.Builder
			for _, step := range [][]string{
				{"produce", "--create", "--value", "hello from helm test"}, {"consume", "--output", o.output},
			} {
				out.Reset()
				topic := topicCommand(o)
				topic.SilenceErrors, topic.SilenceUsage = true, true
				topic.SetOut(&out)
				topic.SetArgs(append(step, "helm-test", "--key", key, "--bootstrap", args[0]))
				if err := topic.ExecuteContext(cmd.Context()); err != nil {
					return err
				}
			}
			if !strings.Contains(out.String(), key) {
				return exitf(exitFailed, "the record with the key %s was written, but not found: run vtopctl status", key)
			}
			_, err := io.WriteString(cmd.OutOrStdout(), out.String())
			return err
		},
	}
}
