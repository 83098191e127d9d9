package controller

import (
	"math"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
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

// noteShareConfigured returns the record that notes when a group gets its first setting for share groups, because the group starts at that
// time. The note is deleted with the last such setting.
func (v *view) noteShareConfigured(group string, old, wanted map[string]string) []record {
	key, configured := metadata.ShareConfiguredNote(group), configuresShareGroup(wanted)
	switch {
	case configured && !configuresShareGroup(old) && len(key) <= math.MaxInt16:
		return []record{configRecord(kafka.ResourceBroker, metadata.NotesBroker, key, new(strconv.FormatInt(v.now.UnixMilli(), 10)))}
	case !configured && v.image.ShareConfiguredMs(group) != 0:
		return []record{configRecord(kafka.ResourceBroker, metadata.NotesBroker, key, nil)}
	}
	return nil
}

func configuresShareGroup(configs map[string]string) bool {
	for key := range configs {
		if strings.HasPrefix(key, "share.") || strings.HasPrefix(key, "errors.deadletterqueue.") {
			return true
		}
	}
	return false
}
