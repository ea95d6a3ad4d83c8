package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

// A Kafka client chooses the names in a refusal. The suggested command must allow only that request.
func TestRemedy_IsSafeToPaste(t *testing.T) {
	const add = "vtopctl acl add --allow-principal User:ann --operation Read "
	for _, c := range []struct{ kind, name, want string }{
		{"Topic", "orders", add + "--topic orders"},
		{"Group", "a'; reboot", add + `--group 'a'\''; reboot'`},
		{"Group", "*", "# "},
		{"Topic", "orders,payments", "# "},
		{"Group", "a\nreboot", "# "},
		{"Group", "shortened...", "# "},
	} {
		got := remedy(adminapi.Refusal{Principal: "User:ann", Operation: "Read", ResourceType: c.kind, Name: c.name})
		if !strings.HasPrefix(got, c.want) || strings.Contains(got, "\n") {
			t.Errorf("%s %q: got %q, want one line that starts with %q", c.kind, c.name, got, c.want)
		}
	}
}

func TestACLFlags_ExpandAsInKafka(t *testing.T) {
	for args, want := range map[string]string{
		"--allow-principal ann --producer --topic a":           "Allow Write a, Allow Create a, Allow Describe a",
		"--allow-principal ann --consumer --topic a --group g": "Allow Read a, Allow Describe a, Allow Read g",
		"--deny-principal User:ann --operation all --cluster":  "Deny All kafka-cluster",
	} {
		var flags aclFlags
		cmd := &cobra.Command{}
		flags.bind(cmd, "literal")
		if err := cmd.ParseFlags(strings.Fields(args)); err != nil {
			t.Fatal(err)
		}
		entries, err := flags.entries(cmd)
		var got []string
		for _, e := range entries {
			got = append(got, e.Permission.String()+" "+e.Operation.String()+" "+e.Name)
			if e.Principal != "User:ann" || e.Host != "*" {
				t.Errorf("%s: got %v, want User:ann on all hosts", args, e)
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("%s: got %v (%v), want %s", args, got, err, want)
		}
	}
}
