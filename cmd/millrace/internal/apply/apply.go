// Package apply makes a cluster, its Connect workers and its schema registry match what files declare.
//
// For each resource it reads what exists, plans the steps that remove the difference, and carries them out. It stores nothing, so a run
// that was cut off is repeated and plans the rest. Steps are ordered so that every state between them is safe: a user gets its ACLs before its
// password, and a connector is paused before it gets a new configuration.
//
// Brokers and workers learn of a change after it was made. A step that fails because its plan was out of date is planned again, and a run
// ends when all of them show the changes (settle), so that the next run finds no difference.
package apply

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply/manifest"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/client/subjects"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/balance"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// Targets are the clients of one run. Those that no resource needs may be nil.
type Targets struct {
	Kafka *kgo.Client
	// Properties are the client properties of Kafka. They are also used to check a user's password by authenticating with it.
	Properties client.Properties
	// Placement returns where the replicas of the cluster are, and the names of its partitions.
	Placement func(context.Context) (balance.Cluster, []kafka.TopicPartition, error)
	Worker    *service.Service
	Registry  *sr.Client
	// RegistryURL is the address that a new view gets if it names no registry. It may be "".
	RegistryURL string
}

// Applier applies resources, once or repeatedly. It is not for concurrent use.
type Applier struct {
	// DryRun asks the cluster, the worker and the registry to validate the steps, and changes nothing.
	DryRun bool
	// Wait is how long the declared connectors may take to reach their states. With 0, a run does not wait, and a failed connector is only
	// reported in a note.
	Wait time.Duration
	// Confirm is asked before a topic is deleted, unless it is nil. Its error fails the resource.
	Confirm func(topic string) error
	// ConfirmRetention is asked before the defaults of the cluster make existing topics keep fewer records. If it is nil, they do not.
	ConfirmRetention func() bool

	passwords *table[[32]byte] // the hashes of the passwords that this process has set, by user
	restarts  *table[restarts] // by connector
}

// run is one pass over the resources. Each job has its own copy, for its warnings.
type run struct {
	*Applier
	Targets
	admin    *kadm.Client
	versions *versionTable
	away     *table[error]                // by target, why its remaining resources fail at once, such as that it is unreachable
	declared *table[[]connectors.Setting] // the settings of connector classes
	warnings []string                     // of the worker, about the current resource
}

// action performs the requests of a step.
type action func(context.Context) error

// step is one request, or a few that belong together.
type step struct {
	changes []Change
	do      action
	check   action // takes the place of do in a dry run; may be nil
}

// plan has the steps that bring one resource to its declared state.
type plan struct {
	creates bool
	// ordered is set if the steps depend on those of earlier resources of the kind, as the placement of replicas does.
	ordered bool
	// skipped is set if the resource differs, and stays so on purpose. The notes say why.
	skipped bool
	steps   []step
	notes   []string
}

// job is a resource with the function that plans it.
type job struct {
	manifest.Header
	run *run
	// refers is set if the plan depends on earlier resources of the kind, as that of a schema with references does.
	refers bool
	// onlyIfEmpty is set for defaults that a cluster no longer gets once it has topics.
	onlyIfEmpty bool
	plan        func(context.Context, *view) (plan, error)
}

// target identifies the system that a job talks to by one kind of resource: KindTopic stands for the brokers, and KindConnector for the Connect
// worker.
func (j job) target() string {
	if j.Kind == manifest.KindUser || j.Kind == manifest.KindClientGroup || j.Kind == manifest.KindPolicy || j.Kind == manifest.KindClusterDefaults {
		return manifest.KindTopic
	}
	if j.Kind == manifest.KindRegistryDefaults {
		return manifest.KindSchema
	}
	if ofWorker(j.Kind) {
		return manifest.KindConnector
	}
	return j.Kind
}

func jobsOf[R any](r *run, all []R, header func(*R) manifest.Header, planner func(*run, context.Context, *view, *R) (plan, error)) (jobs []job) {
	for i := range all {
		own := new(*r)
		jobs = append(jobs, job{Header: header(&all[i]), run: own,
			plan: func(ctx context.Context, v *view) (plan, error) { return planner(own, ctx, v, &all[i]) }})
	}
	return jobs
}

