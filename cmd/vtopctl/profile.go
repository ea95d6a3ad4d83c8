package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
)

const profileHelp = `A profile has the addresses, certificates and logins of one cluster. It names the files of secrets, and has none itself.
It also has the cluster's id: commands try all nodes of that cluster, and refuse a node of any other.

Flags win over --profile, that over variables, and those over the current profile. With --profile, variables don't fill
its gaps either. An endpoint of another cluster turns the current profile off.

VTOPCTL_PROFILE sets the current profile for one shell. Each profile is a file in ~/.config/vtop/profiles, or in
VTOPCTL_PROFILE_DIR.`

func profileCommand(o *options) *cobra.Command {
	cmd := parentCommand("profile", "Save the connection to each cluster under a name, and switch between them",
		profileCreateCommand(o), profileListCommand(o), profileUseCommand(o), profileShowCommand(o), profileSetCommand(o),
		profileDeleteCommand(o))
	cmd.Long = profileHelp
	cmd.Example = `  vtopctl profile create staging --endpoint 10.0.1.1,10.0.1.2
  vtopctl profile use staging
  vtopctl status --profile production`
	return cmd
}

// shownProfile is what the profile commands print.
type shownProfile struct {
	*profiles.Profile
	Current bool   `json:"current"`
	File    string `json:"file"`
	// Error says why the file can't be used.
	Error string `json:"error,omitempty"`
}

func shown(p *profiles.Profile) shownProfile {
	return shownProfile{Profile: p, Current: p.Name == currentProfile(), File: profiles.UserDir().File(p.Name)}
}

// currentProfile returns "" if none is current.
func currentProfile() string {
	name := input.Clean(os.Getenv(variableFor(profiles.Flag)))
	if name == "" {
		name, _ = profiles.UserDir().Current() // a command that connects reports the error
	}
	return name
}

// profileFailure gives an error of package profiles its exit code.
func profileFailure(err error) error {
	if errors.Is(err, profiles.ErrNotFound) || errors.As(err, new(*os.PathError)) {
		return &exitError{exitFailed, err}
	}
	return err
}

func profileListCommand(o *options) *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the profiles, and mark the current one", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			dir := profiles.UserDir()
			names, err := dir.Names()
			if err != nil {
				return profileFailure(err)
			}
			all := make([]shownProfile, len(names))
			for i, name := range names {
				p, err := dir.Load(name)
				if err != nil {
					all[i] = shown(&profiles.Profile{Name: name, Values: map[string]string{}})
					all[i].Error = err.Error()
					warnf(cmd, "%v", err)
					continue
				}
				all[i] = shown(p)
			}
			o.warnOfOverrides(cmd)
			return o.print(cmd, all, func(w io.Writer) { drawProfiles(w, all) })
		}}
}

func drawProfiles(w io.Writer, all []shownProfile) {
	if len(all) == 0 {
		fmt.Fprintln(w, "no profiles; vtopctl profile create makes one")
		return
	}
	table(w, "NAME CURRENT ENDPOINT KAFKA-USER CLUSTER", all, func(p shownProfile) row {
		current := ""
		if p.Current {
			current = "*"
		}
		return row{p.Name, current, p.Values[profiles.Endpoint], p.Values["kafka-user"], p.ClusterID}
	})
}

// warnOfOverrides names the variables that would aim the next command away from the current profile.
func (o *options) warnOfOverrides(cmd *cobra.Command) {
	choice, err := profiles.UserDir().Choose(profiles.Command{Getenv: os.Getenv, Owns: profileOwns})
	if err != nil {
		warnf(cmd, "%v", err)
	} else if choice.Warning != "" {
		warnf(cmd, "%s", choice.Warning)
	}
}

func profileUseCommand(o *options) *cobra.Command {
	var none bool
	cmd := &cobra.Command{Use: "use [PROFILE]", Short: "Make a profile the current one, in all of your shells",
		Example: "  vtopctl profile use staging\n  vtopctl profile use --none", Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if none == (len(args) == 1) || slices.Contains(args, "") {
				return usagef("want the name of a profile, or --none; see vtopctl profile list")
			}
			name := append(args, "")[0]
			if err := useProfile(o, cmd, name); err != nil {
				return err
			}
			return o.print(cmd, map[string]string{"current": name}, func(w io.Writer) {
				if none {
					fmt.Fprintln(w, "no profile is current")
				} else {
					fmt.Fprintf(w, "the current profile is %s\n", name)
				}
			})
		}}
	cmd.Flags().BoolVar(&none, "none", false, "use no profile, so that commands go to "+defaultEndpoint)
	return cmd
}

// checkUsable refuses to make a profile the current one if that would have no effect in this shell.
func checkUsable(name string) error {
	variable := variableFor(profiles.Flag)
	if other := input.Clean(os.Getenv(variable)); other != "" && other != name {
		return usagef("%s=%s would still choose the profile in this shell: unset it first", variable, other)
	}
	return nil
}

func useProfile(o *options, cmd *cobra.Command, name string) error {
	if err := checkUsable(name); err != nil {
		return err
	}
	if err := profiles.UserDir().Use(name); err != nil {
		return profileFailure(err)
	}
	o.warnOfOverrides(cmd)
	return nil
}

func profileShowCommand(o *options) *cobra.Command {
	return &cobra.Command{Use: "show [PROFILE]", Short: "Show the settings of a profile, or of the current one",
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := currentProfile()
			if len(args) > 0 {
				name = args[0]
			} else if o.flags.Changed(profiles.Flag) {
				name = o.target.Profile.Name
			} else if name == "" {
				return exitf(exitFailed, "no profile is current; see vtopctl profile list")
			}
			p, err := profiles.UserDir().Load(name)
			if err != nil {
				return profileFailure(err)
			}
			if name == currentProfile() {
				o.warnOfOverrides(cmd)
			}
			return o.print(cmd, shown(p), func(w io.Writer) { drawProfile(w, shown(p)) })
		}}
}

func drawProfile(w io.Writer, p shownProfile) {
	current := ""
	if p.Current {
		current = " (current)"
	}
	fmt.Fprintf(w, "profile %s%s, in %s\ncluster %s\n\n", p.Name, current, plain.Line(p.File),
		plain.Line(orDash(p.ClusterID)))
	set := slices.DeleteFunc(slices.Clone(profiles.Settings), func(name string) bool { return p.Values[name] == "" })
	table(w, "SETTING VALUE", set, func(name string) row { return row{name, p.Values[name]} })
}

func profileDeleteCommand(o *options) *cobra.Command {
	return &cobra.Command{Use: "delete PROFILE", Short: "Delete a profile, but not the files that it names",
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := profiles.UserDir()
			err := dir.Delete(args[0])
			text := "deleted profile " + args[0]
			if current, _ := dir.Current(); current == args[0] && (err == nil || errors.Is(err, profiles.ErrNotFound)) {
				err, text = dir.Use(""), text+"; no profile is current now, so commands go to "+defaultEndpoint
			}
			if err != nil {
				return profileFailure(err)
			}
			return o.print(cmd, map[string]string{"deleted": args[0]}, func(w io.Writer) { fmt.Fprintln(w, text) })
		}}
}

func completeProfiles(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	names, _ := profiles.UserDir().Names() // a shell has no place for the error
	return names, cobra.ShellCompDirectiveNoFileComp
}
