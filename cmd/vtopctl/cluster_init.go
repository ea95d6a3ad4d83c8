package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cmd/internal/access"
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/founding"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const (
	// initPatience is how long cluster init waits for the nodes without --timeout. It is well above the time for which
	// nodes with host names listen for an existing cluster.
	initPatience = 2 * time.Minute
	initPause    = 200 * time.Millisecond
	initNoteGap  = 5 * time.Second
)

const clusterInitHelp = `Creates a cluster from empty nodes: those of the endpoints, and those in their setting join. It waits up to two
minutes, or for --timeout, until all of them answer. The cluster's id is recorded in the profile, and in the plan that
the CA belongs to.

If the nodes take passwords, the login of the profile becomes the first administrator. A new cluster with logins
enforces ACLs. If the cluster exists, the command does not change it.

Nodes whose disks are not mounted are empty too. So the command refuses empty nodes if the profile or the plan has a
cluster id, or if an existing cluster calls them. A script that repeats it must keep one of the two.

Exit codes: 0 the cluster exists, 1 the nodes did not get ready, 2 usage error, 3 refused.`

// initResult is the output of cluster init.
type initResult struct {
	ClusterID string `json:"cluster_id"`
	// Created is false if the cluster existed. Admin is the user that this run has created.
	Created bool   `json:"created"`
	Admin   string `json:"admin,omitempty"`
	ACLMode string `json:"acl_mode"`
}

// clusterInit is one run of the command.
type clusterInit struct {
	o          *options
	cmd        *cobra.Command
	login      clientflags.Kafka
	forRestore bool
	replace    string

	// nodes is pinned to no cluster, because empty nodes have none.
	nodes     *fleet.Fleet
	endpoints []string
	records   idRecords
	seen      founding.Survey
	admin     *adminapi.PasswordRequest
	result    initResult
	// adminError says why a new cluster lacks its administrator.
	adminError string
}

func clusterInitCommand(o *options) *cobra.Command {
	c := &clusterInit{o: o}
	c.cmd = &cobra.Command{
		Use: "init", Short: "Create a cluster from empty nodes, with its first administrator", Long: clusterInitHelp,
		Example: `  vtopctl cluster init --profile production
  vtopctl cluster init --endpoint 10.0.0.1 --kafka-user admin --kafka-password-file admin.txt
  vtopctl cluster init --for-restore`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.run(cmd.Context()); err != nil {
				return err
			}
			return o.print(cmd, c.result, c.draw)
		},
	}
	c.login.NoPrompt = true // a password that is typed once may have a typo
	f, login := c.cmd.Flags(), c.login.Bind()
	f.AddFlag(login.Lookup("kafka-user"))
	f.AddFlag(login.Lookup("kafka-password-file"))
	f.Lookup("kafka-user").Usage = "name of the first administrator"
	f.BoolVar(&c.forRestore, "for-restore", false, "create no user and no ACL, so that vtopctl restore can bring them")
	f.StringVar(&c.replace, "replace", "", "id of the recorded cluster or disk, to confirm that it is lost for good")
	return c.cmd
}

func (c *clusterInit) run(ctx context.Context) (err error) {
	if id, err := vtop.ParseUUID(c.replace); err == nil {
		c.replace = id.String()
	} else if c.cmd.Flags().Changed("replace") {
		return usagef("--replace %q: want the id of the lost cluster, as vtopctl profile show prints it", c.replace)
	}
	if _, err := c.o.connect(); err != nil {
		return err
	}
	id, _ := c.o.identity() // connect has checked both
	c.endpoints, _ = c.o.endpoints()
	c.nodes = fleet.New(c.endpoints, id)
	if c.records, err = c.o.idRecords(); err != nil {
		return err
	}
	if err := c.await(ctx, c.findOrCreate); err != nil {
		return err
	}
	if err := c.records.confirm(c.result.ClusterID); err != nil {
		return fmt.Errorf("cluster %s exists, but %w; correct this, and run the command again", c.result.ClusterID, err)
	}
	if c.adminError != "" {
		return exitf(exitFailed, "cluster %s was created, but not its administrator: %s; run vtopctl user create %s --admin",
			c.result.ClusterID, c.adminError, display.ShellWord(c.admin.Name))
	}
	if err := c.await(ctx, c.describe); err != nil {
		return fmt.Errorf("cluster %s exists, but does not serve clients: %w", c.result.ClusterID, err)
	}
	return nil
}

// await looks at the nodes and takes a step, until that succeeds or fails for good.
func (c *clusterInit) await(ctx context.Context, step func(context.Context) error) error {
	began, noted := time.Now(), ""
	notedAt := began.Add(time.Second - initNoteGap)
	for {
		c.seen = founding.Look(ctx, c.nodes, c.endpoints)
		err := c.lastingError()
		if err != nil {
			return err
		}
		if err = step(ctx); err == nil || !mayPass(err) {
			return err
		}
		if c.o.timeout == 0 && time.Since(began) > initPatience {
			return exitf(exitFailed, "gave up after %s: %w", initPatience, err)
		}
		if err.Error() != noted && time.Since(notedAt) >= initNoteGap && ctx.Err() == nil {
			noted, notedAt = err.Error(), time.Now()
			for reason := range strings.SplitSeq(noted, "\n") {
				c.o.notef("waiting: %s", plain.Line(reason))
			}
			waiting.Explained(ctx)
		}
		if wait.Sleep(ctx, initPause) != nil {
			return exitf(exitInterrupted, "interrupted; run the command again to finish. It was waiting: %s",
				cmp.Or(noted, err.Error()))
		}
	}
}

