package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// bindSettings gives a command all flags that a profile can have. It reads them with changedFlags.
func bindSettings(cmd *cobra.Command) {
	new(clientflags.Registry).Bind(cmd)
	new(kafkaLogin).bind(cmd)
}

func profileCreateCommand(o *options) *cobra.Command {
	var fromVariables, use bool
	cmd := &cobra.Command{Use: "create NAME", Short: "Save the connection flags of this command as a profile",
		Long: `Saves the connection flags of this command as a profile, and asks the cluster for its id and its nodes.
The profile becomes the current one only with --use.`,
		Example: `  vtopctl profile create staging --endpoint 10.0.1.1,10.0.1.2 --use
  vtopctl profile create production --endpoint 10.0.0.1 --tls-cert alice.crt --tls-key alice.key --tls-ca ca.crt
  vtopctl profile create production --from-variables`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p := &profiles.Profile{Name: args[0]}
			if _, err := profiles.UserDir().Load(p.Name); profiles.CheckName(p.Name) != nil {
				return err
			} else if !errors.Is(err, profiles.ErrNotFound) {
				return exitf(exitRefused, "profile %s exists: change it with vtopctl profile set, or delete it first", p.Name)
			}
			values := changedFlags(cmd.Flags())
			if err := completeSettings(cmd, values, fromVariables); err != nil {
				return err
			}
			return saveProfile(o, cmd, p, values, use)
		}}
	cmd.Flags().BoolVar(&use, "use", false, "make it the current profile")
	cmd.Flags().BoolVar(&fromVariables, "from-variables", false, "also take the settings that are in VTOPCTL_ variables")
	bindSettings(cmd)
	return cmd
}

// completeSettings adds the variables to the flags of a new profile, or else the default endpoint.
func completeSettings(cmd *cobra.Command, values map[string]string, fromVariables bool) error {
	for _, setting := range profiles.Settings {
		if _, given := values[setting]; fromVariables && !given {
			values[setting] = os.Getenv(variableFor(setting))
		}
	}
	for _, secret := range []string{"kafka-password", "kafka-token", "schema-registry-password"} {
		if fromVariables && os.Getenv(variableFor(secret)) != "" && values[secret+"-file"] == "" {
			warnf(cmd, "%s is a secret, and is not saved; put it into a file, and set --%s-file", variableFor(secret), secret)
		}
	}
	switch {
	case values[profiles.Endpoint]+values[profiles.Bootstrap] != "":
	case cmd.Flags().Changed("endpoint"):
		return usagef("--endpoint is empty: is a variable empty?")
	case os.Getenv(variableFor("endpoint")) != "":
		return usagef("the environment has an endpoint, but the command has none: add --endpoint, or --from-variables")
	default:
		values[profiles.Endpoint] = defaultEndpoint
		return refuseMisnamedEndpoint()
	}
	return nil
}

func profileSetCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{Use: "set PROFILE", Short: "Change the settings of a profile",
		Long: `Saves the connection flags of this command in a profile. An empty value removes a setting. With a new address, or if
the profile has no cluster id yet, it takes the id of the cluster that responds.`,
		Example: `  vtopctl profile set production --kafka-user admin --kafka-password-file admin.txt
  vtopctl profile set production --schema-registry=`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := profiles.UserDir().Load(args[0])
			if err != nil {
				return profileFailure(err)
			}
			return saveProfile(o, cmd, p, changedFlags(cmd.Flags()), false)
		}}
	bindSettings(cmd)
	return cmd
}

