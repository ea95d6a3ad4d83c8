package main

import "github.com/vtop-log/vtop/cmd/vtopctl/internal/helppage"

// helpLayout groups commands and flags by task. The title of a group of commands ends in "commands", by which
// test/compat finds them.
var helpLayout = helppage.Layout{
	Topics: helpTopics,
	Commands: map[string][]helppage.Group{
		"": {
			{Title: "Everyday commands", Names: "status console topic group client txn defaults"},
			{Title: "Access commands", Names: "user acl quota cert gossip"},
			{Title: "Cluster commands", Names: "node lease balance upgrade drill kube"},
			{Title: "Backup and migration commands", Names: "backup restore store import"},
			{Title: "Repair commands", Names: "heal repair scrub seal segment range aside"},
			{Title: "Setup commands", Names: "cluster profile completion version"},
		},
		"topic": {
			{Title: "Record commands", Names: "produce consume"},
			{Title: "Topic commands", Names: "list describe create alter copy"},
			{Title: "Deletion commands", Names: "trim delete undelete"},
		},
		"group": {{Title: "Commands", Names: "list describe offsets alter delete"}},
		"acl": {
			{Title: "Permission commands", Names: "list add remove check"},
			{Title: "Enforcement commands", Names: "status dry-run enforce disable"},
		},
		"node": {
			{Title: "Inspection commands", Names: "list safe-to-stop hash"},
			{Title: "Membership commands", Names: "drain remove replace"},
		},
		"import": {
			{Title: "Migration commands", Names: "plan start status verify move-group finish cancel"},
			{Title: "Access commands", Names: "copy-acls copy-quotas"},
		},
		"drill": {
			{Title: "Fault commands", Names: "leader-kill leader-pause node-restart cut-off slow-disk wipe-replica"},
			{Title: "Maintenance commands", Names: "leader-transfer repair restore"},
		},
		"profile": {{Title: "Commands", Names: "create list use show set delete"}},
		"backup":  {{Title: "Commands", Names: "list now verify purge safe-to-delete"}},
		"user":    {{Title: "Commands", Names: "list create password delete"}},
		"quota":   {{Title: "Commands", Names: "list set delete"}},
	},
	Flags: map[string][]helppage.Group{
		"": {{Title: "Flags", Names: "endpoint profile timeout output version"}},
		"topic consume": {
			{Title: "Where to read", Names: "last num follow from until offset range isolation-level"},
			{Title: "Search", Names: "key header grep regex ignore-case"},
			{Title: "Consumer groups", Names: "group no-commit"},
			{Title: "Output", Names: "output delimiter"},
		},
		"topic produce": {
			{Title: "Records", Names: "value key header tombstone"},
			{Title: "Input", Names: "file format key-separator delimiter lines"},
			{Title: "Destination", Names: "create range partitioner keep-ranges compression transactional-id"},
		},
		"acl add":    aclFlagGroups,
		"acl list":   aclFlagGroups,
		"acl remove": aclFlagGroups,
		"drill": {
			{Title: "Faults", Names: "duration interval pause sync-delay parallel patience"},
			{Title: "Load", Names: "rate record-size transactions topic ranges replicas keep"},
			{Title: "Report", Names: "html output"},
		},
		"drill restore": {
			{Title: "Backup", Names: "from cluster topic store-credentials store-identity backup-key-file"},
			{Title: "Scratch cluster", Names: "nodes dir keep vtopd"},
			{Title: "Report", Names: "html output"},
		},
		"restore": {
			{Title: "Backup", Names: "from cluster at point"},
			{Title: "What to restore", Names: "topic as groups config replicas without-passwords"},
		},
		"repair": {
			{Title: "Replicas", Names: "node replace add all"},
			{Title: "Copying", Names: "source max-rate seal-tail"},
		},
		"import start": {
			{Title: "Source", Names: "from login topics exclude reset-exclude"},
			{Title: "Copying", Names: "replicas max-rate skip-missed"},
		},
	},
}

var aclFlagGroups = []helppage.Group{
	{Title: "Principals", Names: "principal allow-principal allow-host deny-principal deny-host"},
	{Title: "Resources", Names: "topic group transactional-id cluster resource-pattern-type"},
	{Title: "Operations", Names: "producer consumer operation"},
}
