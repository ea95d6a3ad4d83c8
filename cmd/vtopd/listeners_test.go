package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestListeners_EachGetsItsAddressAndSettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "vtopd.toml")
	if err := os.WriteFile(file, []byte(`kafka-addr = ["127.0.0.1:1", "0.0.0.0:2"]
kafka-advertise = ["in:1", "out:2"]
kafka-listener-settings = ["2:kafka-sasl-mechanisms=SCRAM-SHA-256, SCRAM-SHA-512", "2:kafka-max-reauth=1h"]
`), 0o600); err != nil {
		t.Fatal(err)
	}
	addresses := []string{"--kafka-addr", "127.0.0.1:1, 0.0.0.0:2", "--kafka-advertise", "in:1,out:2"}
	for name, given := range map[string]struct {
		env  map[string]string
		args []string
	}{
		"flags": {nil, append([]string{"--kafka-listener-settings", "2:kafka-sasl-mechanisms=SCRAM-SHA-256,SCRAM-SHA-512",
			"--kafka-listener-settings", "2:kafka-max-reauth=1h"}, addresses...)},
		"variable": {map[string]string{"VTOP_KAFKA_LISTENER_SETTINGS": "2:kafka-max-reauth=1h, " +
			"2:kafka-sasl-mechanisms=SCRAM-SHA-256,SCRAM-SHA-512"}, addresses},
		"exception": {nil, append([]string{"--kafka-sasl-mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512", "--kafka-max-reauth",
			"1h", "--kafka-listener-settings", "1:kafka-sasl-mechanisms=,1:kafka-max-reauth=0"}, addresses...)},
		"file": {nil, []string{"--config", file}},
	} {
		c, err := loadArgs(t, given.env, given.args...)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		all, err := c.LoadListeners()
		got := ""
		for _, l := range all {
			got += fmt.Sprintln(l.KafkaAddr, l.Advertised(), l.Kafka.Logins.Mechanisms, l.Kafka.Logins.MaxReauth)
		}
		if want := "127.0.0.1:1 in:1 [] 0s\n0.0.0.0:2 out:2 [SCRAM-SHA-256 SCRAM-SHA-512] 1h0m0s\n"; got != want {
			t.Errorf("%s: got %q (%v), want %q", name, got, err, want)
		}
	}
}

func TestListeners_RefusedSettings(t *testing.T) {
	const two = "--kafka-addr 127.0.0.1:1,127.0.0.1:2 "
	for args, want := range map[string]string{
		two + "--kafka-advertise a:1":                                   "one for each listener",
		two + "--peer-addr 127.0.0.1:2":                                 "also the address",
		two + "--kafka-advertise a:1,a:1":                               "the same address",
		"--kafka-addr 127.0.0.1:1,0.0.0.0:2":                            "--kafka-advertise",
		two + "--kafka-listener-settings 3:kafka-max-reauth=1h":         "there is no listener 3",
		two + "--kafka-listener-settings kafka-max-reauth=1h":           "want NUMBER:NAME=VALUE",
		two + "--kafka-listener-settings 2:data-dir=x":                  `no setting "data-dir"`,
		two + "--kafka-listener-settings 2:kafka-sasl-mechanisms=PLAIN": "listener 2, with",
	} {
		if _, err := loadArgs(t, nil, strings.Fields(args)...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", args, err, want)
		}
	}
}

func FuzzListenerSettings(f *testing.F) {
	f.Add("2:kafka-sasl-mechanisms=PLAIN,SCRAM-SHA-256, 1:kafka-tls-cert=")
	f.Fuzz(func(t *testing.T, text string) {
		c := defaults()
		c.KafkaAddr, c.ListenerSettings = "a:1,a:2", splitListenerSettings(text)
		if all, err := c.Listeners(); err == nil && (all[0].KafkaAddr != "a:1" || all[1].DataDir != c.DataDir) {
			t.Errorf("%q changed a setting that listeners share", text)
		}
	})
}
