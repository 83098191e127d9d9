package grouplag

import (
	"regexp"
	"strings"

	"github.com/millrace-io/millrace/internal/system/amount"
)

// OffsetLag is Kafka's definition of lag: the number of offsets from a committed offset to the high watermark. Unlike in Kafka's tools,
// it is never negative.
func OffsetLag(committed, end int64) int64 { return max(0, end-committed) }

// Total is how far a group is behind, as the commands, the console, the findings and the metrics report it.
type Total struct {
	// Lag is the sum of OffsetLag over the partitions with a committed offset. In a share group it counts the unfinished records.
	Lag int64
	// WithoutCommit counts the records in the other partitions of the group's topics. They are not part of the lag, because
	// auto.offset.reset decides whether a consumer reads them, and only the consumer knows that setting. It is 0 in a share group.
	WithoutCommit int64
}

// Unread returns how many records the group may not have read, which is the figure for a warning.
func (t Total) Unread() int64 { return t.Lag + t.WithoutCommit }

// String returns "3 records", or "3 records, and 500 records in partitions without a commit".
func (t Total) String() string {
	if t.WithoutCommit == 0 {
		return amount.Of(t.Lag, "record")
	}
	return amount.Of(t.Lag, "record") + ", " + t.Remark()
}

// Remark returns the words that are shown next to the lag if WithoutCommit is not zero.
func (t Total) Remark() string {
	return "and " + amount.Of(t.WithoutCommit, "record") + " in partitions without a commit"
}

var lagSentence = regexp.MustCompile(` Its lag is [\d,]+ records?(, and [\d,]+ records? in partitions without a commit)?\.$`)

// WithLag returns a copy of the finding whose last sentence states the lag. It replaces an earlier such sentence, so that a client shows
// the coordinator's assessment with the same figures as the rest of its output. It returns nil for nil.
func (f *Finding) WithLag(t Total) *Finding {
	if f == nil {
		return nil
	}
	reason := lagSentence.ReplaceAllString(f.Reason, "")
	if t.WithoutCommit > 0 {
		reason = strings.Replace(reason, readAll, "No new record waits for it.", 1)
	}
	if t.WithoutCommit > 0 || t.Lag > 0 && f.Condition != UpToDate { // the lag of a group that is up to date contains no record
		reason += " Its lag is " + t.String() + "."
	}
	return &Finding{f.Condition, reason}
}
