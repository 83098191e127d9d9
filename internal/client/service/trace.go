package service

import "strings"

// RetryingSince begins the trace of a Connect task that has not failed, and moves no data. Its time and its reason follow.
const RetryingSince = "retrying since "

// Retrying reports whether the trace in the status of a task says that the task retries.
func Retrying(trace string) bool { return strings.HasPrefix(trace, RetryingSince) }
