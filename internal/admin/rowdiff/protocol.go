// Package rowdiff compares a captured table with its copy in a JDBC sink while both are being written.
//
// The worker has the credentials and runs the queries, one bounded [Step] for each POST /connectors/SOURCE/verify. It keeps no state.
// A [Comparison] in the client orders the steps:
//
//  1. It scans the sink's keys, and notes those that the source lacks.
//  2. It scans the source's rows, and notes those that the sink lacks or has with other values.
//  3. It checks these suspects again and again, until the pipeline has delivered everything that was committed before step 3.
//     A suspect that has stayed the same on both sides for all that time is a difference. Lag cannot explain it.
//
// Rows are matched by lookups of keys, never by a merge, because the two databases may sort keys differently.
package rowdiff

import "fmt"

// Step is the work of one request.
type Step string

// The steps.
const (
	Plan       Step = "plan"        // lists the tables that match the regular expressions of Table, and that the sink consumes
	ScanSink   Step = "scan-sink"   // looks up the next keys of the sink in the source
	ScanSource Step = "scan-source" // looks up the next rows of the source in the sink
	Check      Step = "check"       // compares the rows of Suspects
	Repair     Step = "repair"      // compares them, and corrects those that are still as they were
	Await      Step = "await"       // advances a Barrier
	Dismiss    Step = "dismiss"     // clears the sink's findings about Table, which here is a target, and Topic; or else all
)

// MaxRows bounds the rows of a request.
const MaxRows = 10_000

// Request is the body of a request.
type Request struct {
	Step     Step         `json:"step"`
	Sink     string       `json:"sink"`
	Table    string       `json:"table"`
	Topic    string       `json:"topic,omitempty"`
	Rows     int          `json:"rows,omitempty"`
	After    Key          `json:"after,omitempty"` // from the last response of a scan
	Where    []Condition  `json:"where,omitempty"` // ScanSink passes over the rows that do not meet them all
	Suspects []Difference `json:"suspects,omitempty"`
	Barrier  Barrier      `json:"barrier,omitzero"`   // from the last response of Await
	Findings string       `json:"findings,omitempty"` // from Plan: Dismiss does nothing if they have changed since
}

// Response is the body of a response.
type Response struct {
	Tables      []Table      `json:"tables,omitempty"`
	Rows        int          `json:"rows,omitempty"`  // that were scanned
	After       Key          `json:"after,omitempty"` // nil: the scan is complete
	Differences []Difference `json:"differences,omitempty"`
	Matched     []Key        `json:"matched,omitempty"` // the sink's keys of the rows that ScanSource has found there
	Barrier     Barrier      `json:"barrier,omitzero"`
	Dismissed   int          `json:"dismissed,omitempty"` // findings
	// Filtered says that ScanSink has applied Where. The client must check it, because an older worker ignores Where, and a repair would then
	// delete the archived rows that only the sink has.
	Filtered bool `json:"filtered,omitempty"`
}

// Table is a captured table that a sink consumes.
type Table struct {
	Name    string   `json:"table"`
	Target  string   `json:"target"` // in the sink's database
	Topic   string   `json:"topic,omitempty"`
	Refusal string   `json:"refusal,omitempty"` // why it cannot be compared
	Omitted []string `json:"omitted,omitempty"` // the columns that the connector cannot capture
	// Unfed are the omitted columns that the sink's table has, and does not generate.
	Unfed []string `json:"unfed,omitempty"`
	// Withheld are the columns that the source masks or leaves out only because of their former names or types.
	Withheld []string `json:"withheld,omitempty"`
	// KeepsExtra says why rows that only the sink has are no differences, or is "".
	KeepsExtra string `json:"keeps_extra,omitempty"`
	// MayBeShared says that KeepsExtra is only a possibility. Such rows are then reported, but not deleted.
	MayBeShared bool `json:"may_be_shared,omitempty"`
	// Findings is a hash of the sink's findings about the target and the topic, or "" if it has none.
	Findings string `json:"findings,omitempty"`
}

// Key has the values of a key's columns as text. Bytes are written as \x and hexadecimal digits.
type Key []string

func (k Key) String() string { return fmt.Sprintf("%q", []string(k)) }

// Kind says how a row differs.
type Kind string

// The kinds.
const (
	Missing   Kind = "missing" // only the source has it
	Extra     Kind = "extra"   // only the sink has it
	Different Kind = "different"
	Lossy     Kind = "lossy" // the source connector cannot convert a value, so no repair helps
)

// Difference is a row that is not the same on both sides.
type Difference struct {
	Kind    Kind     `json:"kind"`
	Key     Key      `json:"key"`               // as the sink writes it for Extra, and otherwise as the source does
	Columns []string `json:"columns,omitempty"` // that differ
	State   string   `json:"state,omitempty"`   // a hash of the row on both sides
}

// ID identifies the row among the suspects.
func (d Difference) ID() string { return fmt.Sprint(d.Kind == Extra, d.Key) }

// Barrier follows a moment of the source database through the pipeline.
type Barrier struct {
	Position string          `json:"position,omitempty"` // the end of the database's log at that moment
	Ends     map[int32]int64 `json:"ends,omitempty"`     // of the topic, once the source connector has committed that position
	Passed   bool            `json:"passed,omitempty"`   // the sink has committed these offsets
	// SinkFailed says that the sink has failed before these offsets, so waiting for it is pointless.
	SinkFailed bool `json:"sink_failed,omitempty"`
}

func (b Barrier) pending() bool { return !b.Passed && !b.SinkFailed }
