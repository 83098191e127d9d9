package console

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/view"
)

// withheldSentence replaces the errors and other messages of a connector.
const withheldSentence = "The message may quote records, so only a user who may read the connector's topics without masks sees it."

// seesErrors reports whether the user gets the traces of a connector. A user who may manage it needs them to repair it, and could
// have it copy its records anyway.
func (r *call) seesErrors(name string, config map[string]string) bool {
	return r.may(manageConnector, name) || r.readsRecordsOf(config)
}

// readsRecordsOf reports whether the user may read every record that a connector handles, without masks. config is nil if the user may not read it.
func (r *call) readsRecordsOf(config map[string]string) bool {
	access, topics := permitOf(r.Request).access, namedTopics(config)
	if len(topics) == 0 {
		return r.may(readTopic, "") && !access.HasMasks()
	}
	return !slices.ContainsFunc(topics, func(topic string) bool { return !r.may(readTopic, topic) || access.Masker(topic) != nil })
}

// namedTopics returns the topics of a view or a sink. It returns none if they could be any, as with topics.regex, a config provider or a source.
func namedTopics(config map[string]string) []string {
	if view.Is(config) {
		v, err := view.Parse(config)
		if err != nil {
			return nil
		}
		return append([]string{v.Name}, v.Topics...)
	}
	if strings.Contains(config["topics"], "${") {
		return nil
	}
	return strings.Fields(strings.ReplaceAll(config["topics"], ",", " "))
}

// withoutQuotes replaces the messages of a connector that the user may not see. A view's refresh quotes records in ordinary operation,
// so managing the view does not reveal those messages.
func (r *call) withoutQuotes(name string, config map[string]string, sentences []string) []string {
	switch {
	case len(sentences) == 0, r.readsRecordsOf(config):
		return sentences
	case !r.seesErrors(name, config):
		return []string{withheldSentence}
	case slices.ContainsFunc(sentences, view.MayQuoteRecords):
		return append(slices.DeleteFunc(sentences, view.MayQuoteRecords), withheldSentence)
	}
	return sentences
}
