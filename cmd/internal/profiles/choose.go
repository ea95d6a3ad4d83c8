package profiles

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
)

// Flag selects a profile for one command.
const Flag = "profile"

const variablePrefix = "VTOPCTL_"

func variableOf(setting string) string { return cli.Variable(variablePrefix, setting) }

// These settings have variables, but no flags and no place in a profile.
const (
	kafkaPassword    = "kafka-password"
	kafkaToken       = "kafka-token"
	registryPassword = "schema-registry-password"
)

var (
	kafkaLogin    = []string{"kafka-user", "kafka-password-file", "kafka-token-file", "kafka-sasl-mechanism"}
	registryLogin = []string{"schema-registry-user", "schema-registry-password-file", "schema-registry-token-file"}
)

// displaces has, for a setting that overrides the profile, the settings of the profile that belong to the old value.
var displaces = map[string][]string{
	"kafka-user":                 {"kafka-password-file", "kafka-token-file"},
	"kafka-token-file":           {"kafka-user", "kafka-password-file", "kafka-sasl-mechanism"},
	kafkaToken:                   kafkaLogin,
	kafkaPassword:                {"kafka-password-file"},
	Registry:                     registryLogin,
	"schema-registry-user":       registryLogin,
	"schema-registry-token-file": registryLogin,
	registryPassword:             {"schema-registry-password-file"},
}

// Command is what a command was started with.
type Command struct {
	// Flags has the values of the flags that were given.
	Flags  map[string]string
	Getenv func(variable string) string
	// Owns reports whether all addresses in a value of Endpoint or Bootstrap are known as those of a profile's cluster.
	Owns func(p *Profile, setting, value string) bool
}

// Choice is the result of Choose.
type Choice struct {
	// Profile is nil if the command uses none. It has only the settings that are in effect.
	Profile *Profile
	// Ignored names the current profile, if the command has an address that is not known as one of its cluster.
	Ignored string
	// Warning names the variables that aim the command away from the current profile.
	Warning string
	// Unknown has Endpoint or Bootstrap, if --profile comes with such addresses that are not known as its cluster's.
	Unknown []string

	getenv func(string) string
	// pinned has the settings whose addresses must lead to the profile's cluster.
	pinned []string
}

// ClusterID returns the cluster that the addresses of Endpoint or Bootstrap must lead to, or "" for any. That includes
// the addresses in a flag or a variable, if they have kept the profile in effect.
func (c Choice) ClusterID(setting string) string {
	if !slices.Contains(c.pinned, setting) {
		return ""
	}
	return c.Profile.ClusterID
}

// Getenv replaces os.Getenv for the defaults of flags.
func (c Choice) Getenv(variable string) string {
	for setting, value := range c.values() {
		if variableOf(setting) == variable {
			return value
		}
	}
	return c.getenv(variable)
}

// HasKafkaLogin reports whether the profile provides a part of a login for the Kafka ports.
func (c Choice) HasKafkaLogin() bool { return slices.ContainsFunc(kafkaLogin, c.Sets) }

// Sets reports whether the profile provides the setting.
func (c Choice) Sets(setting string) bool { return c.values()[setting] != "" }

func (c Choice) values() map[string]string {
	if c.Profile == nil {
		return nil
	}
	return c.Profile.Values
}

// Choose decides where the settings of a command come from. Flags win over --profile, that over variables, and those
// over the current profile. Three rules keep the settings of two clusters apart:
//
//  1. With --profile, variables don't even fill its gaps. Only a secret may, if the profile has the rest of its login.
//     Addresses in flags must lead to its cluster.
//  2. An endpoint that is not a node of the current profile's cluster turns that profile off. Such Kafka addresses
//     leave only its settings for the admin port.
//  3. A setting that overrides the profile also removes the settings that depend on it; see displaces.
//
// VTOPCTL_PROFILE names the current profile of one shell. If another variable contradicts it, neither wins.
func (d Dir) Choose(cmd Command) (Choice, error) {
	if name, given := cmd.Flags[Flag]; given {
		return d.chooseNamed(cmd, input.Clean(name))
	}
	none := Choice{getenv: cmd.Getenv}
	p, err := d.current(cmd)
	_, named := cmd.override(Endpoint)
	switch {
	case err != nil && named && cmd.Getenv(variableOf(Flag)) == "":
		none.Warning = "ignoring the current profile: " + err.Error()
		return none, nil
	case err != nil || p == nil:
		return none, err
	}
	choice := Choice{Profile: cmd.reduce(p), getenv: cmd.Getenv, pinned: cmd.pinned(p)}
	if cmd.foreign(p, Endpoint) {
		choice = Choice{Ignored: p.Name, getenv: cmd.Getenv}
	} else if cmd.foreign(p, Bootstrap) {
		choice.Ignored = p.Name
		maps.DeleteFunc(choice.Profile.Values, func(setting, _ string) bool {
			return setting != Endpoint && !strings.HasPrefix(setting, "tls-")
		})
	}
	if variables := cmd.contradictions(p); len(variables) > 0 {
		choice.Warning = fmt.Sprintf("%s %s the current profile %s; unset %s, or add --profile %[3]s",
			phrase.AllOf(variables), phrase.Plural(len(variables), "overrides", "override"), p.Name,
			phrase.Plural(len(variables), "it", "them"))
		if cmd.Getenv(variableOf(Flag)) != "" {
			return none, fmt.Errorf("%s=%s contradicts %s: unset one, or add --profile %[2]s", variableOf(Flag), p.Name,
				phrase.AllOf(variables))
		}
	}
	return choice, nil
}

