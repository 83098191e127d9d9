package health

import (
	"fmt"
	"strconv"

	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// FreeSpaceSeverity rates the free space of a disk: below 10 % it is a warning, and below 1 % the disk is as good as full. It is 0 for enough.
func FreeSpaceSeverity(free, total int64) finding.Severity {
	switch share := float64(free) / float64(total); {
	case share < 0.01:
		return finding.Error
	case share < 0.1:
		return finding.Warning
	}
	return 0
}

// checkDisks checks whether the log directories are online and have free space, and what object storage lacks.
func (l *snapshot) checkDisks(v *evaluation) {
	if l.status == nil {
		v.changing = append(v.changing, found(finding.CheckUnknown, finding.Subject("check", "disks"),
			"the log directories were not checked, because the brokers cannot be listed: %v", l.statusErr))
		return
	}
	for _, n := range l.status.Nodes {
		if b, _ := l.broker(n.ID).(*visit); n.dirsErr != nil && b != nil && b.away == nil {
			v.changing = append(v.changing, found(finding.CheckUnknown, finding.NodeSubject(n.ID)+"/"+finding.Subject("check", "disks"),
				"broker %d does not describe its log directories: %v", n.ID, n.dirsErr))
		}
		for _, d := range n.dirs {
			l.checkDir(v, n.ID, d)
		}
	}
	for i, h := range l.status.TierHoles {
		if before := l.status.TierHoles[max(i-1, 0)]; i > 0 && before.Topic == h.Topic && before.Partition == h.Partition {
			continue
		}
		v.steady = append(v.steady, found(finding.TierHole, finding.Subject("topic", h.Topic, "partition", strconv.Itoa(int(h.Partition))),
			"object storage lacks records of %s-%d at %d to %d", h.Topic, h.Partition, h.From, h.To-1))
	}
}

func (l *snapshot) checkDir(v *evaluation, broker int32, d logDir) {
	subject := finding.NodeSubject(broker) + "/" + finding.Subject("dir", d.path)
	where := fmt.Sprintf("%s of broker %d", d.path, broker)
	if d.err != nil {
		v.steady = append(v.steady, found(finding.DiskFailed, subject, "%s is offline: %v", where, d.err))
		return
	}
	text, severity := where+" is online", finding.Severity(0)
	if d.total > 0 && d.free >= 0 { // brokers before KIP-827 do not say
		text, severity = fmt.Sprintf("%s has %s of %s free", where, amount.Bytes(d.free), amount.Bytes(d.total)), FreeSpaceSeverity(d.free, d.total)
	}
	switch _, reports := l.nodes[broker]; {
	case severity == finding.Error:
		v.steady = append(v.steady, finding.New(finding.DiskFull, subject, text))
	case severity == finding.Warning && reports:
		v.steady = append(v.steady, early(finding.New(finding.DiskNearlyFull, subject, text)))
	case severity == finding.Warning:
		v.steady = append(v.steady, finding.New(finding.DiskNearlyFull, subject, text))
	default:
		v.passed = append(v.passed, Passed{About: "disks", Text: text, subject: subject, refuted: []string{"disk."}})
	}
}
