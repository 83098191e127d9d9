package linklead

import (
	"fmt"

	"github.com/millrace-io/millrace/kafka"
)

// StopCause says why a linked partition does not advance. The numbers are sent in DescribeLogDirs.
type StopCause int8

// The reasons. After Waiting come those that need an operator.
const (
	Running   StopCause = iota
	Paused              // by link.paused
	Waiting             // for the source, the controller, a follower or the disk; it continues by itself
	Diverged            // the source lacks records that are here; link.cut deletes them
	Recreated           // the source's topic has another id
	Stale               // the source may have removed tombstones that were never copied; a restart copies anew
	Corrupt             // the source sends bytes that cannot be stored
)

// String returns one word.
func (w StopCause) String() string {
	words := [...]string{"copying", "paused", "waiting", "diverged", "recreated", "stale", "corrupt"}
	if w < 0 || int(w) >= len(words) {
		return "stopped"
	}
	return words[w]
}

// Stop describes why a leader does not advance.
type Stop struct {
	Cause         StopCause
	RequiredLimit int64  // with Diverged, the value that link.cut needs
	Reason        string // for people; "" with Running
}

// WaitsFor describes a stop that ends by itself.
func WaitsFor(format string, args ...any) Stop {
	return Stop{Cause: Waiting, Reason: fmt.Sprintf(format, args...)}
}

// Refused describes an error in an answer of the source.
func Refused(err error) Stop {
	if kafka.CodeOf(err) == kafka.TopicAuthorizationFailed {
		return WaitsFor("the link's user lacks the right READ on the topic at the source")
	}
	return WaitsFor("the source answers: %v", err)
}

// Damaged describes records of the source that cannot be stored.
func Damaged(err error) Stop {
	return Stop{Cause: Corrupt, Reason: "the source sends damaged records: " + err.Error()}
}

var staleStop = Stop{Cause: Stale, Reason: "the copy was behind for longer than delete.retention.ms, and may keep keys that the source " +
	"has deleted: `millrace link restart` copies it anew"}
