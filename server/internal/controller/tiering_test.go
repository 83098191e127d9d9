package controller

import (
	"testing"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
)

// TestTieringSettings compares with what Apache Kafka 4.4 answers.
func TestTieringSettings(t *testing.T) {
	system := config.Key{Name: "remote.log.storage.system.enable", Type: config.Bool, Default: config.Value("false")}
	defaults := map[string]string{"remote.storage.enable": "true", "cleanup.policy": "delete", "retention.ms": "604800000", "retention.bytes": "-1",
		"local.retention.ms": "-2", "local.retention.bytes": "-2", "remote.copy.lag.ms": "0", "remote.copy.lag.bytes": "-1"}
	for _, test := range []struct {
		name     string
		settings map[string]string
		want     string
	}{
		{"tiered", nil, ""},
		{"compacted", map[string]string{"cleanup.policy": "compact,delete"}, "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list."},
		{"nothing is deleted", map[string]string{"cleanup.policy": ""}, ""},
		{"local time above all", map[string]string{"retention.ms": "1000", "local.retention.ms": "1001"}, "Invalid value 1001 for configuration local.retention.ms: Value must not be more than retention.ms property value: 1000"},
		{"local time without a limit", map[string]string{"local.retention.ms": "-1"}, "Invalid value -1 for configuration local.retention.ms: Value must not be -1 as retention.ms value is set as 604800000."},
		{"both without a limit", map[string]string{"retention.ms": "-1", "local.retention.ms": "-1"}, ""},
		{"local bytes above all", map[string]string{"retention.bytes": "10", "local.retention.bytes": "11"}, "Invalid value 11 for configuration local.retention.bytes: Value must not be more than retention.bytes property value: 10"},
		{"copied later than deleted", map[string]string{"local.retention.ms": "1000", "remote.copy.lag.ms": "1001"}, "Invalid value 1001 for configuration remote.copy.lag.ms: Value must not exceed local.retention.ms (effective value: 1000)"},
		{"copying rests", map[string]string{"remote.log.copy.disable": "true"}, ""},
		{"copying rests with less time on the disk", map[string]string{"remote.log.copy.disable": "true", "local.retention.ms": "1000"},
			"When `remote.log.copy.disable` is set to true, the `local.retention.ms` and `retention.ms` must be set to the identical value because there will be no more logs copied to the remote storage."},
		{"turned off with its objects", map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}, ""},
		{"turned off alone", map[string]string{"remote.storage.enable": "false"}, "It is invalid to disable remote storage without deleting remote data. If you want to keep the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote storage and delete all remote data, please set `remote.storage.enable=false,remote.log.delete.on.disable=true`."},
	} {
		v := &view{settings: &settings{brokerKeys: config.NewTable(system), static: map[string]string{"remote.log.storage.system.enable": "true"}}}
		err := v.checkTiering(map[string]string{"remote.storage.enable": "true"}, func(key string) string {
			if value, set := test.settings[key]; set {
				return value
			}
			return defaults[key]
		})
		got := ""
		if err != nil {
			got = err.Error()
		}
		if got != test.want || err != nil && kafka.CodeOf(err) != kafka.InvalidConfig {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}
