package habits

import (
	"os"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/internal/base/input"
)

// flagNames maps the names that flags have in Kafka's tools, rpk and kcat to ours, on every command.
var flagNames = map[string]string{
	"partitions": "ranges", "partition": "range", "keep-partitions": "keep-ranges", "brokers": "bootstrap",
	"bootstrap-server": "bootstrap", "replication-factor": "replicas", "max-messages": "num", "tail": "last",
}

// Patterns for values.
const (
	anything = `(.+)`
	number   = `(\d+)`
	oneName  = `[^-,:][^,:]*`
	position = `start|end|oldest|newest|beginning|[-+:@\d].*|[se]@.*`
	template = `.*%[a-zA-Z].*`
)

const (
	oneTopic  = "name one TOPIC or TOPIC/N as an argument, and repeat the command for others"
	eachRange = "run vtopctl group offsets reset GROUP TOPIC/N --to OFFSET for each range; vtopctl group describe " +
		"GROUP shows the offsets"
	loginHint  = "see vtopctl help connection for the flags of a login, and vtopctl profile create to save them"
	adminHint  = "this command uses the admin port of a node, not its Kafka port; use --endpoint HOST[:PORT] instead"
	outputHint = "choose a format with --output table, json or raw; the table and JSON have keys, offsets and headers"
	inputHint  = "lines are values by default; use --key-separator TEXT for keys, or --format json"
	tuningHint = "this command has no such setting; omit this flag"
	// settingFlags names the flags that a profile can save.
	settingFlags = "flags such as --endpoint, --bootstrap, --kafka-user and --kafka-password-file; see " +
		"vtopctl help connection"
)

func always(line, string) bool { return true }

func isNumber(_ line, value string) bool {
	_, err := input.Int(value)
	return err == nil
}

func isNoFile(_ line, value string) bool {
	_, err := os.Stat(input.Path(value))
	return err != nil
}

// isSetting finds the KEY=VALUE of rpk profile set. The name of a profile has no equals sign.
func isSetting(it item) bool {
	return it.isArgument() && strings.Contains(strings.Join(it.typed, ""), "=")
}

// hasTwoArguments distinguishes "orders -f json" from "-f json", which follows the topic json.
func hasTwoArguments(l line, _ string) bool {
	n := 0
	for _, it := range l.items {
		if !strings.HasPrefix(it.typed[0], "-") {
			n++
		}
	}
	return n > 1
}

// precedesTopic finds rpk's "--regex orders payments", in which both words are patterns for topics.
func precedesTopic(l line, _ string) bool {
	at := slices.IndexFunc(l.items, func(it item) bool { return it.name == "--regex" })
	return len(l.items[at].typed) == 2 && !slices.ContainsFunc(l.items[:at], item.isArgument) && !l.has("--topic")
}

// commonFlags apply to every command.
var commonFlags = []flag{
	{names: "--format", value: "json", to: "--output=json"},
	{names: "--format", value: "text|table", to: "--output=table"},
	{names: "--format", value: anything, hint: "use --output table or --output json"},
	{names: "--no-confirm", to: "--yes"},
	{names: "--dry", to: "--dry-run"},
	{names: "--context", value: anything, to: "--profile=$1"},
	{names: "-X", value: `admin\.hosts=(.+)`, to: "--endpoint=$1"},
	{names: "--api-urls --hosts", value: anything, to: "--endpoint=$1"},
	{names: "-X", value: `brokers=.*`, hint: adminHint},
	{names: "--bootstrap-server --brokers --bootstrap --broker-list --bootstrap-controller --zookeeper",
		value: anything, hint: adminHint},
	{names: "-X --command-config --command-property --password --sasl-mechanism --tls-truststore", value: anything,
		hint: loginHint},
	{names: "--tls-enabled", hint: loginHint},
}

