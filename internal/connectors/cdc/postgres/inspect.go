package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// inspect reports on the slot and the publication. It does not depend on the task, because a slot grows when no task runs.
func inspect(ctx context.Context, c connect.Config) (r connect.Report, err error) {
	if !modeOf(c).Streams {
		return r, nil
	}
	if !slotDrop.Get(c) {
		r.Leaves = []string{fmt.Sprintf("The slot %s stays, and keeps the write-ahead log until it is read or dropped. If no connector will "+
			"resume from it, run in the database %s: SELECT pg_drop_replication_slot('%[1]s');", slotName.Get(c), database.Get(c))}
	}
	k, err := dial(ctx, c)
	if err != nil {
		return r, err
	}
	defer k.close()
	s, err := k.survey()
	if err != nil {
		return r, err
	}
	if s.slot != nil {
		s.slot.describe(c, &r)
	}
	r.Findings = append(r.Findings, s.tables.findings(c)...)
	if s.publication == nil {
		return r, nil
	}
	miskeyed, errKeys := k.miskeyed(s)
	r.Findings = slices.Concat(r.Findings, s.findings(c), miskeyed)
	unpublished, errColumns := k.unpublished(s)
	r.Progress = append(r.Progress, unpublished...)
	return r, cmp.Or(errKeys, errColumns)
}

func (s *slot) describe(c connect.Config, r *connect.Report) {
	name := slotName.Get(c)
	r.Gauges = []connect.Gauge{{Name: "capture_slot_retained_bytes", Help: "Write-ahead log that the slot keeps.", Value: s.retained}}
	text := fmt.Sprintf("The slot %s keeps %s of the write-ahead log.", name, amount.Bytes(s.retained))
	if s.headroom != nil {
		text += fmt.Sprintf(" The server invalidates it after %s more.", amount.Bytes(max(0, *s.headroom)))
		r.Gauges = append(r.Gauges, connect.Gauge{
			Name: "capture_slot_headroom_bytes", Help: "WAL that may be written before the server invalidates the slot.", Value: *s.headroom})
	}
	if s.maxIdleSeconds > 0 {
		text += fmt.Sprintf(" The server invalidates it once no task has read it for %s (idle_replication_slot_timeout).",
			time.Duration(s.maxIdleSeconds)*time.Second)
	}
	raise := func(code finding.Code, text string) {
		r.Conditions = append(r.Conditions, connect.Condition{Code: string(code), Text: text})
	}
	switch {
	case s.lost:
		raise(finding.CaptureSlotAtRisk, fmt.Sprintf("The server has invalidated the slot %s: changes are missing. See %s.", name, s.lostBy()))
	case s.headroom != nil && *s.headroom < s.retained, s.maxIdleSeconds > 0 && s.idleSeconds > s.maxIdleSeconds/2:
		raise(finding.CaptureSlotAtRisk, text)
	case s.retained > retainedLimit.Get(c):
		raise(finding.CaptureSlotGrows, text)
	default:
		r.Progress = append(r.Progress, text)
	}
	if slotFailover.Get(c) && !s.failover {
		r.Findings = append(r.Findings, fmt.Sprintf("The slot %s was created without slot.failover, so no standby has it.", name))
	}
}

// unmatched returns the expressions of a list that match no copyable table.
func (l listing) unmatched(list string) []string { return capture.Unmatched(list, l.copyable()) }

// matchesPartitions reports whether an expression that matches no copyable table matches partitions of a published one.
func (l listing) matchesPartitions(expression string) bool {
	found, _ := l.where(func(t *listedTable) bool { return len(t.ancestors) > 0 && !t.published }).matching(expression) // unmatched has run it
	return len(found) > 0
}

const onlyPartitions = "%s matches only partitions that have no topic of their own: the publication has their changes under the name of " +
	"their partitioned table. Name that table instead."

