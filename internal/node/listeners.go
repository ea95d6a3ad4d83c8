package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/kafka"
)

const maxListeners = 16

// Setter changes a setting by the name of its flag, for Config.ListenerSettings.
type Setter interface {
	Set(c *Config, name, value string) error
}

// Listener is the configuration as it applies to one Kafka listener: with its one address, and its own settings.
type Listener struct {
	Config
	// number counts from 1, as operators do.
	number int
	// differs is set if --kafka-listener-settings has changed the configuration.
	differs bool
}

func (l *Listener) Advertised() string { return cmp.Or(l.Advertise.Kafka, l.KafkaAddr) }

// name is what logs and the status call the listener.
func (l *Listener) name() string {
	if l.number == 1 {
		return "Kafka port"
	}
	return fmt.Sprintf("Kafka listener %d", l.number)
}

// explain says which listener an error is about, if its settings are not those of the flags.
func (l *Listener) explain(err error) error {
	if !l.differs {
		return err
	}
	return fmt.Errorf("listener %d, with --kafka-listener-settings: %w", l.number, err)
}

// Listeners returns one listener for each address of --kafka-addr.
func (c *Config) Listeners() ([]*Listener, error) {
	binds, advertised := input.Words(c.KafkaAddr), input.Words(c.Advertise.Kafka)
	switch {
	case len(binds) == 0 || len(binds) > maxListeners:
		return nil, fmt.Errorf("--kafka-addr %q: want 1 to %d addresses of the form HOST:PORT", c.KafkaAddr, maxListeners)
	case len(advertised) == 0:
		advertised = make([]string, len(binds))
	case len(advertised) != len(binds):
		return nil, fmt.Errorf("--kafka-advertise %q has %s and --kafka-addr %q has %d: give one for each listener, in "+
			"the same order", c.Advertise.Kafka, phrase.CountedAs(len(advertised), "address", "addresses"), c.KafkaAddr,
			len(binds))
	}
	var all []*Listener
	for i, bind := range binds {
		l := &Listener{Config: *c, number: i + 1}
		l.KafkaAddr, l.Advertise.Kafka = bind, advertised[i]
		for _, other := range all {
			if other.KafkaAddr == bind || other.Advertised() == l.Advertised() {
				return nil, fmt.Errorf("--kafka-addr, --kafka-advertise: listeners %d and %d have the same address: give "+
					"each its own", other.number, l.number)
			}
		}
		all = append(all, l)
	}
	for _, setting := range c.ListenerSettings {
		if err := applyListenerSetting(all, setting); err != nil {
			return nil, fmt.Errorf("--kafka-listener-settings %q: %w", setting, err)
		}
	}
	return all, nil
}

// applyListenerSetting changes the listener that a setting of the form NUMBER:NAME=VALUE names.
func applyListenerSetting(all []*Listener, setting string) error {
	key, value, hasValue := strings.Cut(setting, "=")
	digits, name, _ := strings.Cut(key, ":")
	number, err := strconv.Atoi(input.Trim(digits))
	name = strings.TrimPrefix(input.Trim(name), "--")
	switch {
	case err != nil || !hasValue:
		return errors.New("want NUMBER:NAME=VALUE, such as 2:kafka-sasl-mechanisms=SCRAM-SHA-256")
	case number < 1 || number > len(all):
		return fmt.Errorf("there is no listener %d: want 1 to %d, by its place in --kafka-addr", number, len(all))
	}
	l := all[number-1]
	l.differs = true
	return l.Setter.Set(&l.Config, name, input.Trim(value))
}

// checkListeners validates the address and the settings of each listener.
func (c *Config) checkListeners(refuse refuser) {
	all, err := c.Listeners()
	if err != nil {
		refuse("%w", err)
	}
	commonChecked := false
	for _, l := range all {
		if err := checkAddress("kafka", l.KafkaAddr, l.Advertise.Kafka); err != nil {
			refuse("%w", err)
		}
		if slices.Contains([]string{c.PeerBind, c.GossipBind, c.AdminAddr}, l.KafkaAddr) {
			refuse("--kafka-addr %s is also the address of the peer, gossip or admin port: choose another", l.KafkaAddr)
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

// LoadListeners reads the files of each listener. Afterwards, the TLS and login settings are in its field Kafka.
func (c *Config) LoadListeners() ([]*Listener, error) {
	if c.KafkaAddr == "" {
		return nil, nil
	}
	all, err := c.Listeners()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUsage, err)
	}
	for _, l := range all {
		if l.Kafka.TLS, err = l.loadKafkaTLS(); err != nil {
			return nil, l.explain(err)
		}
		if err := l.loadLogins(); err != nil {
			return nil, l.explain(err)
		}
	}
	return all, nil
}

// withListeners adds the settings of the loaded listeners to those that all share.
func withListeners(cfg kafka.Config, all []*Listener) kafka.Config {
	if len(all) == 0 {
		return cfg
	}
	first := all[0].Kafka
	cfg.TLS, cfg.Logins, cfg.SuperUsers = first.TLS, first.Logins, first.SuperUsers
	for _, l := range all[1:] {
		cfg.MoreListeners = append(cfg.MoreListeners, kafka.Listener{TLS: l.Kafka.TLS, Logins: l.Kafka.Logins})
	}
	return cfg
}
