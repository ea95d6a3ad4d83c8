package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/plan"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
)

const clusterPlanHelp = `Writes a directory with all that a new cluster needs: a certificate authority (CA), the gossip key, the backup key, an
operator's certificate, the first administrator's password, and a directory for each node. It also saves a profile with
the cluster's name. It contacts no machine. The nodes get TLS on all ports, and logins for Kafka clients.

Copy each node's directory to its machine, and run its install.sh as root. Then run vtopctl cluster init.

ADDRESS is an IP address or a host name, without a port. Further ones, after commas, are only added to the certificate.

The command overwrites nothing. Repeat it to finish an interrupted plan, or name a new node to add that with the same
keys and settings. vtopctl cert issue --dir DIR/certs issues more certificates.`

// writtenPlan is what cluster plan prints.
type writtenPlan struct {
	Dir     string        `json:"dir"`
	Nodes   []plannedNode `json:"nodes"`
	Profile string        `json:"profile"`
	Current bool          `json:"current"`
	// Written has the files that did not exist before.
	Written []string `json:"written"`
}

type plannedNode struct {
	plan.Node
	Dir string `json:"dir"`
}

func clusterPlanCommand(o *options) *cobra.Command {
	var req plan.Request
	var use bool
	cmd := &cobra.Command{Use: "plan CLUSTER [NAME=ADDRESS...]", Long: clusterPlanHelp,
		Short: "Write the keys, certificates and settings of a new cluster, or of one more node",
		Example: `  vtopctl cluster plan production n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 --store /mnt/backups --use
  vtopctl cluster plan production n4=10.0.0.4
  vtopctl cluster plan staging a=a.example.com b=b.example.com c=c.example.com --rack a=east,b=west,c=north`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			for _, name := range []string{"dir", "store", "store-credentials", "backup-key-file", "operator", "rack"} {
				if value, given := changedFlags(cmd.Flags())[name]; given && input.Clean(value) == "" {
					return usagef("--%s is empty: is a variable empty?", name)
				}
			}
			req.Cluster, req.Nodes = args[0], args[1:]
			return writePlan(o, cmd, req, use)
		}}
	f := cmd.Flags()
	f.StringVar(&req.Dir, "dir", "", "directory of the plan (default: the cluster's name)")
	f.Var(input.ListFlag(&req.Racks), "rack", "NAME=RACK, the failure domain of a node; give it for all nodes or for none")
	f.StringVar(&req.Store, "store", "",
		"where to keep backups: a directory that all nodes share, or s3://BUCKET/PREFIX?endpoint=URL&region=REGION")
	f.Var(input.PathFlag(&req.StoreCredentials), "store-credentials", "file with the bucket's keys; each node gets a copy")
	f.BoolVar(&req.StoreIdentity, "store-identity", false, "the nodes get the bucket's keys from their machine's role")
	f.StringVar(&req.BackupKeyFile, "backup-key-file", "",
		"file with the backup key of the cluster that you want to restore (default: a new key)")
	f.Var(input.TextFlag(&req.Operator), "operator",
		"your name, for your certificate and the audit trail (default: "+plan.DefaultOperator+")")
	f.BoolVar(&use, "use", false, "make the cluster's profile the current one")
	return cmd
}

func writePlan(o *options, cmd *cobra.Command, req plan.Request, use bool) error {
	p, err := plan.Prepare(req)
	var profile *profiles.Profile
	if err == nil {
		profile, err = p.Profile(profiles.UserDir())
	}
	if errors.As(err, new(plan.Conflict)) {
		return &exitError{exitRefused, err}
	} else if err != nil {
		return usagef("%w", err)
	}
	if use {
		if err := checkUsable(req.Cluster); err != nil {
			return err
		}
	}
	out := writtenPlan{Dir: p.Dir, Profile: req.Cluster}
	if out.Written, err = p.Write(); err == nil && profile != nil {
		err = profiles.UserDir().Save(profile)
		out.Written = append(out.Written, profiles.UserDir().File(profile.Name))
	}
	if err != nil {
		return exitf(exitFailed, "%w. The plan is incomplete: remove the cause, and repeat this command", err)
	}
	if former := currentProfile(); use {
		if err := useProfile(o, cmd, req.Cluster); err != nil {
			return fmt.Errorf("the plan is written, but its profile is not current: %w", err)
		} else if former != "" && former != req.Cluster {
			warnf(cmd, "commands now go to %s, and no longer to %s; vtopctl profile use %[2]s undoes that", req.Cluster, former)
		}
	}
	for _, warning := range p.Warnings {
		warnf(cmd, "%s", warning)
	}
	for _, n := range p.Nodes {
		out.Nodes = append(out.Nodes, plannedNode{n, p.NodeDir(n.Name)})
	}
	out.Current = currentProfile() == req.Cluster
	return o.print(cmd, out, func(w io.Writer) { drawWrittenPlan(w, p, out, req.BackupKeyFile != "") })
}

func drawWrittenPlan(w io.Writer, p *plan.Plan, out writtenPlan, oldKey bool) {
	table(w, "NODE ADDRESS RACK DIRECTORY", out.Nodes, func(n plannedNode) row {
		return row{n.Name, n.Address, n.Rack, n.Dir}
	})
	if len(out.Written) == 0 {
		fmt.Fprintf(w, "\nThe plan in %s has all these files already, so none was written.\n", plain.Line(p.Dir))
		return
	}
	caKey, backupKey := p.Secrets()
	fmt.Fprintf(w, "\nWrote %s. Keep a safe copy of %s and %s.\n", phrase.Counted(len(out.Written), "file"),
		plain.Line(caKey), plain.Line(backupKey))
	fmt.Fprintln(w, "Copy each node's directory to its machine, and run its install.sh there as root.")
	next := "vtopctl cluster init"
	if out.Current {
		fmt.Fprintf(w, "The current profile is %s.\n", out.Profile)
	} else {
		next += " --profile " + out.Profile
	}
	if p.Added {
		fmt.Fprintln(w, "A new node joins the cluster by itself.")
		return
	}
	fmt.Fprintln(w, "When the nodes run, create the cluster:", next)
	if oldKey {
		fmt.Fprintln(w, "If you want to restore a backup into it, add --for-restore to that command.")
	}
}
