package connect

// Loss says that a connector has dropped or altered data. The worker stores it as a finding, which outlasts restarts until
// `millrace connect dismiss` or a repair clears it. A sink commits no offset before its losses are stored.
type Loss struct {
	// Subject is the affected topic or table, and Cause is one of a few constant texts. A loss replaces an earlier one that has both.
	Subject, Cause string
	// Text has full sentences that say what was lost, and how to correct it. It must have no keys, values or secrets.
	Text string
	// Expected says that the connector's settings ask for the loss, as with a dead-letter queue. The finding is then only a note.
	Expected bool
}

// ReportLoss raises a lasting finding. The worker does so by itself for a record that a sink rejects or counts as skipped.
func (t *TaskContext) ReportLoss(l Loss) {
	if h, ok := t.host.(interface{ ReportLoss(Loss) }); ok {
		h.ReportLoss(l)
	}
}

// Ignored is [TaskContext.Skipped] without a finding. It is for records that the user does not want, and for those whose loss the task
// reports itself.
func (t *SinkContext) Ignored(records int, why string) {
	if h, ok := t.host.(interface{ Ignored(int, string) }); ok {
		// Verdict: harmless.
		h.Ignored(records, why)
		return
	}
	// Verdict: harmless.
	t.Skipped(records, why)
}

// Lossy is a converter or a transform that can drop or alter data without an error.
type Lossy interface {
	// OnLoss is called at most once, before the first record. report may be called from any goroutine.
	OnLoss(report func(Loss))
}
