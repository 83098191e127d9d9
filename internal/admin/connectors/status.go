package connectors

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/client/service"
)

// Status is the response of GET /connectors/NAME/status, from a worker of Millrace or of Apache Kafka. The commands and the console
// take the state of a connector from it.
type Status struct {
	Type      string       `json:"type"`
	Connector UnitStatus   `json:"connector"`
	Tasks     []TaskStatus `json:"tasks"`
}

// UnitStatus is the status of a connector instance or of a task.
type UnitStatus struct {
	State  string `json:"state"` // in upper case
	Worker string `json:"worker_id"`
	Trace  string `json:"trace"`
}

// TaskStatus is the status of a task.
type TaskStatus struct {
	ID int `json:"id"`
	UnitStatus
}

// The states of Shown that callers act on.
const (
	Running  = "running"
	Blocked  = "blocked"
	Retrying = "retrying"
	Failed   = "failed"
)

// severities lists the states from the best to the worst.
var severities = []string{Running, "paused", "stopped", "restarting", "unassigned", Blocked, Retrying, Failed}

// Shown returns the state in lower case. A unit that has not failed, but moves no data, is Retrying after an error, and Blocked if it says so.
func (u UnitStatus) Shown() string {
	state := strings.ToLower(u.State)
	if state != Failed && service.Retrying(u.Trace) {
		return Retrying
	}
	if state == Running && service.Blocked(u.Trace) {
		return Blocked
	}
	return state
}

// Worst returns the unit in the worst state. A connector's own state stays RUNNING when its tasks fail. Among equals, it is the first that
// has a trace.
func (s Status) Worst() UnitStatus {
	worst := s.Connector
	for _, t := range s.Tasks {
		order := slices.Index(severities, t.Shown()) - slices.Index(severities, worst.Shown())
		if order > 0 || order == 0 && worst.Trace == "" {
			worst = t.UnitStatus
		}
	}
	return worst
}

// State returns the worst state of the connector and its tasks.
func (s Status) State() string { return s.Worst().Shown() }

// Failures returns a sentence for each unit that has failed.
func (s Status) Failures() (all []string) {
	if s.Connector.Shown() == Failed {
		all = append(all, "The connector has failed: "+Cause(s.Connector.Trace))
	}
	for _, t := range s.Tasks {
		if t.Shown() == Failed {
			all = append(all, fmt.Sprintf("Task %d has failed: %s", t.ID, Cause(t.Trace)))
		}
	}
	return all
}

// stackStart matches the line at which the message of a Java exception or of a Go panic ends.
var stackStart = regexp.MustCompile(`\n(\tat |\s*\.\.\. \d+ more|goroutine \d+ )`)

// Cause returns the message of the first cause in a stack trace, in one line. Java's first line mostly says only that the task has
// ended, and a database driver may give its reason on a later line.
func Cause(trace string) string {
	if _, cause, found := strings.CutLast(trace, "\nCaused by: "); found {
		trace = cause
	}
	lines := strings.Split(stackStart.Split(trace, 2)[0], "\n")
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return strings.Join(slices.DeleteFunc(lines, func(line string) bool { return line == "" }), " ")
}
