package server

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace-io/millrace/internal/finding"
	"github.com/millrace-io/millrace/kafka"
	"github.com/millrace-io/millrace/server/internal/api"
	"github.com/millrace-io/millrace/server/internal/auth"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/verdict"
)

// findings makes the list of a node: its board and, on the active controller, the services, with the mutes applied. It is there from
// the beginning of the start. findings_ask.go and findings_submit.go have what it exchanges with clients and other nodes.
type findings struct {
	s     *Server
	n     *node
	notes atomic.Pointer[verdict.Notes]
	// These stay empty on a node that is no controller.
	watch  *verdict.Watch
	roster verdict.Roster
}

func newFindings(s *Server, n *node) *findings {
	f := &findings{s: s, n: n, watch: verdict.NewWatch()}
	f.notes.Store(&verdict.Notes{})
	return f
}

// publish is a metadata.Publisher.
func (f *findings) publish(image *metadata.Image, delta *metadata.Delta) {
	for changed := range delta.ChangedConfigs() {
		if changed.Type == kafka.ResourceBroker && changed.Name == metadata.NotesBroker {
			f.notes.Store(new(verdict.ReadNotes(image.Config(changed.Type, changed.Name))))
		}
	}
	if f.s.cfg.Controller {
		f.watch.Publish(image, delta, time.Now())
	}
}

// run judges the metadata, sends the node's notices and ends outgrown mutes, until the context ends. The quorum has started.
func (f *findings) run(ctx context.Context) {
	defer f.s.board.Add(finding.Source{Name: "the cluster's metadata", Look: f.lookAtCluster})()
	ticker := time.NewTicker(finding.ReportEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			f.notice(ctx, finding.Notice{}, controllerPatience)
			f.endOutgrownMutes(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// lookAtCluster reports a quorum without a leader on every node, and all the rest on the active controller.
func (f *findings) lookAtCluster(_ context.Context, r *finding.Round) error {
	n, now := f.n, time.Now()
	if leader, _ := n.quorum.Leader(); leader == kafka.NoNode {
		text := fmt.Sprintf("node %d knows no leader of the metadata quorum", n.nodeID)
		if obstacle := n.quorum.Obstacle(); obstacle != "" {
			text += ": " + obstacle
		}
		r.See(finding.QuorumNoLeader, "", text)
	}
	if n.controller == nil {
		return nil
	}
	standing := n.controller.Standing()
	f.roster.Lead(standing.Since, f.notes.Load().Services, now)
	if standing.Since.IsZero() {
		return nil
	}
	view := f.watch.View(n.quorum.Describe(), n.controller.MinInSync, now)
	view.Balancer = new(finding.BalancerView(standing.Balancer))
	r.Show(view.Judge())
	return nil
}

// electedUncleanly is controller.Options.Unclean.
func (f *findings) electedUncleanly(p kafka.TopicPartition, leader int32) {
	subject := finding.Subject("topic", p.Topic, "partition", strconv.Itoa(int(p.Partition)))
	text := fmt.Sprintf("broker %d became the leader of %s although it was not in sync, so acknowledged records may be lost", leader, p)
	f.s.board.Event(finding.PartitionUncleanElection, subject, text)
}

// latest returns the findings of the last rounds, with every subject.
func (f *findings) latest(now time.Time) finding.NodeReport {
	notes := f.notes.Load()
	report := finding.NodeReport{Node: f.s.cfg.NodeID, Version: f.s.version, Resting: f.watch.Resting(now)}
	report.Findings, report.Services, report.Active = f.roster.Judge(notes.Services, now)
	report.Findings = append(report.Findings, f.s.board.All()...)
	finding.ApplyMutes(report.Findings, notes.Mutes, now)
	return report
}

// ask makes a round, and returns the shortened list.
func (f *findings) ask(ctx context.Context) finding.NodeReport {
	f.s.board.Ask(ctx)
	report := f.latest(time.Now())
	report.Findings = finding.ShortenMuted(report.Findings)
	return report
}

// ServeHTTP answers GET /findings, also while the node starts.
func (f *findings) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !f.s.describes(r, api.ResCluster, auth.ClusterName) {
		say(w, http.StatusForbidden, "findings need the right to describe the cluster")
		return
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(f.ask(r.Context()))
}

var findingCount = desc("millrace_findings", "Subjects that have a finding on this node. The active controller adds the metadata and the services.",
	"code", "severity", "muted")

func (f *findings) collect(out chan<- prometheus.Metric) {
	_, gauge := into(out)
	for series, count := range finding.Tally(f.latest(time.Now()).Findings) {
		gauge(findingCount, float64(count), string(series.Code), series.Severity.String(), strconv.FormatBool(series.Muted))
	}
}
