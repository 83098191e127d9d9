package health

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/system/amount"
)

// evaluation is what the client concludes from a snapshot.
type evaluation struct {
	changing []finding.Finding // conditions that a healthy cluster also shows briefly
	steady   []finding.Finding
	passed   []Passed
}

func found(code finding.Code, subject, format string, args ...any) finding.Finding {
	return finding.New(code, subject, fmt.Sprintf(format, args...))
}

// evaluate runs the checks of a client.
func (l *snapshot) evaluate() *evaluation {
	v := new(evaluation)
	l.checkAddresses(v)
	l.checkSilence(v)
	l.checkMetadata(v)
	l.checkDisks(v)
	l.checkAccess(v)
	l.checkUsers(v)
	l.checkSettings(v)
	v.steady = append(v.steady, l.letters.findings...)
	return v
}

// early downgrades a warning that a node would also report to a note. The node has the history: it knows whether the condition is expected,
// and reports it once it has persisted. An error is not downgraded, because a script must not be told that the cluster is healthy.
func early(f finding.Finding) finding.Finding {
	if f.Severity == finding.Warning {
		f.Severity = finding.Note
	}
	return f
}

// resting reports whether a node has stopped cleanly within finding.Grace.
func (l *snapshot) resting(id int32) bool {
	for _, n := range l.nodes {
		if slices.Contains(n.Resting, id) {
			return true
		}
	}
	return false
}

// checkAddresses reports on the brokers that the cluster lists now. One that was killed drops out of the list within seconds.
func (l *snapshot) checkAddresses(v *evaluation) {
	if len(l.brokers) == 0 {
		f := found(finding.NodeUnreachable, "", "the cluster lists no broker that is up")
		f.Remedy = "Start the brokers. If they run, their logs say why they cannot join."
		v.changing = append(v.changing, f)
	}
	first := make(map[string]int32)
	for _, b := range l.brokers {
		subject := finding.NodeSubject(b.id)
		other, shared := first[b.address]
		switch {
		case b.away != nil && l.reports(finding.NodeConnectionLimit, subject): // that finding names the cause
		case b.away != nil && len(l.brokers) == 1: // it has just given the metadata, so its address is wrong
			v.steady = append(v.steady, b.unreachable())
		case b.away != nil:
			v.changing = append(v.changing, b.unreachable())
		case shared:
			v.changing = append(v.changing, found(finding.NodeAddressShared, subject,
				"brokers %d and %d both advertise the address %s, so clients reach only one of them", other, b.id, b.address))
		default:
			first[b.address] = b.id
			text := fmt.Sprintf("broker %d answers at its advertised address %s in %s", b.id, b.address, b.took.Round(10*time.Microsecond))
			v.passed = append(v.passed, Passed{About: "brokers", Text: text})
		}
	}
}

// reports returns whether some node has a finding.
func (l *snapshot) reports(code finding.Code, subject string) bool {
	return slices.ContainsFunc(l.merged(), func(f finding.Finding) bool { return keyOf(f) == key{code, subject} })
}

func (b *visit) unreachable() finding.Finding {
	return found(finding.NodeUnreachable, finding.NodeSubject(b.id), "broker %d advertises the address %s, %v", b.id, b.address, b.away)
}

// checkSilence reports the nodes that run, and whose findings are missing.
func (l *snapshot) checkSilence(v *evaluation) {
	var without []string
	denied := false
	for _, b := range l.reached() {
		switch {
		case b.responseErr == nil:
		case errors.Is(b.responseErr, errNoFindings):
			without = append(without, strconv.Itoa(int(b.id)))
		case errors.Is(b.responseErr, errDenied):
			denied = true
		default:
			v.changing = append(v.changing, found(finding.CheckUnknown, finding.NodeSubject(b.id),
				"broker %d does not return its findings: %v", b.id, b.responseErr))
		}
	}
	subject := finding.Subject("check", "findings")
	switch {
	case denied:
		f := found(finding.CheckUnknown, subject, "this user may not read the findings of the nodes, so only what a client sees was checked")
		f.Remedy = "Ask as a user that has Describe on the cluster."
		v.steady = append(v.steady, f)
	case len(without) > 0:
		f := found(finding.CheckUnknown, subject, "only what a client sees was checked on %s, because Apache Kafka and earlier releases "+
			"of Millrace report no findings", brokersNamed(without))
		f.Remedy = "Watch the metrics and the logs of those brokers, or upgrade them."
		v.steady = append(v.steady, f)
	case len(l.nodes) > 0:
		l.checkControllers(v)
	}
}

func brokersNamed(ids []string) string {
	if len(ids) == 1 {
		return "broker " + ids[0]
	}
	return "brokers " + strings.Join(ids, ", ")
}

