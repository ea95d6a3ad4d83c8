package habits

// synonyms are verbs that mean the same below any of our commands.
var synonyms = []string{"list ls", "delete remove rm del", "create add", "describe show get"}

const (
	noRegistry = "vtop has no schema registry of its own; vtopctl help schemas says how to use yours"
	moveHint   = "use vtopctl repair TOPIC/N --node NEW --replace OLD to move a replica, vtopctl topic alter TOPIC " +
		"--replicas N to change their number, or vtopctl balance status"
	leaderHint = "leaders are balanced automatically; to move one, use vtopctl lease transfer TOPIC/N --to NODE"
	sizesHint  = "use vtopctl topic list --sort bytes for topics, vtopctl balance status for nodes, or " +
		"vtopctl segment list TOPIC/N for files"
	quotaHint    = "use vtopctl quota set --user NAME --produce 10MB/s --consume 50MB/s, or vtopctl quota delete"
	defaultsHint = "use vtopctl defaults describe, or vtopctl defaults alter --config NAME=VALUE, for the defaults " +
		"of topics; the settings of a node are flags of vtopd"
	drainHint = "use vtopctl node drain NODE and then vtopctl node remove NODE, with a name from vtopctl node list"
)

var commands = []command{
	// Short forms and plurals.
	{words: "consume", to: "topic consume"},
	{words: "produce", to: "topic produce"},
	{words: "topics", to: "topic"},
	{words: "groups g consumer-groups consumer-group", to: "group"},
	{words: "acls", to: "acl"},
	{words: "users", to: "user"},
	{words: "quotas", to: "quota"},
	{words: "clients", to: "client"},
	{words: "nodes broker brokers", to: "node"},
	{words: "leases", to: "lease"},
	{words: "ranges partition partitions", to: "range"},
	{words: "segments", to: "segment"},
	{words: "backups", to: "backup"},
	{words: "repairs", to: "repair"},
	{words: "imports", to: "import"},
	{words: "transactions txns", to: "txn"},
	{words: "health info", to: "status"},
	{words: "ui", to: "console"},
	{words: "queue queues", hint: "a queue is a topic that a share group reads; see vtopctl help queues"},
	{words: "registry sr schema schemas", hint: noRegistry},
	{parent: "range", words: "list ls", to: "lease list"},
	{parent: "range", words: "describe show get", to: "lease show"},
	{parent: "range", words: "move move-status move-cancel", hint: moveHint},
	{parent: "range", words: "transfer transfer-leadership", hint: leaderHint},
	{parent: "range", words: "balance balancer-status", hint: "use vtopctl balance status; balancing is automatic"},
	{parent: "range", words: "unsafe-recover", hint: "use vtopctl range recover TOPIC/N --dry-run"},

	// rpk.
	{parent: "topic", words: "info", to: "topic describe"},
	{parent: "topic", words: "alter-config", to: "topic alter", flags: []flag{
		{names: "--set -s", value: anything, to: "--config=$1"},
		{names: "--delete -d", value: anything, to: "--delete-config=$1"},
		{names: "--append --subtract", value: anything, hint: "set the complete list with --config NAME=VALUE"},
	}},
	{parent: "topic", words: "add-partitions",
		hint: "use vtopctl topic alter TOPIC --ranges N, where N is the new total, not the number to add"},
	{parent: "topic", words: "describe-storage",
		hint: "use vtopctl topic describe TOPIC for local and tiered bytes, or vtopctl segment list TOPIC/N for files"},
	{parent: "topic", words: "analyze", hint: "use vtopctl topic describe TOPIC or vtopctl client list --topic TOPIC"},
	{parent: "group", words: "seek", to: "group offsets reset", flags: []flag{
		{names: "--to", value: "start", to: "--to=earliest", clash: always},
		{names: "--to", value: "end", to: "--to=latest", clash: always},
		{names: "--to", value: `\s*\+?\d.*`, clash: isNumber, hint: "a number is a time in rpk, but an offset here; use " +
			"vtopctl group offsets reset GROUP TOPIC --to with an offset, a time such as -1h, or @MILLISECONDS"},
		{names: "--topics", value: oneName, argument: 2},
		{names: "--topics", value: anything, hint: oneTopic},
		{names: "--allow-new-topics"},
		{names: "--to-group --to-file", value: anything, hint: eachRange},
	}},
	{parent: "group", words: "offset-delete", to: "group offsets delete"},
	{parent: "group", words: "offset", to: "group offsets"},
	{parent: "group", words: "reset reset-offsets", to: "group offsets reset"},
	{parent: "group", words: "lag", to: "group describe"},
	{words: "security sec", to: "~security"},
	{parent: "~security", words: "acl acls", to: "acl"},
	{parent: "~security", words: "user users", to: "user"},
	{parent: "~security", words: "role", hint: "vtop has no roles for Kafka clients; use vtopctl acl add for each user"},
	{parent: "acl", words: "create", to: "acl add", flags: aclListFlags},
	{parent: "acl", words: "delete", to: "acl remove", flags: aclListFlags,
		defaults: []defaultFlag{{"--resource-pattern-type=any", ""}}},
	{parent: "acl", words: "user", to: "user"},
	{parent: "acl", words: "describe", to: "acl list"},
	{parent: "user", words: "update passwd", to: "user password"},
	{parent: "cluster", words: "info metadata status describe", to: "status"},
	{parent: "cluster", words: "health", to: "status"},
	{parent: "cluster", words: "brokers nodes", to: "node"},
	{parent: "cluster", words: "partitions", to: "range"},
	{parent: "cluster", words: "quotas quota", to: "quota"},
	{parent: "cluster", words: "txn transaction transactions", to: "txn"},
	{parent: "cluster", words: "config", hint: defaultsHint},
	{parent: "cluster", words: "cluster-id", hint: "use vtopctl status --output json, which has cluster_id"},
	{parent: "cluster", words: "logdirs", hint: sizesHint},
	{parent: "cluster", words: "connections", hint: "use vtopctl client list"},
	{parent: "cluster", words: "maintenance", hint: "a node needs no maintenance mode: run vtopctl node safe-to-stop " +
		"NODE, and stop it. For a long stop, also run vtopctl heal pause"},
	{parent: "cluster", words: "storage", hint: "use vtopctl store status, vtopctl backup list or vtopctl restore"},
	{parent: "cluster", words: "self-test", hint: "use vtopctl drill to test faults, or vtopctl store check"},
	{parent: "quota", words: "describe", to: "quota list"},
	{parent: "quota", words: "alter import", hint: quotaHint},
	{parent: "txn", words: "describe-producers find-hanging", hint: "use vtopctl txn list --topic TOPIC"},
	{words: "redpanda", to: "~redpanda"},
	{parent: "~redpanda", words: "admin", to: "~admin"},
	{parent: "~redpanda", words: "start stop config mode tune check", hint: "nodes are started and configured with vtopd"},
	{parent: "~admin", words: "brokers", to: "node"},
	{parent: "~admin", words: "partitions", hint: "use vtopctl lease list --node NODE"},
	{parent: "~admin", words: "config", hint: defaultsHint},
	{parent: "node", words: "decommission decommission-status", hint: drainHint},
	{parent: "node", words: "recommission", hint: "use vtopctl node drain NODE --cancel"},
	{words: "debug", hint: "use vtopctl status --output json, and the logs of the nodes"},
	{words: "container", hint: "vtopd dev starts a cluster on this machine"},

	// Kafka's tools, with or without kafka- and .sh.
	{parent: "topic", words: "--create", to: "topic create"},
	{parent: "topic", words: "--list", to: "topic list"},
	{parent: "topic", words: "--describe", to: "topic describe"},
	{parent: "topic", words: "--alter", to: "topic alter"},
	{parent: "topic", words: "--delete", to: "topic delete"},
	{words: "console-consumer", to: "topic consume", defaults: []defaultFlag{
		{"--follow", "-f"}, {"--output=raw", "-o --format"}, {"--isolation-level=read_uncommitted", ""},
		{"--from=end", "--from-beginning --offset --last --tail"},
	}},
	{words: "console-producer", to: "topic produce", defaults: []defaultFlag{{"--format=text", "--value"}}},
	{words: "cluster", to: "cluster"}, // for kafka-cluster.sh
	{words: "console-share-consumer", hint: "use vtopctl topic consume TOPIC --group GROUP --queue --follow"},
	{parent: "group", words: "--list", to: "group list"},
	{parent: "group", words: "--describe", to: "group describe"},
	{parent: "group", words: "--delete", to: "group delete"},
	{parent: "group", words: "--delete-offsets", to: "group offsets delete"},
	{parent: "group", words: "--reset-offsets", to: "group offsets reset",
		defaults: []defaultFlag{{"--dry-run", "--execute"}}},
	{words: "share-groups", to: "~share"},
	{parent: "~share", words: "--list", to: "group list"},
	{parent: "~share", words: "--describe", to: "group describe"},
	{parent: "~share", words: "--delete --delete-offsets --reset-offsets", hint: "use vtopctl group delete, " +
		"vtopctl group offsets delete or vtopctl group offsets reset, which also change consumer groups"},
	{words: "configs", to: "~configs"},
	{parent: "~configs", words: "--describe", to: "topic describe", defaults: []defaultFlag{{"--settings", ""}},
		flags: append([]flag{{names: "--all"}}, entityFlags...)},
	{parent: "~configs", words: "--alter", to: "topic alter", flags: entityFlags},
	{parent: "acl", words: "--add", to: "acl add", flags: []flag{{names: "--force"}}},
	{parent: "acl", words: "--list", to: "acl list"},
	{parent: "acl", words: "--remove", hint: "use vtopctl acl remove, in which a flag that you omit matches " +
		"everything; vtopctl acl list shows what the flags match"},
	{words: "reassign-partitions", hint: moveHint},
	{words: "leader-election preferred-replica-election", hint: leaderHint},
	{words: "delete-records", hint: "use vtopctl topic trim TOPIC/N --before OFFSET"},
	{words: "get-offsets", hint: "use vtopctl topic describe TOPIC"},
	{words: "log-dirs", hint: sizesHint},
	{words: "dump-log", hint: "use vtopctl segment export FILE or vtopctl segment verify PATH"},
	{words: "metadata-quorum broker-api-versions", hint: "use vtopctl node list, or vtopctl status"},
	{words: "features", hint: "use vtopctl upgrade status, and then vtopctl upgrade finalize"},
	{words: "replica-verification", hint: "use vtopctl scrub"},
	{words: "producer-perf-test consumer-perf-test", hint: "run Kafka's own tool against the Kafka port of a node"},
	{words: "mirror-maker", hint: "use vtopctl import start, which keeps the offsets"},

	// Profiles, and the contexts of kubectl.
	{words: "profiles context contexts", to: "profile"},
	{parent: "profile", words: "current print", to: "profile show"},
	{parent: "profile", words: "edit", hint: "use vtopctl profile set PROFILE with the flags to change"},
	{parent: "profile", words: "clear", hint: "use vtopctl profile use --none"},
	{parent: "profile", words: "rename-to rename", hint: "use vtopctl profile create NAME, and vtopctl profile delete"},
	{words: "config", to: "~config"},
	{parent: "~config", words: "use-context", to: "profile use"},
	{parent: "~config", words: "get-contexts", to: "profile list"},
	{parent: "~config", words: "current-context view", to: "profile show"},
	{parent: "~config", words: "delete-context", to: "profile delete"},
	{parent: "~config", words: "set-context", hint: "use vtopctl profile create NAME with the flags to save"},
	{parent: "~config", words: "get set list", hint: defaultsHint},
}
