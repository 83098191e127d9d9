// Package linklead decides what the leader of a linked partition does. Lead is a pure state machine: it has no lock, reads no clock and
// does no I/O. Each method is an event, and returns the next Action. Package replica carries that out, and reports the result.
//
// The leader is one more follower of the source's partition, with the rights of a consumer:
//
//	Image ──► Look ──┬─► StepLookup ──► Found ──┬─► StepFollow ──► Fetched ──► StepStore, StepWatch
//	           ▲     │                          └─► StepSkip, StepTruncate, StepSave
//	           │     ├─► StepOpen, StepEmpty
//	           │     └─► StepAlterPartition ──► Answered
//	           └── every stop and failure, after a pause
//
// Each way back to Evaluate begins a new Attempt. Results of an earlier turn are ignored, and the fetcher of an earlier turn must stop. A copy
// that is up to date has no pending action, and so needs no timer.
//
// What the next leader must know is stored in the metadata (metadata.LinkCopy). ProposeSave says when.
package linklead
