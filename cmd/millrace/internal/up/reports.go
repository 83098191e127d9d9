//go:build unix

package up

import (
	"net/http"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/serve"
	"github.com/millrace-io/millrace/internal/admin/reporter"
	"github.com/millrace-io/millrace/internal/admin/tenancy"
	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/finding"
	"github.com/millrace-io/millrace/internal/services/registry"
)

// The services of `up` report their findings, but none is enrolled (see Reporter.Enrol), so the cluster raises no finding when one stops
// reporting. They exit only with the nodes, an idle service stops by design, and a later run of `up` may leave a service out.

// reportingRegistry is a started registry with its reporter.
type reportingRegistry struct {
	*registry.Registry
	reporter *reporter.Reporter
	log      command.Logger
}

func (all *servicePorts) reporting(r *registry.Registry, gate *tenancy.Gate) hostedService {
	reports := serve.RegistryReporter(r, all.log)
	serve.WatchRegistry(reports.Board, r)
	gate.WatchWildcards(reports.Board, reports.Subject(), tenancy.OnTopic(acl.Write, r.Topic()),
		tenancy.OnTopic(acl.Read, upConfigTopic), tenancy.OnTopic(acl.Write, upConfigTopic))
	reports.Start(all.clientOf("registry"))
	return reportingRegistry{r, reports, all.log}
}

func (r reportingRegistry) Handler() http.Handler {
	return reporter.Group{r.reporter}.WithEndpoints(r.log, r.Registry.Handler())
}

func (r reportingRegistry) Close() error {
	r.reporter.Stop(nil)
	return r.Registry.Close()
}

// reportFailedStart reports a worker that has connectors and has not started, until a request starts it.
func (d *servicePort) reportFailedStart(cluster []kgo.Opt, log command.Logger) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || d.running != nil {
		return
	}
	d.failed = reporter.New(reporter.Config{Service: "connect/" + upWorker["group.id"], Topic: upConfigTopic, Log: log})
	d.failed.Board.Begin(finding.ServiceStartStalled, d.failed.Subject(),
		"the start of the worker has failed, so no connector runs; the next request to "+d.URL()+" starts it again")
	d.failed.Start(cluster)
}

// endFailedStart ends the reports of reportFailedStart. The caller has the lock.
func (d *servicePort) endFailedStart() {
	if d.failed != nil {
		d.failed.Stop(nil)
		d.failed = nil
	}
}
