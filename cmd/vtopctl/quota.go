package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const quotaHelp = `A quota limits the bytes per second that clients may write to or read from each node; faster clients are slowed down.
It is for a user, a client id, or one client id of a user. A default applies to each name that has no quota of its own.
The most specific quota decides, as in Kafka.`

func quotaCommand(o *options) *cobra.Command {
	cmd := parentCommand("quota", "Limit how fast users and clients write and read",
		showCommand(o, "list", "List the quotas", adminapi.ListQuotas, drawQuotas), quotaSetCommand(o), quotaDeleteCommand(o))
	cmd.Long = quotaHelp
	return cmd
}

// quotaEntity holds the flags that select clients.
type quotaEntity struct {
	adminapi.QuotaEntity
	user, client string
}

func (e *quotaEntity) bind(cmd *cobra.Command) {
	cmd.Flags().StringVar(&e.user, "user", "", "name of the user")
	cmd.Flags().StringVar(&e.client, "client-id", "", "client id, as vtopctl client list shows it")
	cmd.Flags().BoolVar(&e.DefaultUser, "default-user", false, "each user without a quota of its own")
	cmd.Flags().BoolVar(&e.DefaultClientID, "default-client-id", false, "each client id without a quota of its own")
	cmd.Flags().AddFlag(aliasFlag(cmd.Flags().Lookup("client-id"), "client"))
	cmd.MarkFlagsMutuallyExclusive("user", "default-user")
	cmd.MarkFlagsMutuallyExclusive("client-id", "client", "default-client-id")
}

// parse cleans the names, unless a quota exists for exactly what was typed.
func (e *quotaEntity) parse(o *options, cmd *cobra.Command) (err error) {
	if cmd.Flags().Changed("user") {
		e.User = &e.user
	}
	if cmd.Flags().Changed("client-id") || cmd.Flags().Changed("client") {
		e.ClientID = &e.client
	}
	if e.QuotaEntity == (adminapi.QuotaEntity{}) {
		return usagef("name the clients with --user, --client-id, --default-user or --default-client-id")
	}
	quotas, err := call(o, cmd, adminapi.ListQuotas, adminapi.None{})
	if err != nil || slices.ContainsFunc(quotas, e.is) {
		return err
	}
	if e.User != nil {
		if e.user, err = input.Name(strings.TrimPrefix(input.Trim(e.user), acl.UserPrefix)); err != nil {
			return usagef("--user: %w", err)
		}
	}
	if e.client != "" { // a client may have an empty id
		if e.client, err = input.Name(e.client); err != nil {
			return usagef("--client-id: %w", err)
		}
	}
	for _, name := range []string{e.user, e.client} {
		if name == "*" || name == defaultName || name == "<default>" {
			return usagef("%s would be taken as a name: use --default-user or --default-client-id", name)
		}
		if strings.Contains(name, ",") && !strings.Contains(name, "=") { // the subject of a certificate has both
			return usagef("%q would be taken as one name: run the command once for each", name)
		}
	}
	return nil
}

func (e *quotaEntity) is(q adminapi.Quota) bool {
	same := func(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }
	return same(e.User, q.User) && same(e.ClientID, q.ClientID) && e.DefaultUser == q.DefaultUser &&
		e.DefaultClientID == q.DefaultClientID
}

