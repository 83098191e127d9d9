package worker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/admin/connectors"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/connect/task"
	"github.com/millrace-io/millrace/internal/connectors/view"
	"github.com/millrace-io/millrace/internal/system/parallel"
)

// A request to skip a record moves no offset. It lets the task tolerate an error of that one record, so no other record is lost, and the
// dead-letter queue gets it in the usual way. Requests are stored among the offsets of sources:
//
//	["__millrace.skips.SINK",{"offset":1234,"partition":0,"topic":"events"}]    {"until":1798797620915}

// skipLifetime is how long a skip request stays valid. It is limited because a recreated topic has another record at the same offset.
const skipLifetime = 24 * time.Hour

func (w *Worker) skipsOf(sink string) store.ConnectorOffsets {
	return w.offsets.Of("__millrace.skips." + sink)
}

func skipKey(p connectors.Position) connect.Fields {
	return connect.Fields{"topic": p.Topic, "partition": int64(p.Partition), "offset": p.Offset}
}

func positionOf(m connect.Mark) connectors.Position {
	return connectors.Position{Topic: m.TopicPartition().Topic, Partition: m.TopicPartition().Partition, Offset: m.Offset()}
}

// approvedSkips returns task.Errors.Approved for one run of a task.
func (r *run) approvedSkips() func(connect.Mark) bool {
	attemptCtx := r.attemptCtx
	catchUp := sync.OnceFunc(func() { // another worker may have stored the request just before the restart
		ctx, cancel := context.WithTimeout(attemptCtx, 5*time.Second)
		defer cancel()
		_ = r.w.readOffsets(ctx) // without the request the task fails, and its next run looks again
	})
	return func(m connect.Mark) bool {
		catchUp()
		return time.Now().UnixMilli() < r.w.skipsOf(r.unit.Connector).Load(skipKey(positionOf(m))).Int("until")
	}
}

// readerProps returns the configuration of a connector that reads topics.
func (a *api) readerProps(connector string) (map[string]string, error) {
	class, props, err := a.class(connector)
	if err == nil && class.Sink == nil && !view.Is(props) {
		err = badRequest("connector %s is a source, and only a sink or a view can skip a record", connector)
	}
	return props, err
}

func consumes(props map[string]string, topic string) bool {
	if !view.Is(props) {
		return verifyKafka{sinkProps: props}.Consumes(topic)
	}
	v, err := view.Parse(props)
	return err == nil && slices.Contains(v.Topics, topic)
}

// Skip implements rest.Worker.
func (d redactingWorker) Skip(ctx context.Context, sink string, p connectors.Position) error {
	props, err := d.readerProps(sink)
	if err != nil {
		return d.secretsOf(sink).hideIn(err)
	}
	if !consumes(props, p.Topic) || p.Partition < 0 || p.Offset < 0 {
		return badRequest("the request must have a topic that %s consumes, a partition and an offset", sink)
	}
	now, key := time.Now(), skipKey(p)
	changes := map[*connect.Partition]connect.Fields{connect.NewPartition(key, nil): {"until": now.Add(skipLifetime).UnixMilli()}}
	for _, e := range d.skipsOf(sink).All() {
		if e.Offset.Int("until") <= now.UnixMilli() && !bytes.Equal(e.Partition.JSON(), key.JSON()) {
			changes[connect.NewPartition(e.Partition, nil)] = nil
		}
	}
	return d.skipsOf(sink).Store(ctx, changes)
}

// BadRecords implements rest.Worker.
func (d redactingWorker) BadRecords(ctx context.Context, sink string) (connectors.BadRecords, error) {
	props, err := d.readerProps(sink)
	out := connectors.BadRecords{Records: []connectors.BadRecord{}, DeadLetterTopic: connectors.DeadLetterTopic(props)}
	if err != nil {
		return out, d.secretsOf(sink).hideIn(err)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for _, unit := range d.statuses.All() {
		status, _ := d.statuses.Get(unit)
		m := task.BadRecordIn(status.Trace)
		if unit.Connector != sink || status.State != store.Failed || m.IsZero() {
			continue
		}
		out.Records = append(out.Records, connectors.BadRecord{Position: positionOf(m), Task: unit.Task, Error: status.Trace})
	}
	if view.Is(props) { // it blocks instead of failing, and names the record in its offset
		for _, e := range d.offsets.Of(sink).All() {
			out.Records = append(out.Records, view.BadRecordsOf(e.Partition, e.Offset)...)
		}
	}
	const width = 4 // each read holds a batch
	parallel.Do(len(out.Records), width, func(i int) {
		if err := d.readBadRecord(ctx, sink, props, &out.Records[i]); err != nil {
			out.Records[i].Unread = d.secretsOf(sink).hide(err.Error())
		}
	})
	slices.SortFunc(out.Records, func(a, b connectors.BadRecord) int { return a.Task - b.Task })
	return out, nil
}

// readBadRecord reads with the sink's own credentials.
func (a *api) readBadRecord(ctx context.Context, sink string, props map[string]string, bad *connectors.BadRecord) error {
	const maxShown = 4096
	client, err := a.scanClient(props, "connect-skip-"+sink)
	if err != nil {
		return err
	}
	defer client.Close()
	missing := errors.New("the topic no longer has it")
	tail := scan.Tail{Client: client, Topic: bad.Topic}
	err = tail.Read(ctx, []scan.Range{{Partition: bad.Partition, From: bad.Offset, To: bad.Offset + 1}}, func(p scan.Part) error {
		for _, r := range p.Records {
			bad.Key = bytes.Clone(r.Key[:min(len(r.Key), maxShown)])
			bad.Value = bytes.Clone(r.Value[:min(len(r.Value), maxShown)])
			bad.ValueBytes = len(r.Value)
			missing = nil
		}
		return nil
	})
	return cmp.Or(err, missing)
}
