package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// target says which cluster a command is for, and why.
type target struct {
	profiles.Choice
	// err is reported only by a command that connects, so that a damaged profile does not stop the others.
	err error
	// named is true if a flag or a variable has the endpoint, and variables are those that have set any option.
	named     bool
	variables []string

	chosen, warned, announced sync.Once
}

// chooseTarget sets the options that no flag has set, from the profile and the variables.
func (o *options) chooseTarget(flags *pflag.FlagSet) {
	t := &o.target
	t.chosen.Do(func() {
		t.Choice, t.err = profiles.UserDir().Choose(profiles.Command{Flags: changedFlags(flags),
			Getenv: os.Getenv, Owns: profileOwns})
		if t.err != nil {
			t.err = usagef("%w", t.err)
		}
		for flag, option := range map[string]*string{"endpoint": &o.endpoint, "tls-cert": &o.tls.Cert,
			"tls-key": &o.tls.Key, "tls-ca": &o.tls.CA} {
			if o.flags.Changed(flag) {
				continue
			}
			if t.Profile != nil {
				*option = t.Getenv(variableFor(flag))
			}
			if flag != "endpoint" && *option != "" {
				*option = input.Path(*option)
			}
			if value := os.Getenv(variableFor(flag)); value != "" && !t.Sets(flag) && t.Getenv(variableFor(flag)) != "" {
				t.variables = append(t.variables, variableFor(flag))
			}
		}
		slices.Sort(t.variables)
		t.named = o.flags.Changed("endpoint") || !t.Sets("endpoint") && t.Getenv(variableFor("endpoint")) != ""
		if !t.named && !flags.Changed(profiles.Flag) {
			t.err = cmp.Or(t.err, refuseMisnamedEndpoint())
		}
	})
}

// refuseMisnamedEndpoint keeps a command that is meant for one cluster from reaching that of the current profile, or
// the one on this machine.
func refuseMisnamedEndpoint() error {
	if os.Getenv("VTOP_ENDPOINT") == "" {
		return nil
	}
	return usagef("VTOP_ENDPOINT is set, but vtopctl reads %s, and its other variables begin with %s too: rename it, or "+
		"unset it", variableFor("endpoint"), variablePrefix)
}

// changedFlags returns the values of the flags on the command line.
func changedFlags(flags *pflag.FlagSet) map[string]string {
	values := map[string]string{}
	flags.VisitAll(func(f *pflag.Flag) {
		if list, isList := f.Value.(pflag.SliceValue); f.Changed && isList {
			values[f.Name] = strings.Join(list.GetSlice(), ",")
		} else if f.Changed {
			values[f.Name] = f.Value.String()
		}
	})
	return values
}

// profileOwns implements profiles.Command.Owns.
func profileOwns(p *profiles.Profile, setting, value string) bool {
	known := fleet.Recall(p.ClusterID)
	own, split := known.Nodes, func(list string) []string {
		addrs, _ := splitEndpoints(list, p.Values["tls-cert"] != "") // none after an error
		return addrs
	}
	if setting == profiles.Bootstrap {
		own, split = known.Kafka, splitBootstrap
	}
	own, asked := append(own, split(p.Values[setting])...), split(value)
	if setting == profiles.Bootstrap && len(asked) == 0 { // the admin port then names them
		return true
	}
	return len(asked) > 0 && !slices.ContainsFunc(asked, func(addr string) bool { return !slices.Contains(own, addr) })
}

// splitBootstrap leaves an invalid address as it is. The command that uses it reports the error.
func splitBootstrap(list string) []string {
	addrs := input.Words(list)
	for i := range addrs {
		if addr, err := input.Address(addrs[i], "9092"); err == nil {
			addrs[i] = addr
		}
	}
	return addrs
}

// checkTarget runs before a command's first connection to any port.
func (o *options) checkTarget() error {
	if o.flags != nil {
		o.chooseTarget(o.flags)
	}
	o.target.warned.Do(func() {
		if o.target.Warning != "" && o.cmd != nil {
			warnf(o.cmd, "%s", o.target.Warning)
		}
	})
	return o.target.err
}

// profileCluster returns the id of the cluster for which the endpoint stands, if that is the endpoint of a profile.
func (t *target) profileCluster() string {
	if t.named {
		return ""
	}
	return t.ClusterID(profiles.Endpoint)
}