func (d Dir) chooseNamed(cmd Command, name string) (Choice, error) {
	if name == "" {
		return Choice{getenv: cmd.Getenv}, errors.New("--profile is empty: is a variable empty?")
	}
	p, err := d.Load(name)
	if err != nil {
		return Choice{getenv: cmd.Getenv}, err
	}
	choice := cmd.only(p)
	if p.ClusterID == "" && len(choice.Unknown) > 0 {
		return Choice{getenv: cmd.Getenv}, fmt.Errorf("profile %s has no cluster id, so --%s may lead to another cluster: "+
			"leave out one of the two flags, or record the id with vtopctl profile set %[1]s", p.Name, choice.Unknown[0])
	}
	return choice, nil
}

// Alone returns the choice of a command that has only the flag --profile.
func (p *Profile) Alone(getenv func(string) string) Choice { return Command{Getenv: getenv}.only(p) }

// only applies rule 1 of Choose.
func (c Command) only(p *Profile) Choice {
	getenv := c.Getenv
	c.Getenv = func(string) string { return "" }
	choice := Choice{Profile: c.reduce(p), pinned: []string{Endpoint, Bootstrap}}
	for _, setting := range choice.pinned {
		if c.foreign(p, setting) {
			choice.Unknown = append(choice.Unknown, setting)
		}
	}
	choice.getenv = func(variable string) string {
		has := func(setting string) bool { return c.Flags[setting]+choice.Profile.Values[setting] != "" }
		switch setting := strings.ToLower(strings.ReplaceAll(strings.TrimPrefix(variable, variablePrefix), "_", "-")); {
		case slices.Contains(Settings, setting),
			setting == kafkaToken && !strings.EqualFold(p.Values["kafka-sasl-mechanism"], "OAUTHBEARER"),
			setting == registryPassword && !has("schema-registry-user"):
			return ""
		}
		return getenv(variable)
	}
	return choice
}

// current returns nil if no profile is current.
func (d Dir) current(cmd Command) (_ *Profile, err error) {
	name, remedy := input.Clean(cmd.Getenv(variableOf(Flag))), variableOf(Flag)+" names it"
	if name == "" {
		remedy = "it is the current profile: vtopctl profile use selects another one, or --none"
		if name, err = d.Current(); name == "" {
			return nil, err
		}
	}
	p, err := d.Load(name)
	if err != nil {
		return nil, fmt.Errorf("%w (%s)", err, remedy)
	}
	return p, nil
}

// override returns the value that a flag or a variable gives to a setting.
func (c Command) override(setting string) (value string, set bool) {
	if value, set = c.Flags[setting]; set {
		return value, true
	}
	value = input.Clean(c.Getenv(variableOf(setting)))
	return value, value != ""
}

// foreign reports whether the command overrides a setting with servers that are not known as those of the profile.
func (c Command) foreign(p *Profile, setting string) bool {
	value, set := c.override(setting)
	return set && value != p.Values[setting] && (setting == Registry || !c.Owns(p, setting, value))
}

func (c Command) pinned(p *Profile) []string {
	if c.foreign(p, Endpoint) {
		return nil
	} else if c.foreign(p, Bootstrap) {
		return []string{Endpoint}
	}
	return []string{Endpoint, Bootstrap}
}

// reduce returns the profile without the settings that the command overrides.
func (c Command) reduce(p *Profile) *Profile {
	left := &Profile{Name: p.Name, ClusterID: p.ClusterID, FirstDisk: p.FirstDisk, Values: maps.Clone(p.Values)}
	for _, setting := range append([]string{kafkaPassword, kafkaToken, registryPassword}, Settings...) {
		value, set := c.override(setting)
		if !set {
			continue
		}
		if delete(left.Values, setting); value != p.Values[setting] {
			maps.DeleteFunc(left.Values, func(other, _ string) bool { return slices.Contains(displaces[setting], other) })
		}
	}
	if c.foreign(p, Endpoint) {
		delete(left.Values, Bootstrap)
	}
	return left
}

// contradictions returns the variables that name other servers than the profile does.
func (c Command) contradictions(p *Profile) (variables []string) {
	if _, given := c.Flags[Endpoint]; given && c.foreign(p, Endpoint) {
		return nil // the profile is off
	}
	for _, setting := range []string{Endpoint, Bootstrap, Registry} {
		if _, given := c.Flags[setting]; !given && c.foreign(p, setting) {
			variables = append(variables, variableOf(setting))
		}
	}
	return variables
}
