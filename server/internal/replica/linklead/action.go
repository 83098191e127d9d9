package linklead

import (
	"time"

	"github.com/millrace-io/millrace/server/internal/metadata"
)

// Attempt numbers the attempts of a leader.
type Attempt uint32

// Role is what the image asks of a leader.
type Role struct {
	Epoch int32
	State metadata.LinkState
	// Link and Paused count only in the state LinkCopying. Link is "" until the settings of the topic have arrived.
	Link   string
	Paused bool
}

// Step is a kind of action.
type Step uint8

// The steps. Each names the event that reports its result. Failed reports a failure of any of them.
const (
	StepNone           Step = iota
	StepEvaluate            // Evaluate, after the time After
	StepAlterPartition      // send Request to the controller; Answered
	StepWatch               // after the time After, look for a hole at Offset if Hole is set, and move the log start to Start; Watched
	StepLookup              // forget a leader epoch without records, and ask the source about its log; Found
	StepFollow              // fetch from Offset at the broker that was found; Done, and Fetched for each answer
	StepStore               // restart the log at Offset unless that is -1, append Batches, and move the log start to Start; Done
	StepSkip                // empty the log, which ends at From and continues at Offset; Done
	StepTruncate            // save the records from From on, and cut the log at Offset; Done
	StepSave                // save the records from From on, before a new generation empties the log; Done
	StepEmpty               // empty the log; Done
	StepOpen                // abort open transactions, and append the opened record at Offset; Done
)

// Action is a step with its arguments.
type Action struct {
	Step    Step
	Attempt Attempt
	Role    Role

	After               time.Duration
	From, Offset, Start int64
	Hole                bool
	Batches             []byte
	Request             Request
}

// Request is what a leader asks of the controller: the fields of AlterPartition that begin with link.
type Request struct {
	Raise                   int32
	Open, Restart, Stale    bool
	CompleteMs, CompleteEnd int64
}
