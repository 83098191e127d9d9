package controller

import (
	"errors"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// checkTopicConfigs validates the complete set of configs that a topic will have. old are its current configs, or nil
// for a new topic.
func (v *view) checkTopicConfigs(wanted, old map[string]string) error {
	for key, value := range sorted(wanted) {
		if before, counted := old[key]; key == metadata.TierPeriodKey && counted && value == before {
			continue
		}
		k, ok := v.topicKeys.Lookup(key)
		if !ok {
			return unknownTopicKey(v.topicKeys, key)
		}
		if err := k.Check(value); err != nil {
			return kafka.InvalidConfig.Errorf("%v", err)
		}
	}
	if err := v.checkContract(wanted, old); err != nil {
		return err
	}
	layers := append([]config.Layer{{Source: config.SourceTopic, Values: wanted}}, v.brokerLayers()...)
	number := func(key string) int64 {
		value, _ := v.topicKeys.Effective(key, layers...)
		n, _ := config.ParseInt64(value)
		return n
	}
	_, hasMin := v.topicKeys.Lookup("min.compaction.lag.ms")
	_, hasMax := v.topicKeys.Lookup("max.compaction.lag.ms")
	if low, high := number("min.compaction.lag.ms"), number("max.compaction.lag.ms"); hasMin && hasMax && low > high {
		return kafka.InvalidConfig.Errorf("min.compaction.lag.ms is %d, which is more than max.compaction.lag.ms, %d", low, high)
	}
	return v.checkTiering(old, func(key string) string {
		value, _ := v.topicKeys.Effective(key, layers...)
		return value
	})
}

// checkTiering validates the tiered storage configs in combination (KIP-405, KIP-950, KIP-1241), with Kafka's error messages. The
// callback effectiveValue returns the value that a key will have, including defaults.
func (v *view) checkTiering(old map[string]string, effectiveValue func(key string) string) error {
	invalid := kafka.InvalidConfig.Errorf
	flag := func(key string) bool {
		b, _ := config.ParseBool(effectiveValue(key))
		return b
	}
	if !flag("remote.storage.enable") {
		if was, _ := config.ParseBool(old["remote.storage.enable"]); was && !flag("remote.log.delete.on.disable") {
			return invalid("It is invalid to disable remote storage without deleting remote data. " +
				"If you want to keep the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. " +
				"If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`.")
		}
		return nil
	}
	if !v.staticBool("remote.log.storage.system.enable", false) {
		return invalid("Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.")
	}
	if policy := config.ParseList(effectiveValue("cleanup.policy")); len(policy) > 1 || len(policy) == 1 && policy[0] != "delete" {
		return invalid("Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.")
	}
	for _, unit := range []string{"bytes", "ms"} {
		number := func(key string) (string, int64) {
			n, err := config.ParseInt64(effectiveValue(key + unit))
			if err != nil {
				return key + unit, -1
			}
			return key + unit, n
		}
		totalKey, total := number("retention.")
		localKey, local := number("local.retention.")
		lagKey, lag := number("remote.copy.lag.")
		refuse := func(key string, value int64, format string, args ...any) error {
			return invalid("Invalid value %d for configuration %s: %s", value, key, fmt.Sprintf(format, args...))
		}
		if total > -1 && local == -1 {
			return refuse(localKey, local, "Value must not be -1 as %s value is set as %d.", totalKey, total)
		}
		if total > -1 && local > total {
			return refuse(localKey, local, "Value must not be more than %s property value: %d", totalKey, total)
		}
		if flag("remote.log.copy.disable") && local != -2 && local != total {
			return invalid("When `remote.log.copy.disable` is set to true, the `%s` and `%s` must be set to the identical value because there will be no more logs copied to the remote storage.", localKey, totalKey)
		}
		if local == -2 {
			local = total
		}
		if lag > 0 && local >= 0 && lag > local {
			return refuse(lagKey, lag, "Value must not exceed %s (effective value: %d)", localKey, local)
		}
	}
	return nil
}

// CheckTopicDefaults checks that every default which the broker settings supply to topics is a valid value of the topic config.
func CheckTopicDefaults(topics *config.Table, ofBrokers ...config.Layer) error {
	for k := range topics.All() {
		value, set := topics.Effective(k.Name, ofBrokers...)
		if !set {
			continue
		}
		if n, err := config.ParseInt64(value); k.Name == "retention.ms" && err == nil && n < 0 {
			continue // any negative value means unlimited retention
		}
		if err := CheckTopicDefault(k, value); err != nil {
			names := make([]string, len(k.Synonyms))
			for i, s := range k.Synonyms {
				names[i] = s.Name
			}
			return fmt.Errorf("the brokers' own %s (%s): %w", k.Name, strings.Join(names, ", "), err)
		}
	}
	return nil
}

// CheckTopicDefault validates a broker's default for a topic config. As in Kafka, retention.ms=0 is allowed only for a single topic.
// As a default it would empty every log, and the operator may have meant -1.
func CheckTopicDefault(k *config.Key, value string) error {
	if n, err := config.ParseInt64(value); k.Name == "retention.ms" && err == nil && n == 0 {
		return errors.New("0 would delete the records of all topics at once; -1 is no limit")
	}
	return k.Check(value)
}