// clientFlags apply to the commands that are Kafka clients.
var clientFlags = []flag{
	{names: "-X", value: `(?:brokers|bootstrap\.servers)=(.+)`, to: "--bootstrap=$1"},
	{names: "-X", value: `user=(.+)`, to: "--kafka-user=$1"},
	{names: "-X", value: `sasl\.mechanism=(.+)`, to: "--kafka-sasl-mechanism=$1"},
	{names: "-X", value: `tls\.enabled=(.+)`, to: "--kafka-tls=$1"},
	{names: "-X", value: `tls\.ca=(.+)`, to: "--kafka-tls-ca=$1"},
	{names: "-X", value: `tls\.cert=(.+)`, to: "--kafka-tls-cert=$1"},
	{names: "-X", value: `tls\.key=(.+)`, to: "--kafka-tls-key=$1"},
	{names: "-X", value: `registry\..*`, hint: "use --schema-registry URL; see vtopctl help schemas"},
	{names: "-X", value: `pass=.*`, hint: "use --kafka-password-file FILE, or set VTOPCTL_KAFKA_PASSWORD"},
	{names: "--password", value: anything, hint: "use --kafka-password-file FILE, or set VTOPCTL_KAFKA_PASSWORD"},
	{names: "--broker-list", value: anything, to: "--bootstrap=$1"},
	{names: "--user", value: anything, to: "--kafka-user=$1"},
	{names: "--sasl-mechanism", value: anything, to: "--kafka-sasl-mechanism=$1"},
	{names: "--tls-enabled", to: "--kafka-tls"},
	{names: "--tls-truststore", value: anything, to: "--kafka-tls-ca=$1"},
	{names: "--consumer.config --producer.config --consumer-property --producer-property", value: anything,
		hint: loginHint},
}

// aclListFlags take a list in rpk, but one name here.
var aclListFlags = []flag{{names: "--allow-principal --deny-principal --group --transactional-id", value: ".*,.*",
	clash: always, hint: "repeat the flag for each name; a name with a comma needs vtopctl acl add, or " +
		"vtopctl acl remove"}}

// entityFlags are those of kafka-configs.
var entityFlags = []flag{
	{names: "--entity-type", value: "topics?"},
	{names: "--entity-type", value: "groups?", hint: "use vtopctl group alter GROUP or vtopctl group describe GROUP"},
	{names: "--entity-type", value: "brokers?", hint: defaultsHint},
	{names: "--entity-type --user --client", value: anything,
		hint: "use vtopctl user create for passwords, and vtopctl quota set or vtopctl quota list for rates"},
	{names: "--group", value: anything, hint: "use vtopctl group alter GROUP or vtopctl group describe GROUP"},
	{names: "--broker", value: anything, hint: defaultsHint},
	{names: "--entity-default --broker-defaults", hint: defaultsHint},
	{names: "--entity-name", value: oneName, argument: 1},
}

