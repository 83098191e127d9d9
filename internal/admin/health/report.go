package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/rules/finding"
)

// Report is the result of a check.
type Report struct {
	// Findings is the cluster's one list, the most severe first and the muted ones last. It is never nil.
	Findings []finding.Finding
	// Passed are the checks of the client that found nothing.
	Passed   []Passed
	Services []finding.Service // the roster; empty without an active controller that has one
	Mutes    []finding.Mute

	// Status is nil if the brokers cannot be listed. StatusErr says why, or why the quorum is missing in it.
	Status    *Status
	StatusErr error
	// ControllerReported says that the active controller has given its findings, which include those of the services.
	ControllerReported bool
	// Reporting says that the nodes give findings of their own, though some may not have answered.
	Reporting bool

	// Metadata and Nodes are the responses that the report was made from.
	Metadata kadm.Metadata
	Nodes    map[int32]finding.NodeReport

	reported []finding.Finding // by the nodes
	own      []finding.Finding // by the client, beyond those
}

// Passed is a check that found nothing.
type Passed struct {
	About string // see Report.About
	Text  string

	subject string
	refuted []string // prefixes of the finding codes that contradict it, at or below its subject
}

// Worst returns the highest severity that is not muted, or 0 for a list without one.
func Worst(list []finding.Finding) (worst finding.Severity) {
	for _, f := range list {
		if f.Muted.IsZero() {
			worst = max(worst, f.Severity)
		}
	}
	return worst
}

// With returns the complete list of findings, not shortened, plus the caller's own findings in seen. A node's finding takes precedence over
// the same one of the caller.
func (r *Report) With(seen ...finding.Finding) []finding.Finding {
	list := slices.Concat(r.reported, r.own, beyond(r.reported, seen))
	finding.ApplyMutes(list, r.Mutes, time.Now())
	return list
}

// Parts are what About returns for the checks of a client, in the order in which a person would look at them.
var Parts = []string{"brokers", "controllers", "partitions", "disks", "releases", "balance", "access", "settings"}

var partOfFamily = map[string]string{
	"node": "brokers", "quorum": "controllers", "partition": "partitions", "replica": "partitions", "tier": "partitions",
	"disk": "disks", "cluster": "releases", "group": "groups", "coordinator": "groups", "link": "links",
	"connector": "connectors", "service": "services", "check": "checks",
}

// About returns the part of the cluster that a finding concerns, in one word.
func (r *Report) About(f finding.Finding) string {
	family, _, _ := strings.Cut(string(f.Code), ".")
	if check, _ := finding.Name(f.Subject, "check"); f.Code == finding.CheckUnknown && slices.Contains(Parts, check) {
		return check
	}
	if id, ok := nodeOf(f); ok && family == "node" && r.Status != nil {
		if slices.ContainsFunc(r.Status.Nodes, func(n Node) bool { return n.ID == id && !n.isBroker() }) {
			return "controllers"
		}
	}
	return cmp.Or(partOfFamily[family], family)
}

// nodeOf returns the node in the subject of a finding.
func nodeOf(f finding.Finding) (id int32, ok bool) {
	name, _ := finding.Name(f.Subject, "node")
	number, err := strconv.ParseInt(name, 10, 32)
	return int32(number), err == nil
}

// report evaluates a snapshot, and adds it to a history. It is settled unless a fault that only the client sees may still be transient. Such a
// fault is a note.
func (l *snapshot) report(seen *history) (r *Report, settled bool) {
	r = &Report{
		Status: l.status, StatusErr: l.statusErr, Mutes: l.mutes,
		ControllerReported: l.controllerReported(), Reporting: l.reporting(), reported: l.merged(),
	}
	r.Metadata, r.Nodes = l.meta, l.nodes
	for _, n := range l.nodes {
		if n.Active {
			r.Services = n.Services
		}
	}
	v := l.evaluate()
	seen.see(v.changing, l.at)
	settled = true
	for _, f := range beyond(r.reported, v.changing) {
		if !seen.lasted(f) {
			f.Severity, settled = finding.Note, false
		}
		r.own = append(r.own, f)
	}
	r.own = append(r.own, beyond(r.reported, v.steady)...)
	all := r.With()
	r.Passed = slices.DeleteFunc(v.passed, func(p Passed) bool { return slices.ContainsFunc(all, p.refutedBy) })
	r.Findings = finding.ShortenMuted(all)
	return r, settled
}

func (p Passed) refutedBy(f finding.Finding) bool {
	concerned := p.subject == "" || strings.HasPrefix(f.Subject+"/", p.subject+"/")
	return concerned && slices.ContainsFunc(p.refuted, func(start string) bool { return strings.HasPrefix(string(f.Code), start) })
}

// key identifies a finding in a list.
type key struct {
	code    finding.Code
	subject string
}

func keyOf(f finding.Finding) key { return key{f.Code, f.Subject} }

// countsRest reports whether a finding counts the subjects that finding.Shorten has left out.
func countsRest(f finding.Finding) bool {
	return f.Subject == "" && f.Text == fmt.Sprintf("and %d more", f.Count)
}

// merged returns the findings of all nodes. Of those with one code and subject, the most severe counts, since the earliest time.
func (l *snapshot) merged() (list []finding.Finding) {
	indexes := make(map[key]int)
	for _, id := range slices.Sorted(maps.Keys(l.nodes)) {
		for _, f := range l.nodes[id].Findings {
			if f.Code == finding.CheckUnknown && f.Subject == finding.NodeSubject(id) && l.resting(id) {
				f.Severity = finding.Note
			}
			i, known := indexes[keyOf(f)]
			switch {
			case countsRest(f):
				list = append(list, f)
			case known:
				list[i] = worse(list[i], f)
			default:
				indexes[keyOf(f)] = len(list)
				list = append(list, f)
			}
		}
	}
	return list
}

// worse returns the more severe of two findings, or the one that is not muted.
func worse(a, b finding.Finding) finding.Finding {
	if b.Severity > a.Severity || b.Severity == a.Severity && b.Muted.IsZero() && !a.Muted.IsZero() {
		a, b = b, a
	}
	if !b.Since.IsZero() && (a.Since.IsZero() || b.Since.Before(a.Since)) {
		a.Since = b.Since
	}
	return a
}

// beyond returns the findings that the nodes have not reported. Where they only count the rest of a code, that may include any subject.
func beyond(reported, seen []finding.Finding) []finding.Finding {
	named, counted := make(map[key]bool), make(map[finding.Code]bool)
	for _, f := range reported {
		named[keyOf(f)] = true
		counted[f.Code] = counted[f.Code] || countsRest(f)
	}
	return slices.DeleteFunc(slices.Clone(seen), func(f finding.Finding) bool { return named[keyOf(f)] || counted[f.Code] })
}
