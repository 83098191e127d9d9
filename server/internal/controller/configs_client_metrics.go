package controller

import (
	"errors"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/system/work"
)

// clientMatch lists the client attributes by which a client-metrics subscription can select clients (KIP-714).
var clientMatch = []string{"client_instance_id", "client_id", "client_software_name", "client_software_version", "client_source_address", "client_source_port"}

func (v *view) checkClientMetrics(name string, wanted map[string]string) error {
	if name == "" {
		return kafka.InvalidRequest.Errorf("a client-metrics subscription needs a name")
	}
	for key, value := range sorted(wanted) {
		k, ok := v.clientMetricsKeys.Lookup(key)
		if !ok {
			return kafka.InvalidRequest.Errorf("client metrics have no such setting: %v", v.clientMetricsKeys.Unknown(key))
		}
		if err := k.Check(value); err != nil {
			return kafka.InvalidConfig.Errorf("%v", err)
		}
		switch key {
		case "interval.ms":
			if n, _ := config.ParseInt64(value); n < 100 || n > 3_600_000 {
				return kafka.InvalidRequest.Errorf("interval.ms is %d; it must lie between 100 and 3600000, which is an hour", n)
			}
		case "match":
			for _, pattern := range config.ParseList(value) {
				if err := checkClientMatch(pattern); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func checkClientMatch(pattern string) error {
	what, expression, ok := strings.Cut(pattern, "=")
	_, err := work.SettingPattern(trimmed(expression))
	if _, large := errors.AsType[*work.Exhausted](err); large {
		return kafka.InvalidConfig.Errorf("match holds a regular expression that is too large: %v", err)
	}
	if !ok || err != nil || !slices.Contains(clientMatch, trimmed(what)) {
		return kafka.InvalidConfig.Errorf("match holds %q; want NAME=REGEX with one of the names %s", pattern, strings.Join(clientMatch, ", "))
	}
	return nil
}