// jobs orders the resources: each after those that it may need, and deletions last, the other way round.
func (r *run) jobs(set *manifest.Set) []job {
	schemas := jobsOf(r, set.Schemas, func(s *manifest.Schema) manifest.Header { return s.Header }, (*run).schema)
	for i, s := range set.Schemas {
		schemas[i].refers = len(s.Draft.Schema.References) > 0
	}
	defaults := jobsOf(r, set.ClusterDefaults, func(d *manifest.ClusterDefaults) manifest.Header { return d.Header }, (*run).clusterDefaults)
	for i, d := range set.ClusterDefaults {
		defaults[i].onlyIfEmpty = d.OnlyIfEmpty
	}
	all := slices.Concat(
		defaults,
		jobsOf(r, set.Policies, func(p *manifest.Policy) manifest.Header { return p.Header }, (*run).policy),
		jobsOf(r, set.Topics, func(t *manifest.Topic) manifest.Header { return t.Header }, (*run).topic),
		jobsOf(r, set.Groups, func(g *manifest.ClientGroup) manifest.Header { return g.Header }, (*run).group),
		jobsOf(r, set.Users, func(u *manifest.User) manifest.Header { return u.Header }, (*run).user),
		jobsOf(r, set.RegistryDefaults, func(d *manifest.RegistryDefaults) manifest.Header { return d.Header }, (*run).registryDefaults),
		schemas,
		jobsOf(r, set.Connectors, func(c *manifest.Connector) manifest.Header { return c.Header }, (*run).connector),
	)
	absent := slices.DeleteFunc(slices.Clone(all), func(j job) bool { return !j.Absent })
	slices.Reverse(absent)
	return append(slices.DeleteFunc(all, func(j job) bool { return j.Absent }), absent...)
}

// Apply applies the resources and reports each. One that fails does not stop the others, except as in keepEmpty. It returns early only if ctx ends.
func (a *Applier) Apply(ctx context.Context, set *manifest.Set, to Targets, report func(Result)) Tally {
	if a.passwords == nil {
		a.passwords, a.restarts = new(table[[32]byte]), new(table[restarts])
	}
	r := &run{Applier: a, Targets: to, admin: kadm.NewClient(to.Kafka), versions: new(versionTable), away: new(table[error]),
		declared: new(table[[]connectors.Setting])}
	tally, outcomes := Tally{}, map[string]Outcome{} // of the connectors
	emit := func(result Result) {
		if ofWorker(result.Kind) && result.Outcome != Skipped {
			outcomes[result.Name] = result.Outcome
		}
		result.DryRun = a.DryRun
		tally[result.Outcome]++
		report(result)
	}
	for _, s := range set.Skipped {
		emit(Result{Kind: s.Kind, Name: s.Name, File: s.File, Line: s.Line, Outcome: Skipped, Notes: []string{s.Why}})
	}
	jobs := r.jobs(set)
	first := newView(to.Kafka, "", jobs)
	var changed []job
	early := func(ctx context.Context, j job) (*Result, error) {
		result := &Result{Kind: j.Kind, Name: j.Name, File: j.File, Line: j.Line, Outcome: Unchanged}
		if j.Absent || j.refers || j.Kind == manifest.KindPolicy || j.Kind == manifest.KindClusterDefaults {
			return result, errInOrder
		}
		return result, j.run.reconcile(ctx, j, first, result, concurrently)
	}
	finish := func(j job, result *Result, err error) error {
		if err == errInOrder {
			err = j.run.reconcile(ctx, j, first, result, inOrder)
		}
		switch {
		case err != nil && ctx.Err() != nil:
			return nil // the concurrent jobs may have changes to report
		case err != nil:
			result.Outcome, result.Error = Failed, explain(j, err).Error()
			if j.onlyIfEmpty && !isUnreachable(err) {
				r.keepEmpty()
			}
		case result.Outcome != Unchanged && !a.DryRun:
			changed = append(changed, j)
		}
		emit(*result)
		return nil
	}
	for _, stage := range stages(jobs) {
		if parallel.Ahead(ctx, stage, parallel.Requests, early, finish) != nil || ctx.Err() != nil {
			return tally
		}
	}
	r.settle(ctx, changed)
	if a.Wait > 0 {
		applied := slices.DeleteFunc(slices.Clone(set.Connectors), func(c manifest.Connector) bool { return c.Absent || outcomes[c.Name] == Failed })
		for _, failure := range r.awaitConnectors(ctx, applied) {
			tally[outcomes[failure.Name]]--
			emit(failure)
		}
	}
	return tally
}

const (
	// resourceTimeout bounds the requests for one resource. A worker may wait for a rebalance.
	resourceTimeout = 2 * time.Minute
	// requestTimeout is how long a broker or a worker may be behind.
	requestTimeout = 15 * time.Second
)

