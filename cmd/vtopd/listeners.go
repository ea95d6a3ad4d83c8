package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/cmd/internal/cli"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/node"
)

// listenerFlags are the settings that one Kafka listener can have for itself.
var listenerFlags = []string{
	"kafka-tls-cert", "kafka-tls-key", "kafka-tls-ca", "kafka-client-auth", "kafka-principal-rules",
	"kafka-sasl-mechanisms", "kafka-allow-anonymous", "kafka-allow-plaintext", "kafka-sasl-plain-without-tls",
	"kafka-max-reauth", "oauth-jwks", "oauth-jwks-ca", "oauth-issuer", "oauth-audience", "oauth-principal-claim",
}

// byListenerFlags implements node.Setter.
type byListenerFlags struct{}

func (byListenerFlags) Set(c *node.Config, name, value string) error {
	if !slices.Contains(listenerFlags, name) {
		return fmt.Errorf("a listener has no setting %q: want one of %s", name, strings.Join(listenerFlags, ", "))
	}
	changed, flags := config{Config: *c}, pflag.NewFlagSet("listener", pflag.ContinueOnError)
	bindFlags(flags, &changed)
	err := setFlag(flags.Lookup(name), value)
	*c = changed.Config
	return err
}

// nextListenerSetting matches the comma before a setting. Other commas belong to a value.
var nextListenerSetting = regexp.MustCompile(`[,\n]\s*\d+\s*:\s*[\w-]+\s*=`)

func splitListenerSettings(text string) (settings []string) {
	for text = input.Clean(text); text != ""; {
		at := nextListenerSetting.FindStringIndex(text)
		if at == nil {
			return append(settings, text)
		}
		settings, text = append(settings, input.Trim(text[:at[0]])), input.Trim(text[at[0]+1:])
	}
	return settings
}

// repeatedListenerSettings returns the values that a later one for the same listener and name replaces.
func repeatedListenerSettings(settings []string) (repeats []cli.Repeat) {
	used := map[string]string{}
	for _, setting := range slices.Backward(settings) {
		key, value, _ := strings.Cut(setting, "=")
		flag := "kafka-listener-settings " + strings.NewReplacer(" ", "", "--", "").Replace(key)
		if last, repeated := used[flag]; !repeated {
			used[flag] = value
		} else if input.Trim(value) != input.Trim(last) {
			repeats = append(repeats, cli.Repeat{Flag: flag, UsedFlag: flag, Ignored: cli.Redact(flag, value),
				Used: cli.Redact(flag, last)})
		}
	}
	return repeats
}