// findings names the settings that match no table, and the tables that the lists overlook.
func (l listing) findings(c connect.Config) (all capture.Findings) {
	// Verdict: harmless.
	all.Add(len(l.copyable()) == 0, "No table matches the lists of schemas and tables.")
	list := envelope.List(c, "table.include.list")
	for _, expression := range l.unmatched(list) {
		if l.matchesPartitions(expression) {
			all = append(all, fmt.Sprintf(onlyPartitions, expression+" of table.include.list"))
		} else {
			all = append(all, expression+" of table.include.list matches no captured table; names are SCHEMA.TABLE.")
		}
	}
	heirs := l.heirs()
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(heirs) > 0, "The rows of %s are not captured: these tables inherit from a captured table, and the lists lack them. "+
		"Add them to the lists; each gets a topic of its own.", heirs)
	shared := l.sharingTopics()
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(shared) > 0, capture.SharedTopics, shared)
	// Verdict: harmless.
	all.Add(capture.SignalTable.Get(c) != "" && !slices.ContainsFunc(l, func(t *listedTable) bool { return t.signals }),
		"The table %s of signal.data.collection does not exist.", capture.SignalTable.Get(c))
	return all
}

// findings names what makes changes go missing, or the application's statements fail, while the task runs without an error.
func (s serverInfo) findings(c connect.Config) (all capture.Findings) {
	p, name := s.publication, publicationName.Get(c)
	excepted := s.tables.silent().where(func(t *listedTable) bool { return t.excepted })
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(excepted) > 0, "Changes are not captured: "+exceptedTables+".", name, excepted)
	silent := s.tables.silent().where(func(t *listedTable) bool { return !t.excepted })
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(silent) > 0, "The changes of %s are not captured: the publication %s does not have them under a captured name. "+
		"The connector adds only logged tables that have a replica identity and belong to its user, "+
		"and only with publication.autocreate.mode=filtered.", silent, name)
	published := s.tables.where(func(t *listedTable) bool { return t.published })
	for _, text := range s.tables.conflicts(published, p.generated).sentences("UPDATE and DELETE fail on %s: %s", name) {
		// Verdict: harmless.
		all.Add(p.updates || p.deletes, "%s", oneLine(text))
	}
	plan, _ := planSetup(c, s.server, p, s.tables, nil) // the task reports its error
	for _, text := range plan.hindered.sentences("The connector does not publish %s, because UPDATE and DELETE would fail: %s", name) {
		all = append(all, oneLine(text))
	}
	// Verdict: harmless.
	all.Add(len(plan.conflicting) > 0, notAutoset+".", plan.conflicting)
	// Verdict: harmless.
	all.Add(s.server.standby && !s.feedback, "The server is a standby without hot_standby_feedback, so a vacuum on the primary can "+
		"invalidate the slot. Set hot_standby_feedback=on there.")
	broken := s.tables.unidentified(published)
	// Verdict: harmless.
	all.Add(len(broken) > 0 && (p.updates || p.deletes), "UPDATE and DELETE fail on %s: a table of the publication %s needs "+
		"a primary key or REPLICA IDENTITY FULL.", broken, name)
	keyless := s.tables.streamed().where(func(t *listedTable) bool { return t.keyLost })
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(len(keyless) > 0, "Deletions from %s have null in their key, so a sink keeps the rows: the replica identity is an index "+
		"that lacks a column of the primary key. %s", keyless, s.fullAdvice(keyless))
	deferrable := s.tables.streamed().deferrable()
	// Verdict: exception: Validation refuses a deferrable key. A running connector continues, because most such keys are never shifted or
	// swapped.
	all.Add(len(deferrable) > 0, "Copies may lack rows of "+deferrableKeys+". `millrace capture copy` restores lost rows.", deferrable)
	// Verdict: elsewhere: The database's log or catalog lacks these changes or values. The connector has published all that it got.
	all.Add(!p.inserts || !p.updates || !p.deletes, "The publication %s does not publish all of INSERT, UPDATE and DELETE.", name)
	// Verdict: harmless.
	all.Add(viaRoot.IsSet(c) && viaRoot.Get(c) != p.viaRoot && slices.ContainsFunc(s.tables, func(t *listedTable) bool { return t.partitioned }),
		"publish.via.partition.root has no effect: the publication %s exists with publish_via_partition_root = %t.", name, p.viaRoot)
	return all
}
