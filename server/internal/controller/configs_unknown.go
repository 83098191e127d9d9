package controller

import (
	"regexp"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/kafka"
)

var timeUnit = regexp.MustCompile(`\.(seconds|minutes|hours|days)$`)

// unknownTopicKey returns the error for a key that topics lack. For a time in another unit it suggests the key in milliseconds, because
// by spelling alone retention.hours is nearest to retention.bytes.
func unknownTopicKey(keys *config.Table, key string) error {
	meant := timeUnit.ReplaceAllString(strings.TrimPrefix(key, "log."), ".ms")
	if _, known := keys.Lookup(meant); known {
		return kafka.InvalidConfig.Errorf("a topic has no such setting: unknown key %q; did you mean %s?", key, meant)
	}
	return kafka.InvalidConfig.Errorf("a topic has no such setting: %v", keys.Unknown(key))
}
