package defaults

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/topicconfig"
)

const on = "remote.storage.enable=true "

var errNoStore = errors.New("no store")

func parsed(text string) map[string]string {
	values := map[string]string{}
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
	}
	return values
}

func wantRefusal(t *testing.T, name string, err error, refusal string) {
	t.Helper()
	if refusal == "" && err != nil ||
		refusal != "" && (!errors.Is(err, topicconfig.ErrInvalid) || !strings.Contains(err.Error(), refusal)) {
		t.Errorf("%s: got %v, want %q", name, err, refusal)
	}
}

// The rules are those of Kafka's LogConfig.
func TestCheckNewTopic(t *testing.T) {
	for name, c := range map[string]struct {
		cluster, own, refusal string
		off                   error
	}{
		"limits that fit":       {own: on + "local.retention.ms=5 retention.ms=5 local.retention.bytes=9"},
		"no limits":             {own: on + "local.retention.ms=-1 retention.ms=-1 remote.copy.lag.ms=9"},
		"no tiering":            {own: "local.retention.ms=6 retention.ms=5 remote.copy.lag.ms=9", off: errNoStore},
		"a longer local time":   {own: on + "local.retention.ms=6 retention.ms=5", refusal: "retention.ms=5"},
		"the built-in time":     {own: on + "local.retention.ms=-1", refusal: "retention.ms=604800000"},
		"a larger local size":   {own: on + "local.retention.bytes=6 retention.bytes=5", refusal: "retention.bytes=5"},
		"no store":              {own: "remote.storage.enable=TRUE", off: errNoStore, refusal: "no store"},
		"compaction":            {own: on + "cleanup.policy=delete,compact", refusal: "compacted"},
		"inherited compaction":  {cluster: "cleanup.policy=compact", own: on, refusal: "compacted"},
		"no copies":             {own: on + "remote.log.copy.disable=true local.retention.ms=5", refusal: "set it to -2"},
		"a late copy":           {own: on + "remote.copy.lag.ms=6 local.retention.ms=5", refusal: "local.retention.ms=5"},
		"a copy after the end":  {own: on + "remote.copy.lag.bytes=6 retention.bytes=5", refusal: " retention.bytes=5"},
		"an inherited limit":    {cluster: on + "local.retention.ms=6", own: "retention.ms=5", refusal: "retention.ms=5"},
		"an inherited lag":      {cluster: "max.compaction.lag.ms=5", own: "min.compaction.lag.ms=6", refusal: "lag.ms=5"},
		"a changelog":           {cluster: on + "local.retention.ms=6", own: "cleanup.policy=compact retention.ms=5"},
		"restored defaults":     {cluster: on, own: "retention.ms=5", off: errNoStore},
		"repeating the default": {cluster: on, own: on, off: errNoStore, refusal: "no store"},
	} {
		wantRefusal(t, name, CheckNewTopic(parsed(c.cluster), parsed(c.own), c.off), c.refusal)
	}
}

func TestCheckChange(t *testing.T) {
	const fits, broken = on + "local.retention.ms=5 retention.ms=9 ", on + "local.retention.ms=9 retention.ms=5 "
	for name, c := range map[string]struct {
		before, set, unset, refusal string
		off                         error
	}{
		"a lower total": {before: fits, set: "retention.ms=4", refusal: "retention.ms=4"},
		"both limits":   {before: fits, set: "retention.ms=4 local.retention.ms=4"},
		"the default returns": {before: on + "local.retention.ms=-1 retention.ms=-1", unset: "retention.ms",
			refusal: "local.retention.ms=-1"},
		"tiering begins":         {before: "local.retention.ms=9 retention.ms=5", set: on, refusal: "exceeds"},
		"an unrelated change":    {before: broken, set: "segment.ms=5 retention.bytes=7", off: errNoStore},
		"the same values again":  {before: broken, set: broken},
		"mended":                 {before: broken, set: "retention.ms=9", off: errNoStore},
		"turned off":             {before: broken, unset: "remote.storage.enable", off: errNoStore},
		"other wrong values":     {before: broken, set: "retention.ms=4", refusal: "retention.ms=4"},
		"a second conflict":      {before: broken, set: "local.retention.bytes=2 retention.bytes=1", refusal: "bytes=1"},
		"one of two is mended":   {before: broken + "cleanup.policy=compact", set: "retention.ms=9"},
		"the store is not there": {set: on, off: errNoStore, refusal: "no store"},
	} {
		before := parsed(c.before)
		after := Changed(before, parsed(c.set), strings.Fields(c.unset))
		wantRefusal(t, name, CheckChange(nil, before, after, c.off), c.refusal)
	}
}

func TestCheckDefaults(t *testing.T) {
	for name, c := range map[string]struct {
		before, after, topic, refusal string
		off                           error
	}{
		"no store":                {after: on, off: errNoStore, refusal: "no store"},
		"the store has gone":      {before: on, after: on + "retention.ms=5", off: errNoStore},
		"limits for later":        {after: "local.retention.ms=6 retention.ms=5", refusal: "retention.ms=5"},
		"limits without a store":  {after: "local.retention.ms=6 retention.ms=5", off: errNoStore},
		"below a topic's limit":   {after: "retention.ms=5", topic: on + "local.retention.ms=6", refusal: "retention.ms=5"},
		"tiering reaches a topic": {after: on, topic: "local.retention.ms=-1", refusal: "exceeds"},
		"but no compacted one":    {after: on, topic: "cleanup.policy=compact"},
		"an old conflict":         {before: "retention.ms=5", after: "retention.ms=4", topic: on + "local.retention.ms=6"},
	} {
		before, after := parsed(c.before), parsed(c.after)
		wantRefusal(t, name, errors.Join(checkDefaults(before, after, c.off),
			checkInheritance(parsed(c.topic), before, after, c.off)), c.refusal)
	}
}

func TestFitted(t *testing.T) {
	for name, c := range map[string]struct{ cluster, own, set, added string }{
		"no tiering":   {set: "retention.ms=5"},
		"it fits":      {cluster: on + "local.retention.ms=5", set: "retention.ms=5"},
		"a short time": {cluster: on + "local.retention.ms=6", set: "retention.ms=5", added: "local.retention.ms=5"},
		"a changelog":  {cluster: on + "local.retention.ms=6", set: "cleanup.policy=compact retention.ms=5"},
		"now compacted": {own: on + "local.retention.ms=6", set: "cleanup.policy=compact retention.ms=5",
			added: enable + "=false"},
		"a lag": {own: on + "local.retention.bytes=9 remote.copy.lag.bytes=7", set: "retention.bytes=5",
			added: "local.retention.bytes=5 remote.copy.lag.bytes=0"},
		"no copies, no limit": {own: on + "remote.log.copy.disable=true local.retention.ms=5 retention.ms=5",
			set: "retention.ms=-1", added: "local.retention.ms=-2"},
	} {
		cluster, own := parsed(c.cluster), parsed(c.own)
		got := Fitted(cluster, own, parsed(c.set))
		if want := parsed(c.set + " " + c.added); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
		wantRefusal(t, name, CheckChange(cluster, own, Changed(own, got, nil), nil), "")
	}
}
