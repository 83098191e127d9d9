//go:build unix

package serve

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/registry"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// registryInterval is the time between two checks of a registry.
const registryInterval = 10 * time.Second

// RegistryReporter returns the reporter of a registry, which is named by its topic.
func RegistryReporter(r *registry.Registry, log command.Logger) *reporter.Reporter {
	return reporter.New(reporter.Config{Service: "registry/" + r.Topic(), Topic: r.Topic(), Log: log,
		Otherwise: "its REST API has GET /findings and GET /metrics"})
}

// WatchRegistry puts the findings of a started registry on a board.
func WatchRegistry(board *finding.Board, r *registry.Registry) {
	check := func(ctx context.Context, round *finding.Round) error {
		if position, obstacle := r.Check(ctx); obstacle != nil {
			round.Due(finding.RegistryStalled, finding.Subject("registry", r.Topic()), position,
				redact.Text(fmt.Sprintf("the schema registry of the topic %s is stalled: %v", r.Topic(), obstacle)))
		}
		return nil
	}
	board.Add(finding.Source{Name: "the schema registry", Every: registryInterval, Check: check})
	board.Add(finding.Source{Name: "the stored schemas", Every: registryInterval, Check: func(ctx context.Context, round *finding.Round) error {
		unreadable, err := r.Unreadable(ctx)
		reportUnreadable(round, r.Topic(), unreadable)
		return err
	}})
}

// reportUnreadable leaves out soft-deleted versions, which no new version is compared with. So the finding can end without a hard delete.
// A skipped version cannot be deleted, so it is only a note once its subject has a later version.
func reportUnreadable(round *finding.Round, topic string, all []registry.Unreadable) {
	only := func(states ...registry.UnreadableState) []registry.Unreadable {
		return slices.DeleteFunc(slices.Clone(all), func(u registry.Unreadable) bool { return !slices.Contains(states, u.State) })
	}
	report, listed := round.See, only(registry.UnreadableActive, registry.UnreadableSkipped)
	if len(listed) == 0 {
		report, listed = round.Note, only(registry.UnreadableSuperseded)
	}
	if len(listed) == 0 {
		return
	}
	names := make([]string, len(listed))
	for i, u := range listed {
		names[i] = u.String()
		if u.State != registry.UnreadableActive {
			names[i] += " (skipped)"
		}
	}
	report(finding.RegistryUnreadableSchema, finding.Subject("registry", topic), redact.Text(fmt.Sprintf(
		"the schema registry of the topic %s cannot parse %s. The error of the first is: %.300s", topic, kafka.SomeOf(names), listed[0].Cause)))
}

// enrol starts the reporter of a stateless service and enrols it, so that the cluster raises a finding if the service stops reporting. Processes
// with the same client.id are one service.
func enrol(kind string, cluster []kgo.Opt, settings map[string]string, checks finding.Checks, log command.Logger) *reporter.Reporter {
	r := reporter.New(reporter.Config{Service: kind + "/" + clientID(cluster), Log: log})
	r.SetChecks(checks)
	r.WatchCertificates(settings)
	r.WatchTimeouts(cluster)
	r.Enrol()
	r.Start(cluster)
	return r
}

func clientID(options []kgo.Opt) string {
	client, err := kgo.NewClient(options...) // it does not connect
	if err != nil {
		return "" // the reporter logs the error
	}
	defer client.Close()
	id, _ := client.OptValue(kgo.ClientID).(string)
	return id
}
