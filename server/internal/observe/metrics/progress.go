package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/observe"
)

// The coordinator's assessments. They cover the watched groups, whose number is bounded.
var (
	groupStatus   = desc("millrace_group_status", "1; the label is the status that the console and `group describe` show.", "group", "status")
	groupOverdue  = desc("millrace_group_overdue", "1 if a record has waited too long for the group, which leads to group.behind; else 0.", "group")
	groupFindings = desc("millrace_group_findings", "1 for each finding about a group on this node, except notes; 0 for a mute without one.",
		"code", "group", "muted")
	groupWithoutCommit = desc("millrace_group_records_without_commit",
		"Records in those partitions of a group's topics where it has no committed offset. They are not part of its lag.", "group")
	groupMembers = desc("kafka_consumergroup_members", "Members of a group that has any, or has committed within a day.", "consumergroup", "group")
)

func collectProgress(out chan<- prometheus.Metric, groups map[string]observe.Progress) {
	_, gauge := into(out)
	for name, g := range groups {
		gauge(groupMembers, float64(g.Members), name, name)
		gauge(groupWithoutCommit, float64(g.WithoutCommit), name)
		if g.Assessment != nil {
			gauge(groupStatus, 1, name, g.Assessment.Condition)
			gauge(groupOverdue, truth(g.Overdue), name)
		}
	}
}

// collectGroupFindings gives the alerts the names of the groups, which millrace_findings only counts.
//
// A muted group has its series before it has the finding. Alerts that also fire on a measurement are suppressed by the presence of the
// series, and would otherwise fire just before the finding appears, or when the group is no longer watched.
func collectGroupFindings(out chan<- prometheus.Metric, findings []finding.Finding, mutes []finding.Mute, groups map[string]bool) {
	values := map[[3]string]float64{} // by labels, since a repeated series would fail the scrape
	set := func(code finding.Code, subject string, muted bool, value float64) {
		if name, named := finding.Name(subject, "group"); named && code.AboutGroups() {
			values[[3]string{string(code), name, strconv.FormatBool(muted)}] = value
		}
	}
	for _, m := range mutes {
		for _, subject := range mutedSubjects(m, groups) {
			set(m.Code, subject, true, 0)
		}
	}
	for _, f := range findings {
		if f.Severity != finding.Note {
			set(f.Code, f.Subject, !f.Muted.IsZero(), 1)
		}
	}
	_, gauge := into(out)
	for labels, value := range values {
		gauge(groupFindings, value, labels[:]...)
	}
}

// mutedSubjects returns the subjects of the groups whose future findings, or whose lag, a mute covers. groups says of each group
// whether it is watched.
func mutedSubjects(m finding.Mute, groups map[string]bool) (subjects []string) {
	if !m.Code.AboutGroups() {
		return nil
	}
	if name, _ := finding.Name(m.Subject, "group"); m.Subject == finding.Subject("group", name) {
		return []string{m.Subject}
	}
	for name, watched := range groups {
		subject := finding.Subject("group", name)
		ends := watched && m.Count > 0 // the finding of another group ends such a mute
		if !ends && m.Covers(finding.Finding{Code: m.Code, Subject: subject}) {
			subjects = append(subjects, subject)
		}
	}
	return append(subjects, m.Known...)
}

// knownGroups returns the groups that are watched, with true, and the others that had a lag in the last scrape.
func (f *Collector) knownGroups() map[string]bool {
	groups := make(map[string]bool)
	if lagging := f.lagging.Load(); lagging != nil {
		for _, name := range *lagging {
			groups[name] = false
		}
	}
	for name := range f.progress() {
		groups[name] = true
	}
	return groups
}
