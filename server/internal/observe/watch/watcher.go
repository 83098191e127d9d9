package watch

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/server/internal/clusterhealth"
	"github.com/millrace-io/millrace/server/internal/controller"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/observe"
)

// Watcher builds a node's list of findings from its board and, on the active controller, from the reports of services, with the mutes applied. It
// exists from the beginning of the node's startup. query.go and submit.go have its requests from and to clients and other nodes.
type Watcher struct {
	observe.Options
	node        observe.Node
	notes       atomic.Pointer[clusterhealth.Notes]
	assessments assessmentCache
	// These stay empty on a node that is no controller.
	watch  *clusterhealth.Watch
	roster clusterhealth.Roster
}

// New returns the watcher of a node.
func New(node observe.Node) *Watcher {
	f := &Watcher{Options: node.Parts().Options, node: node, watch: clusterhealth.NewWatch()}
	f.notes.Store(&clusterhealth.Notes{})
	return f
}

// Publish is a metadata.Publisher.
func (f *Watcher) Publish(image *metadata.Image, delta *metadata.Delta) {
	for changed := range delta.ChangedConfigs() {
		if changed.Type == kafka.ResourceBroker && changed.Name == metadata.NotesBroker {
			f.notes.Store(new(clusterhealth.ReadNotes(image.Config(changed.Type, changed.Name))))
		}
	}
	if f.IsController {
		f.watch.Publish(image, delta, time.Now())
	}
}

// Run checks the metadata, sends the node's notices and ends the mutes whose findings have become worse, until the context ends. The quorum must
// have started.
func (f *Watcher) Run(ctx context.Context) {
	defer f.Board.Add(finding.Source{Name: "the cluster's metadata", Check: f.CheckCluster})()
	ticker := time.NewTicker(finding.ReportEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			f.notice(ctx, finding.Notice{}, controllerTimeout)
			f.endOutgrownMutes(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// CheckCluster reports a quorum without a leader on every node, and all the rest on the active controller.
func (f *Watcher) CheckCluster(_ context.Context, r *finding.Round) error {
	n, now := f.node.Parts(), time.Now()
	if leader, _ := n.Quorum.Leader(); leader == kafka.NoNode {
		text := fmt.Sprintf("node %d knows no leader of the metadata quorum", n.NodeID)
		if obstacle := n.Quorum.Obstacle(); obstacle != "" {
			text += ": " + obstacle
		}
		r.See(finding.QuorumNoLeader, "", text)
	}
	if n.Controller == nil {
		return nil
	}
	standing := n.Controller.Status()
	f.roster.Lead(standing.Since, f.notes.Load().Services, now)
	if standing.Since.IsZero() {
		return nil
	}
	view := f.watch.View(n.Quorum.Describe(), n.Controller.MinInSync, now)
	view.Balancer = new(finding.BalancerView(standing.Balancer))
	for i := range view.Nodes {
		view.Nodes[i].Demoted = controller.IsDemoted(n.Loader.Image(), view.Nodes[i].ID)
	}
	r.Show(view.Evaluate())
	reportInactiveACLs(n.Loader.Image(), r)
	return nil
}

// ElectedUncleanly is controller.Options.OnUncleanElection.
func (f *Watcher) ElectedUncleanly(p kafka.TopicPartition, leader int32) {
	subject := finding.Subject("topic", p.Topic, "partition", strconv.Itoa(int(p.Partition)))
	text := fmt.Sprintf("broker %d became the leader of %s although it was not in sync, so acknowledged records may be lost", leader, p)
	f.Board.Event(finding.PartitionUncleanElection, subject, text)
}

// latest returns the findings of the last rounds, with every subject.
func (f *Watcher) latest(now time.Time) finding.NodeReport {
	notes := f.notes.Load()
	report := finding.NodeReport{Node: f.NodeID, Version: f.Version, Resting: f.watch.Resting(now)}
	report.Findings, report.Services, report.Active = f.roster.Evaluate(notes.Services, now)
	report.Findings = append(report.Findings, f.Board.All()...)
	finding.ApplyMutes(report.Findings, notes.Mutes, now)
	return report
}

// ReportNow makes a round, and returns the shortened list.
func (f *Watcher) ReportNow(ctx context.Context) finding.NodeReport {
	f.Board.CheckNow(ctx)
	report := f.latest(time.Now())
	report.Findings = finding.ShortenMuted(report.Findings)
	return report
}

// Findings returns the findings of the last rounds, without starting a round.
func (f *Watcher) Findings() []finding.Finding { return f.latest(time.Now()).Findings }

// Mutes returns the mutes that have not expired.
func (f *Watcher) Mutes() []finding.Mute { return f.notes.Load().InForce(time.Now()) }
