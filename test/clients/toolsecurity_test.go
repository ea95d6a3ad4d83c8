//go:build cluster

package clients

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// issuerKey signs the tokens for OAUTHBEARER.
var issuerKey = sync.OnceValue(func() jose.JSONWebKey {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	return jose.JSONWebKey{Key: key, KeyID: "tests", Algorithm: string(jose.RS256), Use: "sig"}
})

// toolFlags returns the flags of vtopd for OAUTHBEARER and for sessions that end after eight seconds.
func toolFlags(t *testing.T) []string {
	key := issuerKey()
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{key.Public()}})
	if err != nil {
		t.Fatal(err)
	}
	return []string{"--kafka-sasl-mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER", "--kafka-max-reauth", "8s",
		"--oauth-jwks", tempFile(t, string(keys)), "--oauth-issuer", "https://issuer.test", "--oauth-audience", "vtop"}
}

// say runs a tool with the words of line, in which NAME stands for the name of the check's topic.
func (k *kafkaTools) say(class, line string, patterns ...string) error {
	for i, p := range patterns {
		patterns[i] = strings.ReplaceAll(p, "NAME", k.topic)
	}
	if err := k.want(patterns, class, strings.Fields(strings.ReplaceAll(line, "NAME", k.topic))...); err != nil {
		return fmt.Errorf("%s: %w", line, err)
	}
	return nil
}

// listed checks all ACLs that kafka-acls --list prints for a filter. An entry of want is like
// "TOPIC NAME LITERAL User:NAME * READ ALLOW".
func (k *kafkaTools) listed(filter string, want ...string) error {
	out, err := k.run(aclsTool, strings.Fields("--list "+strings.ReplaceAll(filter, "NAME", k.topic))...)
	if err != nil {
		return err
	}
	var got []string
	resource := ""
	for line := range strings.Lines(strings.ReplaceAll(out, k.topic, "NAME")) {
		values := ""
		for _, m := range regexp.MustCompile(`=([^,)]+)`).FindAllStringSubmatch(line, -1) {
			values += " " + m[1]
		}
		if strings.Contains(line, "resourceType=") {
			resource = values[1:]
		} else if values != "" {
			got = append(got, resource+values)
		}
	}
	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) {
		return fmt.Errorf("--list %s: got %q, want %q", filter, got, want)
	}
	return nil
}

