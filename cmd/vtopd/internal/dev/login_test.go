package dev

import (
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/auth"
	"github.com/vtop-log/vtop/internal/node"
)

func TestClient_SuggestsALoginThatTheNodesAccept(t *testing.T) {
	for name, c := range map[string]struct {
		mechanism                auth.Mechanism
		args, env, flags, advice string
	}{
		"the variables of another cluster don't count": {"", "", "KAFKA_USER=ops KAFKA_PASSWORD=x", "", ""},
		"a broken variable does not stop dev":          {"", "", "SCHEMA_REGISTRY=ftp://x", "", ""},
		"no login":                                     {"SCRAM-SHA-256", "", "", "--kafka-user=alice", "--kafka-user NAME"},
		"a variable without a password": {"SCRAM-SHA-256", "", "KAFKA_USER=ops", "--kafka-user=alice",
			"--kafka-user NAME"},
		"a password in a variable": {"SCRAM-SHA-256", "--kafka-user bob", "KAFKA_PASSWORD=x", "--kafka-user=bob", ""},
		"PLAIN without TLS": {"PLAIN", "--kafka-user bob", "KAFKA_PASSWORD=x",
			"--kafka-user=bob --kafka-sasl-mechanism=PLAIN", ""},
		"no token": {"OAUTHBEARER", "", "", "--kafka-token-file=FILE", "--kafka-token-file FILE"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, variable := range strings.Fields(c.env) {
				name, value, _ := strings.Cut(variable, "=")
				t.Setenv("VTOPCTL_"+name, value)
			}
			client, cmd, l := new(Client), new(cobra.Command), new(node.Listener)
			cmd.SetContext(t.Context())
			if c.mechanism != "" {
				l.Kafka.Logins.Mechanisms = []auth.Mechanism{c.mechanism}
			}
			cmd.SetErr(io.Discard)
			client.Bind(cmd)
			if err := cmd.ParseFlags(strings.Fields(c.args)); err != nil {
				t.Fatal(err)
			}
			if err := client.Open(cmd, l); err != nil {
				t.Fatal(err)
			}
			flags, advice := strings.Join(client.kafkaFlags(), " "), client.whatToAdd()
			if flags != c.flags || !strings.Contains(advice, c.advice) || (advice == "") != (c.advice == "") {
				t.Errorf("got %q and %q, want %q and %q", flags, advice, c.flags, c.advice)
			}
		})
	}
}
