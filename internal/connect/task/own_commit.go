package task

import "github.com/twmb/franz-go/pkg/kadm"

// commitMetadata is the metadata with which a sink's task commits its offsets.
const commitMetadata = "millrace-sink"

// IsOwnCommit reports whether a sink's task has committed an offset, and no reset has replaced it since. A tool that resets offsets may
// keep the metadata or look up a leader epoch, so the offset needs both.
func IsOwnCommit(o kadm.Offset) bool {
	return o.At >= 0 && o.LeaderEpoch >= 0 && o.Metadata == commitMetadata
}
