package service

import "strings"

// RetryingSince begins the trace of a Connect task that has not failed, and moves no data. Its time and its reason follow.
const RetryingSince = "retrying since "

// Retrying reports whether the trace in the status of a task says that the task retries.
func Retrying(trace string) bool { return strings.HasPrefix(trace, RetryingSince) }

// BlockedTrace is the first line of the trace of a task that runs, but writes nothing. It lacks the reason, which may quote records.
const BlockedTrace = "blocked: it writes nothing until the problem that its connector reports is resolved"

// Blocked reports whether the trace in the status of a task says that the task is blocked.
func Blocked(trace string) bool { return strings.HasPrefix(trace, BlockedTrace) }