func saveProfile(o *options, cmd *cobra.Command, p *profiles.Profile, values map[string]string, use bool) error {
	if err := applySettings(p, values); err != nil {
		return usagef("profile %s: %w", p.Name, err)
	}
	identify, address := identifyCluster, profiles.Endpoint
	if p.Values[profiles.Endpoint] == "" {
		identify, address = identifyByKafka, profiles.Bootstrap
	}
	if former := p.ClusterID; former == "" || values[address] != "" {
		if err := identify(cmd.Context(), p); cmd.Context().Err() != nil {
			return exitf(exitInterrupted, "interrupted: nothing was saved")
		} else if err != nil && former == "" {
			warnf(cmd, "the profile has no cluster id, so it accepts any cluster at its addresses: %v. When a node "+
				"responds, run vtopctl profile set %s", err, p.Name)
		} else if err != nil {
			warnf(cmd, "the profile keeps its cluster id: %v", err)
		} else if former != "" && former != p.ClusterID {
			warnf(cmd, "the profile was for cluster %s, and is now for %s; check its other settings", former, p.ClusterID)
		}
	}
	if err := profiles.UserDir().Save(p); err != nil {
		return profileFailure(err)
	}
	if use {
		if err := useProfile(o, cmd, p.Name); err != nil {
			return fmt.Errorf("profile %s is saved, but is not current: %w", p.Name, err)
		}
	}
	saved := shown(p)
	return o.print(cmd, saved, func(w io.Writer) {
		if drawProfile(w, saved); !saved.Current {
			fmt.Fprintf(w, "\nIt is not the current profile: run vtopctl profile use %s, or add --profile %[1]s to a command.\n",
				p.Name)
		}
	})
}

// applySettings changes the profile, and checks it.
func applySettings(p *profiles.Profile, values map[string]string) error {
	here, err := os.Getwd()
	if err != nil {
		return err
	}
	for _, setting := range profiles.Settings {
		value, given := values[setting]
		if !given {
			continue
		}
		if err := p.Set(setting, value, here); err != nil {
			return err
		}
		if path := p.Values[setting]; path != "" && profiles.IsPath(setting) {
			// The value is not shown, because it may be the secret itself.
			if info, err := os.Stat(path); err != nil {
				return fmt.Errorf("--%s: %w; want the name of a file", setting, errors.Unwrap(err))
			} else if !info.Mode().IsRegular() {
				return fmt.Errorf("--%s %s: want a regular file, which later commands can read again", setting, path)
			}
		}
	}
	if endpoint := p.Values[profiles.Endpoint]; endpoint != "" {
		if _, err := splitEndpoints(endpoint, p.Values["tls-cert"] != ""); err != nil {
			return err
		}
	}
	return p.Validate()
}

// identifyByKafka sets the cluster id of a profile that has no admin endpoint.
func identifyByKafka(ctx context.Context, p *profiles.Profile) error {
	ctx, cancel := context.WithTimeout(ctx, fleet.AskTime)
	defer cancel()
	choice, cmd, login := p.Alone(os.Getenv), new(cobra.Command), clientflags.Kafka{NoPrompt: true}
	cmd.SetContext(clientflags.WithEnvironment(ctx, choice.Getenv))
	login.Bind()
	options, err := login.ClientOptions(cmd)
	if err != nil {
		return err
	}
	id, err := records.Cluster{Bootstrap: login.Bootstrap, Options: options}.Identify(ctx)
	p.ClusterID = cmp.Or(id, p.ClusterID)
	return err
}

// identifyCluster sets the profile's cluster id, and remembers the nodes of that cluster.
func identifyCluster(ctx context.Context, p *profiles.Profile) error {
	own := &options{endpoint: p.Values[profiles.Endpoint],
		tls: tlsid.Files{Cert: p.Values["tls-cert"], Key: p.Values["tls-key"], CA: p.Values["tls-ca"]}}
	id, err := own.identity()
	if err != nil {
		return err
	}
	endpoints, err := own.endpoints()
	if err != nil {
		return err
	}
	s, err := fleet.Ask(ctx, fleet.New(endpoints, id), fleet.AskTime, adminapi.GetStatus, adminapi.None{})
	if err != nil {
		return err
	} else if s.ClusterID == "" {
		return fmt.Errorf("node %s is in no cluster yet", s.Node)
	}
	p.ClusterID = s.ClusterID
	fleet.Remember(s.ClusterID, fleet.KnownFrom(s))
	return nil
}