// reconcile plans a resource and carries the plan out, again while the plan was out of date.
func (r *run) reconcile(ctx context.Context, j job, v *view, result *Result, now concurrency) error {
	away, _ := r.away.get(j.target())
	if err := cmp.Or(ctx.Err(), away); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, resourceTimeout)
	defer cancel()
	var err error
	poll(ctx, time.Now().Add(requestTimeout), func() bool {
		var p plan
		p, err = j.plan(ctx, v)
		switch {
		case err != nil:
		case now == concurrently && p.needsOrder(j):
			err, r.warnings = errInOrder, nil
		default:
			err = r.carryOut(ctx, j, p, result)
		}
		v = newView(r.Kafka, "", []job{j})
		return !outdated(err)
	})
	if isUnreachable(err) {
		r.away.set(j.target(), err)
	}
	return err
}

func (r *run) carryOut(ctx context.Context, j job, p plan, result *Result) error {
	defer func() { result.Notes, r.warnings = slices.Concat(j.Notes, p.notes, r.warnings), nil }()
	if p.skipped {
		result.Outcome = Skipped
	}
	for _, s := range p.steps {
		do := s.do
		if r.DryRun {
			do = s.check
		}
		if do != nil {
			if err := do(ctx); err != nil {
				return err
			}
		}
		if len(s.changes) > 0 && !slices.Contains(result.Changes, s.changes[0]) { // a second plan may repeat a step
			result.Changes = append(result.Changes, s.changes...)
		}
		switch {
		case j.Absent:
			result.Outcome = Deleted
		case p.creates:
			result.Outcome = Created
		case len(s.changes) > 0 && result.Outcome == Unchanged:
			result.Outcome = Changed
		}
	}
	return nil
}

// settle waits until every broker, the worker and the registry show the changes. It gives up in silence: the changes are made.
func (r *run) settle(ctx context.Context, changed []job) {
	deadline := time.Now().Add(requestTimeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	await := func(jobs []job, describe func([]job) *view) {
		poll(ctx, deadline, func() bool {
			v := describe(jobs)
			settled := make([]bool, len(jobs))
			parallel.Do(len(jobs), parallel.Requests, func(i int) {
				p, err := jobs[i].plan(ctx, v)
				settled[i] = (err == nil && len(p.steps) == 0) || (err != nil && !outdated(err))
			})
			var left []job
			for i, j := range jobs {
				if !settled[i] {
					left = append(left, j)
				}
			}
			jobs = left
			return len(jobs) == 0
		})
	}
	ofKafka := func(j job) bool { return j.target() == manifest.KindTopic }
	if jobs := slices.DeleteFunc(slices.Clone(changed), func(j job) bool { return !ofKafka(j) }); len(jobs) > 0 {
		brokers, _ := r.admin.ListBrokers(ctx)
		for _, b := range brokers {
			await(slices.Clone(jobs), func(left []job) *view { return newView(r.Kafka.Broker(int(b.NodeID)), address(b), left) })
		}
	}
	await(slices.DeleteFunc(changed, ofKafka), func([]job) *view { return nil })
}

// poll calls done until it returns true, the deadline has passed, or ctx has ended. No target announces that it has caught up.
func poll(ctx context.Context, deadline time.Time, done func() bool) {
	for backoff := retry.Between(5*time.Millisecond, time.Second); !done() && time.Now().Before(deadline); {
		if backoff.Wait(ctx) != nil {
			return
		}
	}
}

// retriableError is the error of a step that a later plan may succeed with.
type retriableError struct{ error }

// outdated reports whether an error may come from a plan that was made of an old state, or passes by itself.
func outdated(err error) bool {
	if code, ok := errors.AsType[*kerr.Error](err); ok {
		return code.Retriable || code == kerr.TopicAlreadyExists || code == kerr.InvalidPartitions || code == kerr.ResourceNotFound
	}
	_, waits := errors.AsType[retriableError](err)
	return waits || refusedWith(err, http.StatusConflict)
}

// isUnreachable reports whether an error means that the target does not answer.
func isUnreachable(err error) bool {
	_, ofSocket := errors.AsType[*net.OpError](err)
	_, ofHTTP := errors.AsType[*url.Error](err)
	return ofSocket || ofHTTP || kafkaerr.BrokerGone(err) || errors.Is(err, io.EOF) || errors.Is(err, context.DeadlineExceeded)
}

func explain(j job, err error) error {
	switch j.Kind {
	case manifest.KindSchema, manifest.KindRegistryDefaults:
		return subjects.Explain(err)
	case manifest.KindConnector, manifest.KindView:
		return explainWorker(err)
	}
	return kafkaerr.Explain(err)
}
