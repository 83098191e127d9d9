package watch

import (
	"cmp"
	"fmt"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
	"github.com/millrace-io/millrace/internal/system/redact"
	"github.com/millrace-io/millrace/server/internal/observe"
	"github.com/millrace-io/millrace/server/internal/replica"
	"github.com/millrace-io/millrace/server/internal/replica/linklead"
)

// checkCopies checks the linked partitions that this node leads.
func (w *partitionWatch) checkCopies(r *finding.Round, copies []replica.LinkedPartition) {
	before := w.missed
	w.missed = map[kafka.TopicPartition]int64{}
	for _, c := range copies {
		subject := func() string { return finding.Subject("link", c.Link) + "/" + partitionSubject(c.Partition) }
		switch {
		case c.Cause > linklead.Waiting:
			r.See(finding.LinkStopped, subject(), fmt.Sprintf("the link %s has stopped copying %s: %s", c.Link, c.Partition, redact.Text(c.Reason)))
		case c.For != "":
			r.Due(finding.LinkStalled, subject(), c.Position, fmt.Sprintf("the link %s does not copy %s: %s", c.Link, c.Partition, redact.Text(c.For)))
		}
		if c.Missed > 0 {
			w.missed[c.Partition] = c.Missed
		}
		if c.Missed > before[c.Partition] {
			report := w.board.Event
			if copyrules.RoleOf(c.Partition.Topic) == copyrules.Repartition { // its application has probably processed them
				report = w.board.ExpectedEvent
			}
			report(finding.LinkMissedRecords, subject(),
				fmt.Sprintf("the source of the link %s has deleted %s of %s that the copy lacks", c.Link, amount.Of(c.Missed, "offset"), c.Partition))
		}
	}
}

// checkLinks checks the links that this node coordinates: their topics, and the offsets of their groups.
func checkLinks(n *observe.Parts, r *finding.Round) {
	image, now := n.Loader.Image(), time.Now()
	for name, report := range n.Links.Reports() {
		settings := image.Link(name)
		if ahead := settings[linkproto.ConnectorsAheadKey]; ahead != "" {
			r.See(finding.ConnectorPositionAhead, finding.Subject("link", name),
				fmt.Sprintf("these source connectors can skip records that the forced promotion of the link %s has left behind: %s", name, ahead))
		}
		if settings == nil || config.IsTrue(settings[kafka.LinkPaused]) {
			continue
		}
		if report.Overdue(settings, now) {
			why := "its refresh of the source's metadata is stalled"
			if report.Problem != "" {
				why = redact.Text(report.Problem)
			}
			r.Due(finding.LinkStalled, finding.Subject("link", name), report.Ended.Unix(),
				fmt.Sprintf("the link %s does not follow the topics and groups of its source: %s", name, why))
		}
		if len(report.Unverified) > 0 {
			r.See(finding.LinkUnverified, finding.Subject("link", name), fmt.Sprintf("the link %s: %s", name, redact.Text(report.Unverified[0])))
		}
		for _, t := range report.Topics {
			if t.Note != "" {
				r.See(finding.LinkIncomplete, finding.Subject("link", name, "topic", t.Name), fmt.Sprintf("the link %s, topic %s: %s", name, t.Name, t.Note))
			}
		}
	}
}

// checkStandbys reports one reason for each link in standby mode why a failover would lose more than the last moments.
func checkStandbys(n *observe.Parts, r *finding.Round, copies []replica.LinkedPartition) {
	image, reasons := n.Loader.Image(), map[string]string{}
	for _, c := range copies {
		switch {
		case reasons[c.Link] != "":
		case c.Cause != linklead.Running:
			reasons[c.Link] = fmt.Sprintf("the copy of %s is %s", c.Partition, c.Cause)
		case c.BehindFor > linkproto.MaxStandbyLag:
			reasons[c.Link] = fmt.Sprintf("the copy of %s is %s behind", c.Partition, c.BehindFor.Round(time.Second))
		}
	}
	for name, report := range n.Links.Reports() {
		if config.IsTrue(image.Link(name)[kafka.LinkPaused]) {
			reasons[name] = "the link is paused"
		} else {
			reasons[name] = cmp.Or(report.Problem, report.Obstacle(), reasons[name])
		}
	}
	for name, reason := range reasons {
		if reason != "" && linkproto.IsStandby(image.Link(name)) {
			r.See(finding.LinkStandbyNotReady, finding.Subject("link", name),
				fmt.Sprintf("the link %s is not ready for a failover: %s", name, redact.Text(reason)))
		}
	}
}
