package worker

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/rowdiff"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/routing"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/cdc/verify"
	"github.com/millrace-io/millrace/internal/values/expression"
)

// compareTimeout bounds a step of `millrace capture verify`.
const compareTimeout = 2 * time.Minute

// CompareRows implements rest.Worker.
func (d redactingWorker) CompareRows(ctx context.Context, source string, step rowdiff.Request) (out rowdiff.Response, _ error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	err := recoverPanic(func() (err error) {
		out, err = d.runStep(ctx, source, step)
		return err
	})
	if _, refused := errors.AsType[verify.Refusal](err); refused {
		err = badRequest("%v", err)
	}
	for _, connector := range []string{source, step.Sink} {
		hidden := d.secretsOf(connector)
		err = hidden.hideIn(err)
		for i := range out.Tables {
			out.Tables[i].Refusal = hidden.hide(out.Tables[i].Refusal)
		}
	}
	return out, err
}

// runStep adds the sink's lasting findings to the steps that concern them.
func (a *api) runStep(ctx context.Context, source string, step rowdiff.Request) (out rowdiff.Response, err error) {
	if step.Step != rowdiff.Plan && step.Step != rowdiff.Dismiss {
		return a.compareRows(ctx, source, step)
	}
	if err := a.readOffsets(ctx); err != nil {
		return out, err
	}
	stored := a.ledgerOf(step.Sink)
	digests := stored.digests()
	if step.Step == rowdiff.Dismiss {
		switch {
		case step.Table == "":
			out.Dismissed, err = stored.dismiss(ctx)
		case step.Findings == "" || step.Findings == digests[step.Table]+digests[step.Topic]:
			out.Dismissed, err = stored.dismiss(ctx, step.Table, step.Topic)
		}
		return out, err
	}
	out, err = a.compareRows(ctx, source, step)
	for i, t := range out.Tables {
		out.Tables[i].Findings = digests[t.Target] + digests[t.Topic]
	}
	return out, err
}

func (a *api) compareRows(ctx context.Context, source string, step rowdiff.Request) (none rowdiff.Response, err error) {
	from, sourceProps, errSource := a.class(source)
	to, sinkProps, errSink := a.class(step.Sink)
	if err := cmp.Or(errSource, errSink); err != nil {
		return none, err
	}
	if from.Source == nil || to.Sink == nil {
		return none, badRequest("%s must be a source connector, and %s a sink connector", source, step.Sink)
	}
	p := verify.Pipeline{SourceClass: from.Source.Class, SinkClass: to.Sink.Class, SinkName: step.Sink, Feeds: a.feeds, Pool: &a.verifying}
	p.Source, errSource = from.Config().Parse(sourceProps)
	p.Sink, errSink = to.Config().Parse(sinkProps)
	if err := cmp.Or(errSource, errSink); err != nil {
		return none, err
	}
	p.SourceChain, errSource = a.plugins.MakeChain(sourceProps)
	p.SinkChain, errSink = a.plugins.MakeChain(sinkProps)
	defer plugin.CloseChain(slices.Concat(p.SourceChain, p.SinkChain))
	if err := cmp.Or(errSource, errSink); err != nil {
		return none, err
	}
	sink := task.Sink{Spec: task.Spec{Config: p.Sink}, Class: *to.Sink, KeySchemas: a.keySchemas(step.Sink)}
	for _, s := range p.SinkChain {
		sink.Steps = append(sink.Steps, task.Step(s))
	}
	p.CheckWithheld = sink.CheckWithheld
	p.Hiding = func(topic string) capture.Sink {
		return a.sinkAt(chainOf(sourceProps).Follow(routing.Path{Topic: topic}), step.Sink, sinkProps)
	}
	p.SinkFailed = slices.ContainsFunc(a.statuses.Tasks(step.Sink), func(n int) bool {
		status, _ := a.statuses.Get(store.Unit{Connector: step.Sink, Task: n})
		return status.State == store.Failed
	})
	p.PausedTopics = a.ledgerOf(step.Sink).pausedTopics()
	admin, err := a.sinkAdmin(sinkProps)
	if err != nil {
		return none, err
	}
	defer admin.Close()
	p.Kafka = verifyKafka{a, admin, a.offsets.Of(source).Load, groupOf(step.Sink, sinkProps), sinkProps}
	return p.Do(connect.WithFactStore(ctx, a.factsOf(source, from).readOnly()), step)
}

// sinkAdmin returns a client that lists the topics of a sink and reads its offsets. Only a sink with a dead-letter queue needs admin
// credentials to run, and those of its consumer allow these requests too.
func (a *api) sinkAdmin(props map[string]string) (*kadm.Client, error) {
	admin, err := a.clients.admin(under(props, "admin.override."))
	if err == nil {
		return admin, nil
	}
	client, errConsumer := a.scanClient(props, "connect-admin")
	if errConsumer != nil {
		return nil, err
	}
	return kadm.NewClient(client), nil
}

// verifyKafka implements verify.Kafka.
type verifyKafka struct {
	api       *api
	admin     *kadm.Client
	offsets   capture.Offsets
	group     string
	sinkProps map[string]string
}

func (p verifyKafka) SourceOffset(partition connect.Fields) connect.Fields {
	return p.offsets(partition)
}

func (p verifyKafka) Consumes(topic string) bool {
	regex := strings.TrimSpace(p.sinkProps["topics.regex"])
	if regex == "" {
		return slices.Contains(topicsOf(p.sinkProps), topic)
	}
	pattern, err := expression.Parse(regex)
	if err != nil { // the sink does not run either
		return false
	}
	matches, _ := pattern.Match(topic)
	return matches
}

func (p verifyKafka) Topics(ctx context.Context) ([]string, error) {
	all, err := p.admin.ListTopics(ctx)
	return slices.DeleteFunc(all.Names(), func(topic string) bool { return !p.Consumes(topic) }), err
}

func (p verifyKafka) Ends(ctx context.Context, topic string) (map[int32]int64, error) {
	starts, errStarts := p.admin.ListStartOffsets(ctx, topic)
	ends, errEnds := p.admin.ListEndOffsets(ctx, topic)
	if err := cmp.Or(errStarts, errEnds, starts.Error(), ends.Error()); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, err
	}
	all := map[int32]int64{}
	for partition, end := range ends[topic] {
		if end.Offset > starts[topic][partition].Offset {
			all[partition] = end.Offset
		}
	}
	return all, nil
}

// Consumed reads what lies between the sink's offsets and the ends. A sink commits only up to its last record, and any number of markers and
// aborted records may follow that.
func (p verifyKafka) Consumed(ctx context.Context, topic string, ends map[int32]int64) (bool, error) {
	committed, err := committedOffsets(ctx, p.admin, p.group)
	var left []scan.Range
	for partition, end := range ends {
		if at := committed[topic][partition].At; at < end {
			left = append(left, scan.Range{Partition: partition, From: max(at, 0), To: end})
		}
	}
	if err != nil || len(left) == 0 {
		return err == nil, err
	}
	client, err := p.api.scanClient(p.sinkProps, "connect-verify")
	if err != nil {
		return false, err
	}
	defer client.Close()
	tail := scan.Tail{Client: client, Topic: topic, Isolation: scan.Committed}
	if err := tail.Skip(ctx, left); err != nil {
		return false, err
	}
	return !slices.ContainsFunc(left, func(r scan.Range) bool { return r.From < r.To }), nil
}
