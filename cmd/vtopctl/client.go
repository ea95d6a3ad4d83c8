package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func clientCommand(o *options) *cobra.Command {
	return parentCommand("client", "List the Kafka clients, and what they write and read", clientListCommand(o))
}

func clientListCommand(o *options) *cobra.Command {
	var req adminapi.ClientsRequest
	var user string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the connected Kafka clients with their topics and rates",
		Long: `Lists the Kafka clients that are connected to any node, the busiest first, with one row for each of their topics.
Connections with the same user, host, client id and software count as one client. Clients choose their id and the name
of their software themselves. Rates are averages over ten seconds; -o json also has totals.`,
		Example: `  vtopctl client list
  vtopctl client list --topic orders --recent    # its writers and readers, also those that have disconnected`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			found, err := call(o, cmd, adminapi.ListClients, req)
			if err != nil {
				return err
			}
			if name := strings.TrimPrefix(input.Trim(user), acl.UserPrefix); name != "" {
				found.Clients = slices.DeleteFunc(found.Clients, func(c adminapi.KafkaClient) bool {
					return c.Principal != acl.UserPrefix+name
				})
			}
			drawSilent(cmd.ErrOrStderr(), found.Silent)
			return o.print(cmd, found.Clients, func(w io.Writer) {
				drawClients(w, found.Clients, time.Now())
				if len(found.Clients) == 0 && !req.Recent {
					fmt.Fprintln(w, "no such client is connected; --recent adds those that have disconnected")
				} else if !req.Recent {
					fmt.Fprintln(cmd.ErrOrStderr(), "note: --recent adds the clients that have disconnected")
				}
			})
		},
	}
	cmd.Flags().StringVar(&req.Topic, "topic", "", "only the clients that write or read this topic")
	cmd.Flags().StringVar(&user, "user", "", "only the clients of this user")
	cmd.Flags().BoolVar(&req.Recent, "recent", false, "add the writers and readers that disconnected in the last hour")
	return cmd
}

func drawClients(w io.Writer, clients []adminapi.KafkaClient, now time.Time) {
	var rows []row
	for _, c := range clients {
		connections := fmt.Sprint(c.Connections)
		if c.Connections == 0 {
			connections = "left " + max(0, now.Sub(c.LastRequest)).Round(time.Second).String() + " ago"
		}
		who := row{c.ClientID, strings.TrimPrefix(c.Principal, acl.UserPrefix), c.Host,
			strings.TrimSpace(c.Software + " " + c.SoftwareVersion), connections}
		if len(c.Topics) == 0 {
			rows = append(rows, slices.Concat(who, row{"", "", ""}))
		}
		for _, t := range c.Topics {
			var writes, reads string
			if t.Writes {
				writes = display.BytesPerSecond(t.ProducedBytes)
			}
			if t.Reads {
				reads = display.BytesPerSecond(t.FetchedBytes)
			}
			rows = append(rows, slices.Concat(who, row{t.Topic, writes, reads}))
		}
		if c.TopicsOmitted {
			rows = append(rows, slices.Concat(who, row{"(more)", "?", "?"}))
		}
	}
	table(w, "CLIENT USER HOST SOFTWARE CONNECTIONS TOPIC WRITES READS", rows, func(r row) row { return r })
}
