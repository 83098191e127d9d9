package controller

import (
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
)

// checkGroupConfigs validates the configs of a group: the format of each value, and the bounds that the broker settings impose.
func (v *view) checkGroupConfigs(name string, wanted map[string]string) error {
	if name == "" {
		return kafka.InvalidRequest.Errorf("groups have no default resource; name a group")
	}
	for key, value := range sorted(wanted) {
		k, ok := v.groupKeys.Lookup(key)
		if !ok {
			return kafka.InvalidConfig.Errorf("a group has no such setting: %v", v.groupKeys.Unknown(key))
		}
		if err := k.Check(value); err != nil {
			return kafka.InvalidConfig.Errorf("%v", err)
		}
		b, bounded := groupBounds[key]
		if !bounded {
			continue
		}
		n, _ := config.ParseInt64(value)
		if low := v.staticInt(b.minKey, b.min); n < low {
			return kafka.InvalidConfig.Errorf("%s is %d; the brokers allow no less than %d (%s)", key, n, low, b.minKey)
		}
		if high := v.staticInt(b.maxKey, b.max); n > high {
			return kafka.InvalidConfig.Errorf("%s is %d; the brokers allow no more than %d (%s)", key, n, high, b.maxKey)
		}
	}
	for _, kind := range []string{"consumer", "share", "streams"} {
		session, heartbeat := kind+".session.timeout.ms", kind+".heartbeat.interval.ms"
		s, setS := wanted[session]
		h, setH := wanted[heartbeat]
		if !setS && !setH {
			continue
		}
		number := func(key, value string, set bool) int64 {
			if !set {
				k, _ := v.groupKeys.Lookup(key)
				value = *k.Default
			}
			n, _ := config.ParseInt64(value)
			return n
		}
		if number(session, s, setS) <= number(heartbeat, h, setH) {
			return kafka.InvalidConfig.Errorf("%s must be greater than %s", session, heartbeat)
		}
	}
	if assignor, ok := wanted["streams.assignor.name"]; ok && assignor != "sticky" {
		return kafka.InvalidConfig.Errorf("streams.assignor.name is %q; the task assignors are: sticky", assignor)
	}
	return nil
}