// mayPass reports whether an error may end without an operator.
func mayPass(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || fleet.HasCode(err,
		adminapi.CodeUnreachable, adminapi.CodeNotReady, adminapi.CodeUnavailable, adminapi.CodeTimeout)
}

func (c *clusterInit) lastingError() error {
	for _, n := range c.seen {
		if n.Err != nil && !mayPass(n.Err) {
			return n.Err
		}
	}
	return nil
}

func (c *clusterInit) findOrCreate(ctx context.Context) error {
	found, err := c.seen.Cluster()
	switch c.result.ClusterID = found; {
	case err != nil:
		return exitf(exitRefused, "the endpoints belong to two clusters: %s", err)
	case len(c.seen.Answered()) == 0:
		return c.seen.Silence()
	case found != "" && found == c.replace:
		return exitf(exitRefused, "--replace %s: the nodes still belong to that cluster; nothing was changed", found)
	}
	if err := c.records.check(c.seen, found, c.replace); err != nil || found != "" {
		return err
	}
	if err := cmp.Or(c.seen.Silence(), c.seen.CheckBackupKeys(), c.readAdmin()); err != nil {
		return err
	}
	result, err := c.records.create(c.seen, func() (*adminapi.InitResult, error) {
		return c.seen.Create(ctx, c.nodes, c.admin)
	})
	if err != nil {
		return err
	}
	c.result.ClusterID, c.result.Created, c.adminError = result.ClusterID, result.Created, result.AdminError
	if result.Created && c.admin != nil {
		c.result.Admin = c.admin.Name
	}
	return nil
}

func (c *clusterInit) needsAdmin() bool { return !c.forRestore && c.seen.TakesPasswords() }

// readAdmin reads the command's login once, if the cluster needs it.
func (c *clusterInit) readAdmin() error {
	if c.admin != nil || !c.needsAdmin() {
		return nil
	}
	user, password, err := c.login.UserAndPassword(c.cmd)
	if err != nil {
		return err
	} else if user == "" {
		return usagef("the nodes take passwords, so the cluster needs a first administrator: add --kafka-user NAME and " +
			"--kafka-password-file FILE, or --for-restore; no cluster was created")
	}
	if err := cmp.Or(access.CheckUser(user), access.CheckPassword(password)); err != nil {
		return usagef("the first administrator: %w", err)
	}
	admin, err := access.Credentials(user, password)
	c.admin = &admin
	return err
}

// describe waits until all nodes of a new cluster serve, or one of an existing cluster, and reads its access rules.
func (c *clusterInit) describe(ctx context.Context) error {
	at := slices.IndexFunc(c.seen, func(n founding.Node) bool { return n.Err == nil && n.Status.Ready })
	if err := c.seen.Unready(); err != nil && (c.result.Created || at < 0) {
		return err
	}
	fleet.Remember(c.result.ClusterID, fleet.KnownFrom(c.seen[at].Status))
	ctx, cancel := context.WithTimeout(ctx, fleet.AskTime)
	defer cancel()
	rules, err := adminapi.GetACLStatus.Call(ctx, c.nodes.Client(c.seen[at].Endpoint), adminapi.None{})
	if err != nil {
		return err
	}
	switch c.result.ACLMode = rules.Mode; {
	case c.result.Created:
	case c.forRestore && rules.Users+rules.ACLs > 0:
		warnf(c.cmd, "the cluster has users or ACLs, so it cannot take the restore of a whole cluster")
	case c.needsAdmin() && rules.Users == 0:
		warnf(c.cmd, "the cluster has no users: restore a backup, or run vtopctl user create NAME --admin")
	}
	return nil
}

func (c *clusterInit) draw(w io.Writer) {
	r := c.result
	if r.Created {
		fmt.Fprintf(w, "cluster %s created\n", r.ClusterID)
	} else {
		fmt.Fprintf(w, "cluster %s already exists\n", r.ClusterID)
	}
	if r.Admin != "" {
		fmt.Fprintf(w, "user %s created, with all permissions\n", plain.Text(r.Admin))
	}
	fmt.Fprintf(w, "ACL mode %s: %s\n", r.ACLMode, display.ModeMeanings[r.ACLMode])
	if r.Created && c.forRestore {
		fmt.Fprintln(w, "\nIt has no users, ACLs or topics. Continue with vtopctl restore --from STORE.")
	}
	if r.Created && len(c.records) == 0 {
		fmt.Fprintln(w, "\nNo profile has recorded its id, so this command would create another cluster on empty nodes.\n"+
			"Before a script repeats it, run vtopctl profile create.")
	}
}
