package main

import (
	"math"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// kafkaNames maps the names that flags have in Kafka's tools, rpk and kcat to ours.
var kafkaNames = map[string]string{
	"partitions": "ranges", "partition": "range", "keep-partitions": "keep-ranges", "brokers": "bootstrap",
	"bootstrap-server": "bootstrap", "replication-factor": "replicas", "max-messages": "num", "tail": "last",
}

// acceptKafkaNames lets cmd and all commands below it take the flags of kafkaNames.
func acceptKafkaNames(cmd *cobra.Command) {
	cmd.SetGlobalNormalizationFunc(func(f *pflag.FlagSet, name string) pflag.NormalizedName {
		if ours, ok := kafkaNames[name]; ok {
			name = ours
		}
		return pflag.NormalizedName(name)
	})
}

// aliasFlag returns a hidden flag that sets the same value as another.
func aliasFlag(of *pflag.Flag, name string) *pflag.Flag {
	return &pflag.Flag{Name: name, Value: of.Value, DefValue: of.DefValue, Hidden: true}
}

// addChoice adds a flag that takes one of some words, with its completion.
func addChoice[T ~string](cmd *cobra.Command, value *T, name, short, usage string, words ...string) {
	cmd.Flags().VarP(input.ChoiceFlag(value, words...), name, short, usage+": "+strings.Join(words, ", "))
	completeWords(cmd, name, words...)
}

// addRangeFlag adds --range, which topicAndRange reads.
func addRangeFlag(cmd *cobra.Command, usage string) {
	cmd.Flags().StringP("range", "p", "", usage+" (`N`), like TOPIC/N; also --partition")
}

// topicAndRange reads TOPIC[/N] and --range. The range is adminapi.AllRanges if neither names one.
func topicAndRange(cmd *cobra.Command, arg string) (topic string, index int32, _ error) {
	r, err := topicArg(input.Clean(arg))
	if err != nil || !cmd.Flags().Changed("range") {
		return r.Topic, r.Range, err
	}
	text := cmd.Flag("range").Value.String()
	n, err := input.Int(text)
	switch {
	case err != nil || n < 0 || n > math.MaxInt32:
		return "", 0, usagef("--range %q: want the number of one range, such as 0", text)
	case r.Range != adminapi.AllRanges && r.Range != int32(n):
		return "", 0, usagef("%s and --range %d name different ranges", arg, n)
	}
	return r.Topic, int32(n), nil
}
