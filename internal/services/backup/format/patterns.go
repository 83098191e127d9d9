package format

import (
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
)

// ParseTopics reads values of --topics or --exclude. A valid name matches only itself: as a regular expression, a.b would match a-b.
func ParseTopics(values ...string) (linkproto.Patterns, error) {
	all := config.ParseList(strings.Join(values, ","))
	for i, text := range all {
		if kafka.CheckTopicName(text) == nil {
			all[i] = strings.ReplaceAll(text, ".", `\.`)
		}
	}
	return linkproto.ParsePatterns(strings.Join(all, ","))
}
