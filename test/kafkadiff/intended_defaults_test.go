//go:build cluster

package kafkadiff

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// isOf reports whether the difference is in the description of one of the settings.
func (d *difference) isOf(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(d.path, ".Configs["+name+"].") })
}

// invalidValue returns the code for a value that the step's resource does not accept.
func (d *difference) invalidValue() string {
	if is[alterDefault](d) {
		return "INVALID_REQUEST"
	}
	return "INVALID_CONFIG"
}

// noDefaultMinimum matches the traces of the cluster default for min.insync.replicas that Kafka always has.
func noDefaultMinimum(d *difference) bool {
	switch a := d.step.action.(type) {
	case alterDefault:
		return a.Setting.name == "min.insync.replicas" && a.Op == kmsg.IncrementalAlterConfigOpDelete &&
			d.codes("INVALID_CONFIG", "NONE")
	case describeBroker:
		if a.Name == "" {
			return d.isOf("min.insync.replicas") && d.vtop == absent
		}
	}
	return d.isOf("min.insync.replicas") &&
		(strings.HasSuffix(d.path, "].Source") || strings.Contains(d.path, ".ConfigSynonyms["))
}

// valueInEffect matches a duration that Kafka has only in another unit.
func valueInEffect(d *difference) bool {
	entry, _, _ := strings.Cut(d.path, ".ms].")
	valueOrSynonym := strings.HasSuffix(d.path, "].Value") || strings.Contains(d.path, ".ConfigSynonyms[")
	ms := d.kafkaAnswer["Resources[0].Configs[log.retention.ms].Value"]
	return is[describeBroker](d) && (valueOrSynonym && d.kafkaAnswer[entry+".ms].Value"] == "null" ||
		ms == "-1" && d.isOf("log.retention.hours") && (d.vtop == ms || strings.Contains(d.path, ".ConfigSynonyms[")))
}

// strictDefault matches a default that vtop refuses because it would have no effect, or because no topic may have it.
func strictDefault(d *difference) bool {
	a, ok := d.step.action.(alterDefault)
	if !ok || !d.codes("NONE", "INVALID_REQUEST") {
		return false
	}
	n, err := strconv.ParseInt(a.Setting.value, 10, 64)
	least, unchecked := map[string]int64{"log.retention.ms": -1, "log.flush.interval.ms": 0}[a.Setting.name]
	return a.Setting.name == "retention.ms" || a.Setting.name == "no.such.setting" || err == nil && unchecked && n < least
}

// conflictingDefault matches a default for the longest compaction lag that is below the shortest one of the topic.
func conflictingDefault(d *difference) bool {
	a, ok := d.step.action.(alterDefault)
	longest, err := strconv.ParseInt(strings.TrimSpace(a.Setting.value), 10, 64)
	shortest, _ := strconv.ParseInt(noCompaction.value, 10, 64)
	return ok && d.codes("NONE", "INVALID_REQUEST") && a.Setting.name == "log.cleaner.max.compaction.lag.ms" &&
		err == nil && longest < shortest
}
