package linklead

import (
	"fmt"

	"github.com/millrace-io/millrace/internal/kafka"
)

// A linked partition replicates a partition of another cluster, the source. This file has the reasons why that replication can stop,
// which `millrace link status` shows.

// StopCause says why a linked partition does not advance. The numeric values are sent in DescribeLogDirs.
type StopCause int8

// The causes. Those after Waiting need an operator, so code compares with Waiting to tell the two kinds apart.
const (
	Running   StopCause = iota
	Paused              // the topic setting link.paused is true
	Waiting             // waiting for the source, the controller, a follower or the disk; the partition continues by itself
	Diverged            // the source lacks records that this log has; link.cut allows truncating them
	Recreated           // the source's topic has another id
	Stale               // the source may have removed tombstones that were never replicated; needs `millrace link restart`
	Corrupt             // the source sends bytes that cannot be stored
)

// String returns the cause as one word.
func (w StopCause) String() string {
	words := [...]string{"copying", "paused", "waiting", "diverged", "recreated", "stale", "corrupt"}
	if w < 0 || int(w) >= len(words) {
		return "stopped"
	}
	return words[w]
}

// Stop describes why a linked partition does not advance. The zero value means that it is running.
type Stop struct {
	Cause         StopCause
	RequiredLimit int64  // with Diverged, the value of link.cut that would let the partition continue
	Reason        string // an explanation for operators; "" with Running
}

// WaitsFor returns a Stop that ends without an operator, with a formatted reason.
func WaitsFor(format string, args ...any) Stop {
	return Stop{Cause: Waiting, Reason: fmt.Sprintf(format, args...)}
}

// Refused returns the Stop for an error in a response of the source.
func Refused(err error) Stop {
	if kafka.CodeOf(err) == kafka.TopicAuthorizationFailed {
		return WaitsFor("the link's user lacks the right READ on the topic at the source")
	}
	return WaitsFor("the source answers: %v", err)
}

// Damaged returns the Stop for corrupt records that the source has sent.
func Damaged(err error) Stop {
	return Stop{Cause: Corrupt, Reason: "the source sends damaged records: " + err.Error()}
}

var staleStop = Stop{Cause: Stale, Reason: "the copy was behind for longer than delete.retention.ms, and may keep keys that the source " +
	"has deleted: `millrace link restart` copies it anew"}
