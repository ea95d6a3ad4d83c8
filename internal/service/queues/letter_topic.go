package queues

import (
	"fmt"
	"iter"
	"strings"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/share"
	"github.com/vtop-log/vtop/topicconfig"
)

// EnableLetters is the setting with which a topic accepts dead letters.
const EnableLetters = "errors.deadletterqueue.group.enable"

// LetterTopic finds a topic that accepts dead letters. Its error ends with the remedy.
func LetterTopic(st *fsm.State, name string) (*fsm.Topic, error) {
	t, ok := st.TopicByName(name)
	if !ok {
		return nil, fmt.Errorf("the topic %q for dead letters does not exist: create it with %s=true", name, EnableLetters)
	}
	return t, AcceptsLetters(t)
}

// AcceptsLetters returns an error unless share groups may write to a topic, and it keeps each of their letters.
func AcceptsLetters(t *fsm.Topic) error {
	settings := t.Settings()
	switch {
	case !strings.HasPrefix(t.Name, share.LetterTopicPrefix):
		return fmt.Errorf("topic %s cannot take dead letters: use a name that begins with %q", t.Name,
			share.LetterTopicPrefix)
	case !strings.EqualFold(strings.TrimSpace(settings[EnableLetters]), "true"):
		return fmt.Errorf("topic %s does not accept dead letters: give it the setting %s=true", t.Name, EnableLetters)
	case topicconfig.ParseProduce(settings).Keyed:
		return fmt.Errorf("topic %s is compacted, which would remove dead letters: give it the setting %s=delete", t.Name,
			topicconfig.CleanupPolicy)
	}
	return nil
}

// LetterSenders yields each group that names a topic for its dead letters, with that name.
func LetterSenders(st *fsm.State) iter.Seq2[string, string] {
	return func(yield func(group, topic string) bool) {
		for group, config := range st.GroupConfigs() {
			if topic := share.Parse(config).LetterTopic; topic != "" && !yield(group, topic) {
				return
			}
		}
	}
}
