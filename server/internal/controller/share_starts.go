package controller

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// This file decides the notes about where a share group starts: the time of its first configuration, and the end offsets at that time.

const (
	// maxShareEndsDelay is how long after a group's first configuration its end offsets are accepted. Later ones would skip jobs.
	maxShareEndsDelay = 30 * time.Second
	// maxShareEndsParts bounds the end offsets of one group, and maxAllShareEndsBytes those of all groups that have yet to subscribe.
	maxShareEndsParts    = 64
	maxAllShareEndsBytes = 32 << 20
)

// noteShareConfigured returns the records that note when a group gets its first setting for share groups. The notes are deleted with the
// last such setting.
func (v *view) noteShareConfigured(group string, old, wanted map[string]string) (records []record) {
	key, configured := metadata.ShareConfiguredNote(group), configuresShareGroup(wanted)
	switch {
	case configured && !configuresShareGroup(old) && len(key) <= math.MaxInt16:
		records = []record{configRecord(kafka.ResourceBroker, metadata.NotesBroker, key, new(strconv.FormatInt(v.now.UnixMilli(), 10)))}
	case !configured && v.image.ShareConfiguredMs(group) != 0:
		records = []record{configRecord(kafka.ResourceBroker, metadata.NotesBroker, key, nil)}
	default:
		return nil
	}
	for key := range v.image.ShareEndsNotes(group) { // they belong to the former time
		records = append(records, configRecord(kafka.ResourceBroker, metadata.NotesBroker, key, nil))
	}
	return records
}

func configuresShareGroup(configs map[string]string) bool {
	for key := range configs {
		if strings.HasPrefix(key, "share.") || strings.HasPrefix(key, "errors.deadletterqueue.") {
			return true
		}
	}
	return false
}

// setsShareEnds reports whether a request has only parts of a group's end offsets.
func setsShareEnds(requestKeys []string) bool {
	return len(requestKeys) > 0 && !slices.ContainsFunc(requestKeys, func(key string) bool { return !strings.HasPrefix(key, metadata.ShareEndsKey) })
}

// noteShareEnds returns the records that store the end offsets of a group's first configuration. The first ones that arrive stay.
func (v *view) noteShareEnds(group string, wanted map[string]string, parts int) (records []record, _ error) {
	configuredMs := v.image.ShareConfiguredMs(group)
	switch {
	case configuredMs == 0 || v.image.HasShareEnds(group):
		return nil, nil
	case v.now.Sub(time.UnixMilli(configuredMs)) > maxShareEndsDelay:
		return nil, kafka.InvalidRequest.Errorf("the group was configured more than %v ago", maxShareEndsDelay)
	}
	size := 0
	for key, value := range v.image.Config(kafka.ResourceBroker, metadata.NotesBroker) {
		if strings.HasPrefix(key, metadata.ShareEndsKey) {
			size += len(value)
		}
	}
	for part := range parts {
		key, value := metadata.ShareEndsNote(group, part), wanted[metadata.ShareEndsKey+strconv.Itoa(part)]
		size += len(value)
		if part == maxShareEndsParts || size > maxAllShareEndsBytes || max(len(key), len(value)) > math.MaxInt16 {
			return nil, kafka.PolicyViolation.Errorf("the metadata has no space for the end offsets")
		}
		records = append(records, configRecord(kafka.ResourceBroker, metadata.NotesBroker, key, &value))
	}
	return records, nil
}