// flagsByCommand has the flags of single commands, whose paths are separated by |.
var flagsByCommand = []struct {
	commands string
	flags    []flag
}{
	{"topic create|topic describe|topic alter|topic delete|topic trim|topic consume|topic produce", []flag{
		{names: "--topic", value: oneName, argument: 1},
		{names: "--topic", value: anything, hint: oneTopic},
		{names: "--if-exists --if-not-exists",
			hint: "check with vtopctl topic describe TOPIC, which exits with 1 if it is not found"},
	}},
	{"topic create", []flag{
		{names: "-p -r", value: "-1"},
		{names: "-p", value: anything, to: "--ranges=$1"},
		{names: "-r", value: anything, to: "--replicas=$1"},
		{names: "-c --topic-config", value: anything, to: "--config=$1"},
		{names: "-d --dry --dry-run", hint: "this command has no dry run; vtopctl defaults describe shows the defaults"},
		{names: "--replica-assignment", value: anything, hint: "the cluster places replicas; use --ranges and --replicas"},
	}},
	{"topic list", []flag{
		{names: "-d --detailed", hint: "use vtopctl lease list for the ranges of all topics"},
		{names: "-r --regex -i --internal --exclude-internal",
			hint: "this command lists all topics; use vtopctl topic describe TOPIC for one"},
	}},
	{"topic describe", []flag{
		{names: "-p --print-partitions -s --print-summary"},
		{names: "-c --print-configs", to: "--settings"},
		{names: "-a --print-all", hint: "run the command once without flags, and once with --settings"},
		{names: "--topics-with-overrides", hint: "use vtopctl topic describe TOPIC --settings for each topic"},
		{names: "--unavailable-partitions", hint: "use vtopctl lease list --unavailable"},
		{names: "--under-replicated-partitions --under-min-isr-partitions --at-min-isr-partitions",
			hint: "use vtopctl status, or vtopctl lease list for the replicas of each range"},
	}},
	{"topic consume", []flag{{names: "--regex", value: ".*", clash: precedesTopic, hint: "this flag searches the " +
		"records here, so write it after the topic. For rpk's patterns, " + oneTopic}}},
	{"topic describe|topic delete|topic consume", []flag{{names: "-r --regex", hint: oneTopic}}},
	{"topic alter", []flag{
		{names: "-c", value: anything, to: "--config=$1"},
		{names: "--add-config", value: `[^][]+`, to: "--config", each: true},
		{names: "--add-config --add-config-file", value: anything, hint: "use one --config NAME=VALUE for each setting"},
	}},
	{"topic trim|topic consume", []flag{
		{names: "--partitions", value: number, to: "--range=$1"},
		{names: "--partitions", value: anything, hint: oneTopic},
		{names: "-p", value: `\d+(,\d+)+`, clash: always, hint: oneTopic},
	}},
	{"topic trim", []flag{
		{names: "-o", value: position, clash: always, hint: "-o is the output format here; use --before POSITION"},
		{names: "-f --from-file", value: anything, hint: "run vtopctl topic trim TOPIC/N --before OFFSET for each range"},
	}},
	{"topic consume", []flag{
		{names: "-o", value: position, clash: always,
			hint: "-o is the output format here; use --offset FROM[:UNTIL], or --from and --until"},
		{names: "-f", value: template, clash: always, hint: "-f is --follow here; " + outputHint},
		{names: "-f", value: "json", clash: hasTwoArguments, hint: "-f is --follow here; use --output json"},
		{names: "--format", value: template, clash: always, hint: outputHint},
		{names: "--property --formatter --formatter-property --key-deserializer --value-deserializer",
			value: anything, hint: outputHint},
		{names: "--pretty-print --meta-only", value: ".*", hint: "use --output json, and pass it through jq"},
		{names: "--read-committed", to: "--isolation-level=read_committed"},
		{names: "--include --whitelist", value: anything, hint: oneTopic},
		{names: "--timeout-ms", value: anything, hint: "vtopctl topic consume stops at the end, unless you add --follow"},
		{names: "--fetch-max-bytes --fetch-max-wait --fetch-max-partition-bytes --balancer", value: anything,
			hint: tuningHint},
		{names: "--skip-message-on-error --print-control-records", hint: tuningHint},
		{names: "--use-schema-registry", value: ".*", hint: "use --schema-registry URL, and --decode-keys for keys"},
	}},
	{"topic produce", []flag{
		{names: "-f", value: template, clash: isNoFile, hint: "-f is --file here; " + inputHint},
		{names: "--format", value: template, clash: always, hint: inputHint},
		{names: "--property --reader-property", value: anything, hint: inputHint},
		{names: "-o --output-format", value: template, clash: always, hint: "--output json reports the offsets"},
		{names: "--acks --request-required-acks", value: "-1|all"},
		{names: "--acks --request-required-acks", value: anything, hint: "every record is written with acks=all"},
		{names: "--sync"},
		{names: "--batch-size --max-message-bytes --delivery-timeout", value: anything, hint: tuningHint},
		{names: "--compression-codec", value: "(none|gzip|snappy|lz4|zstd)", to: "--compression=$1"},
		{names: "--allow-auto-topic-creation", to: "--create"},
		{names: "--schema-id --schema-key-id", value: anything,
			hint: "name a subject with --schema or --key-schema; see vtopctl help schemas"},
		{names: "--schema-type", value: anything, to: "--schema-message=$1"},
		{names: "--schema-key-type", value: anything, to: "--key-schema-message=$1"},
	}},
	{"group describe|group delete|group offsets reset|group offsets delete", []flag{
		{names: "--group", value: `[^-].*`, argument: 1},
		{names: "--all-groups", hint: "name each group; vtopctl group list shows all with their lag"},
	}},
	{"group describe", []flag{
		{names: "-s --print-summary -c --print-commits --members --offsets --state --verbose"},
		{names: "-r --regex", hint: "name one group; vtopctl group list shows all with their lag"},
		{names: "-t --print-lag-per-topic", hint: "use vtopctl group list --topic TOPIC"},
	}},
	{"group list", []flag{{names: "-s --states --state --type", value: ".*", hint: "the list has all groups; " +
		"use --output json to select some"}}},
	{"group offsets reset|group offsets delete", []flag{
		{names: "--topic -t", value: oneName, argument: 2},
		{names: "--topic -t", value: anything, hint: oneTopic},
		{names: "--all-topics", hint: oneTopic},
	}},
	{"group offsets reset", []flag{
		{names: "--execute"},
		{names: "--to-earliest", to: "--to=earliest"},
		{names: "--to-latest", to: "--to=latest"},
		{names: "--to-offset", value: number, to: "--to=$1"},
		{names: "--to-datetime", value: `(.*T.*(?:Z|[+-]\d\d:\d\d))`, to: "--to=$1"},
		{names: "--to-datetime --by-duration", value: anything,
			hint: "use --to with a time and its zone, such as 2026-02-14T08:00:00Z, or with a relative time such as -1h"},
		{names: "--shift-by --from-file", value: anything, hint: eachRange},
		{names: "--to-current --export", hint: eachRange},
	}},
	{"acl add|acl list|acl remove", []flag{
		{names: "--allow-role --deny-role", value: anything,
			hint: "vtop has no roles for Kafka clients; name each user with --allow-principal or --deny-principal"},
		{names: "--idempotent", hint: "omit this flag, or use --operation IdempotentWrite --cluster in another command"},
	}},
	{"acl remove", []flag{{names: "-d --dry --dry-run", hint: "vtopctl acl list shows what the flags match"}}},
	{"user create|user password", []flag{
		{names: "-p --password --new-password", value: anything,
			hint: "other users could see it; use --password-stdin or --password-file FILE, or type it when asked"},
		{names: "--mechanism", value: "(?i)scram-sha-(?:256|512)"},
	}},
	{"status", []flag{
		{names: "-b --print-brokers", hint: "use vtopctl node list"},
		{names: "-t --print-topics", hint: "use vtopctl topic list"},
		{names: "-d --print-detailed-topics", hint: "use vtopctl lease list"},
		{names: "-w --watch -e --exit-when-healthy", hint: "repeat vtopctl status, which exits with 0 if all ranges " +
			"take writes"},
	}},
	{"quota list", []flag{{names: "--name --default --any", value: anything, hint: "this command lists all quotas"}}},
	{"profile create", []flag{
		{names: "-s --set", value: anything, hint: "use " + settingFlags},
		{names: "--from-profile --from-redpanda", value: ".*",
			hint: "name the settings as flags; vtopctl profile show PROFILE prints those of another profile"},
	}},
	{"lease list", []flag{{names: "-a --all"}}},
	{"txn describe|txn abort", []flag{{names: "--transactional-id", value: `[^-].*`, argument: 1}}},
}