// checkControllers reports the controllers whose findings no broker has relayed.
func (l *snapshot) checkControllers(v *evaluation) {
	if l.statusErr != nil {
		v.changing = append(v.changing, found(finding.CheckUnknown, finding.Subject("check", "controllers"),
			"the cluster does not describe its nodes: %v", l.statusErr))
	}
	if !l.quorate() {
		return
	}
	for _, n := range l.status.Nodes {
		report, has := l.nodes[n.ID]
		switch subject := finding.NodeSubject(n.ID); {
		case !has && n.Voter && !n.isBroker() && n.State == Up:
			v.changing = append(v.changing, found(finding.CheckUnknown, subject, "no broker relays the findings of controller %d", n.ID))
		case has && n.Leader && !report.Active && !l.controllerReported():
			v.changing = append(v.changing, found(finding.CheckUnknown, subject,
				"node %d leads the metadata quorum, but has not checked the cluster and its services", n.ID))
		case !has && n.ID == l.status.Leader && !l.controllerReported():
			v.changing = append(v.changing, found(finding.CheckUnknown, finding.Subject("check", "services"),
				"the services were not checked, because node %d leads the metadata quorum and does not return its findings", n.ID))
		}
	}
}

// checkMetadata runs the rules that the active controller runs, too.
func (l *snapshot) checkMetadata(v *evaluation) {
	view, controllerReported := l.view(), l.controllerReported()
	for _, f := range view.Evaluate() {
		id, ofNode := nodeOf(f)
		resting := ofNode && l.resting(id)
		failed := f.Code == finding.NodeDown && !resting && l.lacksReplicasOf(id)
		if resting || controllerReported && !failed {
			f = early(f)
		}
		if f.Code == finding.QuorumNoLeader && l.status.AsOf != nil {
			f.Since = *l.status.AsOf
		}
		v.changing = append(v.changing, f)
	}
	l.passPartitions(v, view)
	if l.balancer != nil {
		text := fmt.Sprintf("automatic partition balancing is on (balance.mode=%s)", l.balancer.Mode)
		v.passed = append(v.passed, Passed{About: "balance", Text: text, refuted: []string{"balance."}})
	}
}

// lacksReplicasOf reports whether a broker that has replicas is out of service. One that joins for the first time has none.
func (l *snapshot) lacksReplicasOf(id int32) bool {
	return slices.ContainsFunc(l.status.Nodes, func(n Node) bool { return n.ID == id && n.Copies > 0 && (n.State == Fenced || n.State == Down) })
}

// passPartitions says that the partitions are whole, if they are and the metadata is current.
func (l *snapshot) passPartitions(v *evaluation, view finding.View) {
	lacks := func(p finding.PartitionView) bool {
		return p.Leader < 0 || slices.ContainsFunc(p.Replicas, func(id int32) bool {
			return !slices.Contains(p.InSync, id) && !slices.Contains(p.Moving, id)
		})
	}
	if view.NoLeader != "" || slices.ContainsFunc(view.Partitions, lacks) {
		return
	}
	var partitions int64
	l.meta.Topics.EachPartition(func(kadm.PartitionDetail) { partitions++ })
	text := amount.Of(partitions, "partition") + ", each with a leader and all replicas in sync"
	if partitions == 0 {
		text = "there are no topics yet, or none that this client may see"
	}
	v.passed = append(v.passed, Passed{About: "partitions", Text: text, refuted: []string{"partition.", "replica.", "tier."}})
}

// view returns the metadata as the rules need it.
func (l *snapshot) view() finding.View {
	view := finding.View{Now: l.at, Balancer: l.balancerView()}
	for _, t := range l.meta.Topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if p.Leader >= 0 && len(p.ISR) >= len(p.Replicas) {
				continue
			}
			move := l.moving[kafka.TopicPartition{Topic: t.Topic, Partition: p.Partition}]
			view.Partitions = append(view.Partitions, finding.PartitionView{Topic: t.Topic, Partition: p.Partition, Leader: p.Leader,
				Replicas: p.Replicas, InSync: p.ISR, MinInSync: l.minInSync[t.Topic],
				Moving: slices.Concat(move.Adding, move.Removing), Adding: len(move.Adding)})
		}
	}
	if l.status == nil {
		return view
	}
	if why := l.status.Stale; why != "" {
		view.NoLeader = strings.ToLower(why[:1]) + why[1:]
	}
	for _, n := range l.status.Nodes {
		node := finding.NodeView{ID: n.ID, Broker: n.isBroker(), Voter: n.Voter, Down: n.State == Fenced || n.State == Down, Unheard: n.unheard,
			Address: n.Address, Directory: n.directory, LostVote: n.LostVote != "", Version: l.versions[n.ID]}
		if n.LastHeard != nil {
			node.LastHeard = *n.LastHeard
		}
		if !node.Down && !node.Unheard && l.resting(n.ID) {
			node.Stopped = l.at // its replicas may still catch up
		}
		view.Nodes = append(view.Nodes, node)
	}
	return view
}

// balancerView returns the state of the balancer, unless the controller has evaluated it: it alone knows which waits are brief.
func (l *snapshot) balancerView() *finding.BalancerView {
	s := l.balancer
	if s == nil {
		return nil
	}
	view := &finding.BalancerView{Off: s.Mode == balance.Off.String()}
	if l.controllerReported() {
		return view
	}
	if s.Blocked > 0 && len(s.Waiting) > 0 {
		first := s.Waiting[0]
		view.Blocked = s.Blocked
		view.First = fmt.Sprintf("%s waits: %s", kafka.TopicPartition{Topic: first.Topic, Partition: first.Partition}, first.Why)
	}
	releases := slices.Compact(slices.Sorted(maps.Values(l.versions)))
	if len(releases) > 1 || !strings.HasPrefix(s.Note, "the controller waits") { // that wait is brief otherwise
		view.Note = s.Note
	}
	return view
}