func quotaSetCommand(o *options) *cobra.Command {
	var entity quotaEntity
	var produce, consume string
	cmd := &cobra.Command{
		Use: "set", Short: "Set a quota", Long: quotaHelp + "\n\nA rate that you leave out stays as it is.",
		Example: `  vtopctl quota set --user alice --produce 10MB/s --consume 50MB/s
  vtopctl quota set --client-id importer --produce 1MiB/s
  vtopctl quota set --default-user --produce 20MB/s`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			var req adminapi.QuotaRequest
			if req.Produce, err = quotaRate("produce", produce); err != nil {
				return err
			}
			if req.Consume, err = quotaRate("consume", consume); err != nil {
				return err
			}
			if req.Produce == nil && req.Consume == nil {
				return usagef("no rate to set: add --produce or --consume, such as --produce 10MB/s")
			}
			if err := entity.parse(o, cmd); err != nil {
				return err
			}
			req.QuotaEntity = entity.QuotaEntity
			warnOfUnknownQuotaUser(o, cmd, req.User)
			return show(o, cmd, adminapi.AlterQuota, req, func(w io.Writer, q *adminapi.Quota) {
				drawQuotas(w, []adminapi.Quota{*q})
			})
		},
	}
	entity.bind(cmd)
	cmd.Flags().StringVar(&produce, "produce", "", "highest `rate` of writes to each node, such as 10MB/s")
	cmd.Flags().StringVar(&consume, "consume", "", "highest `rate` of reads from each node")
	cmd.Flags().AddFlag(aliasFlag(cmd.Flags().Lookup("produce"), "producer-byte-rate"))
	cmd.Flags().AddFlag(aliasFlag(cmd.Flags().Lookup("consume"), "consumer-byte-rate"))
	return cmd
}

func quotaRate(flag, text string) (*int64, error) {
	if text == "" {
		return nil, nil
	}
	rate, err := input.Rate(text)
	if err != nil {
		return nil, usagef("--%s: %w", flag, err)
	}
	if rate <= 0 {
		return nil, usagef("--%s %s: want 1 byte per second or more; vtopctl quota delete removes a limit", flag, text)
	}
	return &rate, nil
}

func warnOfUnknownQuotaUser(o *options, cmd *cobra.Command, name *string) {
	if name == nil || acl.UserPrefix+*name == acl.Anonymous {
		return
	}
	users, err := ask(cmd.Context(), o, fleet.AskTime, adminapi.ListUsers, adminapi.None{})
	if err == nil && !slices.ContainsFunc(users, func(u adminapi.User) bool { return u.Name == *name }) {
		warnf(cmd, "user %q does not exist; the quota applies only if a certificate or a token has that name", *name)
	}
}

func quotaDeleteCommand(o *options) *cobra.Command {
	var entity quotaEntity
	var produce, consume bool
	cmd := &cobra.Command{
		Use: "delete", Short: "Delete a quota, or one of its rates",
		Example: "  vtopctl quota delete --user alice\n  vtopctl quota delete --user alice --consume",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := entity.parse(o, cmd); err != nil {
				return err
			}
			req := adminapi.QuotaRequest{QuotaEntity: entity.QuotaEntity}
			if produce || !consume {
				req.Produce = new(int64)
			}
			if consume || !produce {
				req.Consume = new(int64)
			}
			return show(o, cmd, adminapi.AlterQuota, req, func(w io.Writer, q *adminapi.Quota) {
				if q.Produce == nil && q.Consume == nil {
					fmt.Fprintln(w, "quota deleted")
				} else {
					drawQuotas(w, []adminapi.Quota{*q})
				}
			})
		},
	}
	entity.bind(cmd)
	cmd.Flags().BoolVar(&produce, "produce", false, "delete only the limit of writes")
	cmd.Flags().BoolVar(&consume, "consume", false, "delete only the limit of reads")
	return cmd
}

const defaultName = "(default)"

func drawQuotas(w io.Writer, quotas []adminapi.Quota) {
	name := func(exact *string, isDefault bool) string {
		switch {
		case isDefault:
			return defaultName
		case exact == nil:
			return ""
		}
		return recordText([]byte(*exact), defaultName)
	}
	table(w, "USER CLIENT-ID PRODUCE CONSUME", quotas, func(q adminapi.Quota) row {
		return row{name(q.User, q.DefaultUser), name(q.ClientID, q.DefaultClientID),
			quotaText(q.Produce), quotaText(q.Consume)}
	})
}

// quotaText returns "" for no limit.
func quotaText(n *int64) string {
	if n == nil {
		return ""
	}
	if rounded, _ := input.Size(humanize.Bytes(uint64(*n))); rounded == *n {
		return humanize.Bytes(uint64(*n)) + "/s"
	}
	return input.FormatSize(*n) + "/s"
}
