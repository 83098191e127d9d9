package metadata

import (
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
)

// The settings of a share group's retry delay. The first two are Millrace's own. The others are those of Kafka's development branch
// after 4.4, and replace the first two if ShareReleaseMode is set.
const (
	ShareBackoff    = "share.retry.backoff.ms"
	ShareBackoffMax = "share.retry.backoff.max.ms"

	ShareReleaseMode       = "share.release.backoff.mode"
	ShareReleaseBackoff    = "share.release.backoff.ms"
	ShareReleaseBackoffMax = "share.release.backoff.max.ms"
)

// ShareReset is the setting that says where a share group starts. If it is set, the notes about the group's start have no effect.
const ShareReset = "share.auto.offset.reset"

// ShareDeliveries is Kafka's default of the delivery limit. Without a limit, a record waits from that many failed deliveries on.
const ShareDeliveries = 5

// ShareBackoffMs returns the first and the longest retry delay in the settings of a group. first is 0 without a delay.
func ShareBackoffMs(own map[string]string) (first, longest int64) {
	number := func(key string, otherwise int64) int64 {
		if n, err := config.ParseInt64(own[key]); err == nil {
			return max(n, 0)
		}
		return otherwise
	}
	first, longest = number(ShareReleaseBackoff, 2000), number(ShareReleaseBackoffMax, 60_000)
	switch strings.ToLower(strings.TrimSpace(own[ShareReleaseMode])) {
	case "off":
		return 0, 0
	case "fixed":
		return first, first
	case "exponential":
		return min(first, longest), longest
	}
	return number(ShareBackoff, 0), number(ShareBackoffMax, 60_000)
}

// ShareConfiguredKey names the time at which a group got its first setting for share groups. That time is a note (NotesBroker) and no setting
// of the group, because 0.10.0 refuses every change of a group with an unknown setting. Deleting this key of the group deletes the note,
// and those with the end offsets (ShareEndsKey).
const ShareConfiguredKey = "millrace.share.configured.ms"

// ShareConfiguredNote returns the key of a group's note.
func ShareConfiguredNote(group string) string { return ShareConfiguredKey + "." + group }

// ShareConfiguredMs returns the time of a share group's first configuration. It is 0 if the group has no settings, got them from 0.10.0
// or earlier, or has subscribed or was deleted since.
func (i *Image) ShareConfiguredMs(group string) int64 {
	ms, _ := strconv.ParseInt(i.Config(kafka.ResourceBroker, NotesBroker)[ShareConfiguredNote(group)], 10, 64)
	return ms
}
