package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// flagKinds says which flags take the name of a node, a topic, a group, a client, a user or a principal.
var flagKinds = map[string]string{
	"node": "NODE", "replace": "NODE", "source": "NODE", "from": "NODE", "to": "NODE", "topic": "TOPIC",
	"group": "GROUP", "user": "USER", "kafka-user": "USER", "client-id": "CLIENT",
	"principal": "PRINCIPAL", "allow-principal": "PRINCIPAL", "deny-principal": "PRINCIPAL",
}

// addCompletion sets up shell completion for cmd and all commands below it. The placeholders in a command's usage line
// (TOPIC, TOPIC/N, NODE, GROUP, USER, PRINCIPAL, IMPORT) determine which names are offered for each argument.
func (o *options) addCompletion(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		o.addCompletion(sub)
	}
	for flag, kind := range flagKinds {
		if _, done := cmd.GetFlagCompletionFunc(flag); done || cmd.Flag(flag) == nil {
			continue
		}
		completeFlag(cmd, flag, func(c *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
			return o.complete(c.Context(), kind, prefix)
		})
	}
	if cmd.ValidArgsFunction != nil { // the help command offers commands and topics
		return
	}
	cmd.ValidArgsFunction = func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		return o.complete(c.Context(), placeholder(c.Use, len(args)), prefix)
	}
}

func completeFlag(cmd *cobra.Command, flag string, f cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(flag, f); err != nil {
		panic(err)
	}
}

// completeWords offers fixed words for a flag.
func completeWords(cmd *cobra.Command, flag string, words ...string) {
	completeFlag(cmd, flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
}

// placeholder returns the word of a usage line that describes argument n, counted from 0, without brackets. It is
// empty if the command takes fewer arguments.
func placeholder(use string, n int) string {
	use, _, _ = strings.Cut(use, "--")
	for i, word := range strings.Fields(use)[1:] {
		if i == n || strings.Contains(word, "...") {
			return strings.Trim(word, "[].")
		}
	}
	return ""
}

// complete returns the names that fit a placeholder and start with prefix. It returns no names if no node responds: a
// shell has no place to show the error.
func (o *options) complete(ctx context.Context, kind, prefix string) ([]string, cobra.ShellCompDirective) {
	var names []string
	switch {
	case kind == "PATH":
		return nil, cobra.ShellCompDirectiveDefault
	case kind == "PROFILE":
		names, _ = completeProfiles(nil, nil, "")
	case kind == "IMPORT":
		if all, err := ask(ctx, o, fleet.AskTime, adminapi.ListImports, adminapi.ImportsRequest{}); err == nil {
			for _, i := range all.Imports {
				names = append(names, i.Name)
			}
		}
	case kind == "NODE", kind == "OLD", kind == "NEW":
		nodes, _ := ask(ctx, o, fleet.AskTime, adminapi.ListNodes, adminapi.None{})
		for _, n := range nodes {
			names = append(names, n.Name)
		}
	case kind == "CLIENT":
		if found, err := ask(ctx, o, fleet.AskTime, adminapi.ListClients,
			adminapi.ClientsRequest{Recent: true}); err == nil {
			for _, c := range found.Clients {
				if c.ClientID != "" && plain.Safe(c.ClientID) && !slices.Contains(names, c.ClientID) {
					names = append(names, c.ClientID)
				}
			}
		}
	case kind == "GROUP":
		groups, _ := ask(ctx, o, fleet.AskTime, adminapi.ListGroups, adminapi.None{})
		for _, g := range groups {
			if plain.Safe(g.Group) {
				names = append(names, g.Group)
			}
		}
	case kind == "TRANSACTIONAL-ID":
		found, _ := ask(ctx, o, fleet.AskTime, adminapi.ListTransactions, adminapi.TransactionsRequest{All: true})
		for _, t := range found {
			names = append(names, t.ID)
		}
	case kind == "USER", kind == "PRINCIPAL":
		users, _ := ask(ctx, o, fleet.AskTime, adminapi.ListUsers, adminapi.None{})
		for _, u := range users {
			if kind == "PRINCIPAL" {
				u.Name = acl.UserPrefix + u.Name
			}
			names = append(names, u.Name)
		}
	case strings.Contains(kind, "TOPIC"), kind == "SOURCE":
		// Where the range number is optional, offer ranges only after the slash.
		ranges := strings.Contains(kind, "TOPIC/N") || strings.Contains(kind, "/N") && strings.Contains(prefix, "/")
		topics, _ := ask(ctx, o, fleet.AskTime, adminapi.ListTopics, adminapi.None{})
		for _, t := range topics {
			if !ranges {
				names = append(names, t.Name)
				continue
			}
			for n := range int32(t.Ranges) {
				names = append(names, display.RangeName(t.Name, n))
			}
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, prefix) || !plain.Safe(name) // the shell would print it
	})
	return names, cobra.ShellCompDirectiveNoFileComp
}
