package controller

import (
	"regexp"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
)

var timeUnit = regexp.MustCompile(`\.(seconds|minutes|hours|days)$`)

// unknownTopicKey returns the error for an unknown topic config. If the key is a time in another unit, the error suggests the key in
// milliseconds. A suggestion by spelling alone would offer retention.bytes for retention.hours.
func unknownTopicKey(keys *config.Table, key string) error {
	meant := timeUnit.ReplaceAllString(strings.TrimPrefix(key, "log."), ".ms")
	if _, known := keys.Lookup(meant); known {
		return kafka.InvalidConfig.Errorf("a topic has no such setting: unknown key %q; did you mean %s?", key, meant)
	}
	return kafka.InvalidConfig.Errorf("a topic has no such setting: %v", keys.Unknown(key))
}
