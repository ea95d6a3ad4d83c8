package main

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/kafka"
)

const maxListeners = 16

// listenerFlags are the settings that one Kafka listener can have for itself.
var listenerFlags = []string{
	"kafka-tls-cert", "kafka-tls-key", "kafka-tls-ca", "kafka-client-auth", "kafka-principal-rules",
	"kafka-sasl-mechanisms", "kafka-allow-anonymous", "kafka-allow-plaintext", "kafka-sasl-plain-without-tls",
	"kafka-max-reauth", "oauth-jwks", "oauth-jwks-ca", "oauth-issuer", "oauth-audience", "oauth-principal-claim",
}

// listener is the configuration as it applies to one Kafka listener: with its one address, and its own settings.
type listener struct {
	config
	// number counts from 1, as operators do.
	number int
	// differs is set if --kafka-listener-settings has changed the configuration.
	differs bool
}

func (l *listener) advertised() string { return cmp.Or(l.Advertise.Kafka, l.kafkaAddr) }

// name is what logs and the status call the listener.
func (l *listener) name() string {
	if l.number == 1 {
		return "Kafka port"
	}
	return fmt.Sprintf("Kafka listener %d", l.number)
}

// explain says which listener an error is about, if its settings are not those of the flags.
func (l *listener) explain(err error) error {
	if !l.differs {
		return err
	}
	return fmt.Errorf("listener %d, with --kafka-listener-settings: %w", l.number, err)
}

// listeners returns one listener for each address of --kafka-addr.
func (c *config) listeners() ([]*listener, error) {
	binds, advertised := input.Words(c.kafkaAddr), input.Words(c.Advertise.Kafka)
	switch {
	case len(binds) == 0 || len(binds) > maxListeners:
		return nil, fmt.Errorf("--kafka-addr %q: want 1 to %d addresses of the form HOST:PORT", c.kafkaAddr, maxListeners)
	case len(advertised) == 0:
		advertised = make([]string, len(binds))
	case len(advertised) != len(binds):
		return nil, fmt.Errorf("--kafka-advertise %q has %d addresses and --kafka-addr %q has %d: give one for each "+
			"listener, in the same order", c.Advertise.Kafka, len(advertised), c.kafkaAddr, len(binds))
	}
	var all []*listener
	for i, bind := range binds {
		l := &listener{config: *c, number: i + 1}
		l.kafkaAddr, l.Advertise.Kafka = bind, advertised[i]
		for _, other := range all {
			if other.kafkaAddr == bind || other.advertised() == l.advertised() {
				return nil, fmt.Errorf("--kafka-addr, --kafka-advertise: listeners %d and %d have the same address: give "+
					"each its own", other.number, l.number)
			}
		}
		all = append(all, l)
	}
	for _, setting := range c.listenerSettings {
		if err := applyListenerSetting(all, setting); err != nil {
			return nil, fmt.Errorf("--kafka-listener-settings %q: %w", setting, err)
		}
	}
	return all, nil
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

// applyListenerSetting changes the listener that a setting of the form NUMBER:NAME=VALUE names.
func applyListenerSetting(all []*listener, setting string) error {
	key, value, hasValue := strings.Cut(setting, "=")
	digits, name, _ := strings.Cut(key, ":")
	number, err := strconv.Atoi(input.Trim(digits))
	name = strings.TrimPrefix(input.Trim(name), "--")
	switch {
	case err != nil || !hasValue:
		return errors.New("want NUMBER:NAME=VALUE, such as 2:kafka-sasl-mechanisms=SCRAM-SHA-256")
	case number < 1 || number > len(all):
		return fmt.Errorf("there is no listener %d: want 1 to %d, by its place in --kafka-addr", number, len(all))
	case !slices.Contains(listenerFlags, name):
		return fmt.Errorf("a listener has no setting %q: want one of %s", name, strings.Join(listenerFlags, ", "))
	}
	l, flags := all[number-1], pflag.NewFlagSet("listener", pflag.ContinueOnError)
	bindFlags(flags, &l.config)
	l.listenerSettings, l.differs = nil, true
	return setFlag(flags.Lookup(name), input.Trim(value))
}

// checkListeners validates the address and the settings of each listener.
func (c *config) checkListeners(refuse refuser) {
	all, err := c.listeners()
	if err != nil {
		refuse("%w", err)
	}
	commonChecked := false
	for _, l := range all {
		if err := checkAddress("kafka", l.kafkaAddr, l.Advertise.Kafka); err != nil {
			refuse("%w", err)
		}
		if slices.Contains([]string{c.PeerBind, c.GossipBind, c.adminAddr}, l.kafkaAddr) {
			refuse("--kafka-addr %s is also the address of the peer, gossip or admin port: choose another", l.kafkaAddr)
		}
		if !l.differs && commonChecked {
			continue
		}
		commonChecked = commonChecked || !l.differs
		refuseHere := func(format string, args ...any) { refuse("%w", l.explain(fmt.Errorf(format, args...))) }
		l.checkKafkaTLS(refuseHere)
		l.checkLogins(refuseHere)
	}
}

// loadListeners reads the files of each listener. Afterwards, the TLS and login settings are in its field kafka.
func (c *config) loadListeners() ([]*listener, error) {
	all, err := c.listeners()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errUsage, err)
	}
	for _, l := range all {
		if l.kafka.TLS, err = l.loadKafkaTLS(); err != nil {
			return nil, c.sources.explain(l.explain(err))
		}
		if err := l.loadLogins(); err != nil {
			return nil, l.explain(err)
		}
	}
	return all, nil
}

// withListeners adds the settings of the loaded listeners to those that all share.
func withListeners(cfg kafka.Config, all []*listener) kafka.Config {
	first := all[0].kafka
	cfg.TLS, cfg.Logins, cfg.SuperUsers = first.TLS, first.Logins, first.SuperUsers
	for _, l := range all[1:] {
		cfg.MoreListeners = append(cfg.MoreListeners, kafka.Listener{TLS: l.kafka.TLS, Logins: l.kafka.Logins})
	}
	return cfg
}