// produces checks the result of producing to the check's topic, as the user of the same name.
func (k *kafkaTools) produces(want error) error {
	cl, err := kgo.NewClient(loginTo(k.target, k.topic).options(k.target.seeds())...)
	if err != nil {
		return err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	if err = cl.Ping(ctx); err == nil {
		err = cl.ProduceSync(ctx, &kgo.Record{Topic: k.topic}).FirstErr()
	}
	if !errors.Is(err, want) {
		return fmt.Errorf("produce as %s: got %s, want %s", k.topic, fmt.Sprint(err), fmt.Sprint(want))
	}
	return nil
}

const (
	addUser = "--alter --entity-type users --entity-name NAME --add-config SCRAM-SHA-512=[password=" + password + "]"
	allow   = "--add --allow-principal User:NAME "
)

func toolACLs(k *kafkaTools) error {
	const (
		literal  = "TOPIC NAME-a LITERAL User:NAME * READ ALLOW"
		prefixed = "TOPIC NAME PREFIXED User:NAME * WRITE ALLOW"
		wildcard = "TOPIC * LITERAL User:NAME * DESCRIBE ALLOW"
		cluster  = "CLUSTER kafka-cluster LITERAL User:NAME * DESCRIBE ALLOW"
		mine     = "--principal User:NAME "
		remove   = "--remove --force "
	)
	return errors.Join(
		k.say(aclsTool, allow+"--operation Read --topic NAME-a", "Adding ACLs for resource"),
		k.say(aclsTool, allow+"--operation Write --topic NAME --resource-pattern-type prefixed"),
		k.say(aclsTool, allow+"--operation Describe --topic * --cluster"),
		k.listed(mine, literal, prefixed, wildcard, cluster),
		k.listed("--topic NAME-a", literal),
		k.listed("--topic NAME --resource-pattern-type prefixed", prefixed),
		k.listed("--topic NAME --resource-pattern-type any", prefixed),
		k.listed(mine+"--topic NAME-a --resource-pattern-type match", literal, prefixed, wildcard),
		k.say(aclsTool, remove+"--topic NAME"), // matches nothing, because the default is literal
		k.say(aclsTool, remove+"--allow-principal User:NAME --operation Describe --topic NAME-a "+
			"--resource-pattern-type match"),
		k.listed(mine, literal, prefixed, cluster),
		k.say(aclsTool, remove+"--topic NAME --topic NAME-a --resource-pattern-type any"),
		k.say(aclsTool, remove+"--allow-principal User:NAME --operation Describe --cluster"),
		k.listed(mine))
}

func toolACLRoles(k *kafkaTools) error {
	const topic, user = "TOPIC NAME LITERAL User:NAME * ", " LITERAL User:NAME * "
	return errors.Join(k.makeTopic(1), k.say(configsTool, addUser),
		k.say(aclsTool, allow+"--consumer --topic NAME --group NAME"),
		k.produces(kerr.ClusterAuthorizationFailed), // InitProducerId needs Write on some topic
		k.say(aclsTool, allow+"--producer --topic NAME --transactional-id NAME --idempotent"),
		k.listed("--principal User:NAME", topic+"READ ALLOW", topic+"WRITE ALLOW", topic+"DESCRIBE ALLOW",
			topic+"CREATE ALLOW", "GROUP NAME"+user+"READ ALLOW", "TRANSACTIONAL_ID NAME"+user+"WRITE ALLOW",
			"TRANSACTIONAL_ID NAME"+user+"DESCRIBE ALLOW", "CLUSTER kafka-cluster"+user+"IDEMPOTENT_WRITE ALLOW"),
		k.produces(nil),
		k.say(aclsTool, "--remove --force --allow-principal User:NAME --producer --topic NAME"),
		k.produces(kerr.TopicAuthorizationFailed))
}

func toolACLHosts(k *kafkaTools) error {
	const write, entry = " --operation Write --topic NAME", "TOPIC NAME LITERAL User:"
	return errors.Join(k.makeTopic(1), k.say(configsTool, addUser),
		k.say(aclsTool, allow+"--operation IdempotentWrite --cluster"),
		k.say(aclsTool, allow+"--allow-host 192.0.2.1"+write),
		k.produces(kerr.TopicAuthorizationFailed),
		k.say(aclsTool, allow+"--allow-host 127.0.0.1 --deny-principal User:NAME --deny-host 192.0.2.2"+write),
		k.produces(nil),
		k.say(aclsTool, "--add --deny-principal User:* --deny-host 127.0.0.1"+write),
		k.produces(kerr.TopicAuthorizationFailed),
		k.listed("--topic NAME", entry+"NAME 192.0.2.1 WRITE ALLOW", entry+"NAME 127.0.0.1 WRITE ALLOW",
			entry+"NAME 192.0.2.2 WRITE DENY", entry+"* 127.0.0.1 WRITE DENY"))
}

func toolSCRAM(k *kafkaTools) error {
	const user, has = " --entity-type users --entity-name NAME ", "SCRAM credential configs for user-principal 'NAME' are "
	return errors.Join(k.makeTopic(1), k.say(aclsTool, allow+"--producer --topic NAME"),
		k.produces(kerr.SaslAuthenticationFailed),
		k.say(configsTool, addUser, "Completed updating config for user NAME"),
		k.produces(nil),
		k.say(configsTool, "--alter"+user+"--add-config SCRAM-SHA-256=[iterations=8192,password=another]"),
		k.say(configsTool, "--describe"+user, has+".*SCRAM-SHA-256=iterations=8192", has+".*SCRAM-SHA-512=iterations=4096"),
		k.say(configsTool, "--alter"+user+"--delete-config SCRAM-SHA-512"),
		k.produces(kerr.SaslAuthenticationFailed),
		k.say(configsTool, "--describe --entity-type users", has+"SCRAM-SHA-256=iterations=8192$", "'"+adminUser+"'"),
		k.say(configsTool, "--alter"+user+"--delete-config SCRAM-SHA-256"),
		k.say(configsTool, "--describe"+user, `\A\z`))
}

func toolUserQuotas(k *kafkaTools) error {
	var errs []error
	entities := []struct{ flags, printed string }{
		{"--entity-type users --entity-name NAME", "user-principal 'NAME'"},
		{"--entity-type users --entity-name NAME --entity-type clients --entity-name c",
			"user-principal 'NAME', client-id 'c'"},
		{"--user NAME --client-defaults", "user-principal 'NAME', the default client-id"},
		{"--entity-type users --entity-default", "the default user-principal"},
		{"--user-defaults --client-defaults", "the default user-principal, the default client-id"},
	}
	for i, e := range entities {
		errs = append(errs,
			k.say(configsTool, fmt.Sprintf("--alter %s --add-config producer_byte_rate=%d000000", e.flags, i+1)))
	}
	for i, e := range entities {
		errs = append(errs,
			k.say(configsTool, "--describe "+e.flags,
				fmt.Sprintf(`\AQuota configs for %s are producer_byte_rate=%d000000.0\n\z`, e.printed, i+1)),
			k.say(configsTool, "--alter "+e.flags+" --delete-config producer_byte_rate"))
	}
	return errors.Join(append(errs, k.say(configsTool, "--describe --entity-type users --entity-type clients", `\A\z`))...)
}

// toolReauthenticates produces for 30 s, of which a JVM on a busy machine needs half to start. The client must renew
// its session.
func toolReauthenticates(k *kafkaTools) error {
	return errors.Join(k.makeTopic(1),
		k.say(perfProducer, "--topic NAME --num-records 3000 --throughput 100 --record-size 100 --print-metrics",
			`:successful-reauthentication-total:\S+\s+: [1-9]`, `:failed-reauthentication-total:\S+\s+: 0`),
		k.total(3000))
}

func toolOAuth(k *kafkaTools) error {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS256, Key: issuerKey()}, nil)
	if err != nil {
		return err
	}
	token, err := jwt.Signed(signer).Claims(jwt.Claims{Issuer: "https://issuer.test", Audience: jwt.Audience{"vtop"},
		Subject: k.topic, Expiry: jwt.NewNumericDate(time.Now().Add(time.Hour))}).Serialize()
	if err = errors.Join(err, k.say(aclsTool, allow+"--producer --topic NAME")); err != nil {
		return err
	}
	const oauth = "org.apache.kafka.common.security.oauthbearer.OAuthBearer"
	url := "file:" + tempFile(k.t, token)
	k.jvmFlags = []string{"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=" + url}
	k.config = loginTo(k.target, k.topic).javaConfig(k.t, "sasl.mechanism=OAUTHBEARER",
		"sasl.jaas.config="+oauth+"LoginModule required;", "sasl.login.callback.handler.class="+oauth+"LoginCallbackHandler",
		"sasl.oauthbearer.token.endpoint.url="+url)
	return toolReauthenticates(k)
}