// newFleet chooses the nodes that may get the command's calls. A profile and the default endpoint of vtopd dev stand
// for a cluster. Any other endpoint stands for its node, because scripts use it to wait for that node.
func (o *options) newFleet(endpoints []string, id *tlsid.Identity) *fleet.Fleet {
	t := &o.target
	switch clusterID := t.ClusterID(profiles.Endpoint); {
	case clusterID == "", t.named && o.cmd != nil && o.cmd.CommandPath() == "vtopctl status": // it shows any node
	case t.named:
		return fleet.Pinned(clusterID, endpoints, nil, id)
	default:
		return fleet.Pinned(clusterID, endpoints, fleet.Recall(clusterID).Nodes, id)
	}
	if !t.named && t.Profile == nil && slices.Equal(endpoints, []string{defaultEndpoint}) {
		if known := fleet.Recall(defaultEndpoint); known.Dev && known.Lacks(o.context(), defaultEndpoint, id) {
			if others := known.Others(o.context(), endpoints, id); others != nil {
				o.notef("the node at %s is down or starting; using the other nodes of that vtopd dev", defaultEndpoint)
				return others
			}
		}
	}
	return fleet.New(endpoints, id)
}

func (o *options) notef(format string, args ...any) {
	if o.cmd != nil {
		fmt.Fprintf(o.cmd.ErrOrStderr(), "note: "+format+"\n", args...)
	}
}

// remember stores the nodes of the cluster that has responded, for the time when the endpoint does not.
func (o *options) remember(s *adminapi.Status) {
	endpoints, _ := o.endpoints()
	key := cmp.Or(o.target.profileCluster(), strings.Join(endpoints, ","))
	fleet.Remember(key, fleet.KnownFrom(s))
}

// status returns the status of the node at the endpoint, which responds even if it is not ready. If the endpoint is
// silent, it returns that error together with the status from another node, if one is known.
func (o *options) status() (*adminapi.Status, error) {
	ctx := o.context()
	s, err := once(o, o.cmd, adminapi.GetStatus, adminapi.None{})
	if t := &o.target; err == nil && o.flags.Changed(profiles.Flag) && t.named && s.ClusterID != "" &&
		t.Profile.ClusterID != "" && s.ClusterID != t.Profile.ClusterID {
		return nil, &fleet.OtherClusterError{Addr: o.opened.Endpoint(), Got: s.ClusterID, Want: t.Profile.ClusterID}
	} else if err == nil {
		o.remember(s)
		return s, nil
	}
	endpoints, _ := o.endpoints()
	id, _ := o.identity()
	known := fleet.Recall(strings.Join(endpoints, ","))
	responds := func(endpoint string) bool { return !fleet.Silent(ctx, endpoint, id) }
	if o.output == "json" || known.ClusterID == "" || o.target.profileCluster() != "" ||
		!fleet.RetryElsewhere(err) || slices.ContainsFunc(endpoints, responds) {
		return nil, err
	}
	others := known.Others(ctx, endpoints, id)
	if others == nil {
		return nil, err
	}
	s, otherErr := fleet.Ask(ctx, others, fleet.AskTime, adminapi.GetStatus, adminapi.None{})
	if otherErr != nil {
		return nil, err
	}
	return s, withHint(err, fmt.Sprintf("the status above is from %s, in the cluster that last responded there. Other "+
		"commands reach it with --endpoint %s; a profile tries all nodes (vtopctl profile create)", s.Node,
		others.Endpoint()))
}

// explain adds to an error what the choice of the cluster has to do with it.
func (t *target) explain(err error) error {
	other, isOther := errors.AsType[*fleet.OtherClusterError](err)
	switch noAdmin := fleet.HasCode(err, adminapi.CodeUnreachable, adminapi.CodeCertificate); {
	case isOther && len(t.Unknown) > 0:
		return &exitError{exitRefused, withHint(err, fmt.Sprintf("profile %s is for the latter: leave out --profile or "+
			"--endpoint", t.Profile.Name))}
	case isOther && t.Profile != nil:
		return &exitError{exitRefused, withHint(err, fmt.Sprintf("profile %s is for the latter. If that cluster was "+
			"replaced, run vtopctl profile set %[1]s --endpoint %s", t.Profile.Name, other.Addr))}
	case t.Ignored != "" && (noAdmin && t.Profile == nil || strings.Contains(hintOf(err), "--kafka-")):
		return withHint(err, hintOf(err)+fmt.Sprintf(". The current profile does not know this address, so it was "+
			"not used; if it is one of that cluster, add --profile %s", t.Ignored))
	case noAdmin && t.Sets(profiles.Endpoint) && hintOf(err) != "":
		return withHint(err, hintOf(err)+fmt.Sprintf(". The endpoint is that of profile %s: see vtopctl profile show %[1]s",
			t.Profile.Name))
	}
	return err
}
