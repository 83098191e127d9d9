package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/store"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// A planner returns the configurations of a connector's tasks.
type planner = func(ctx context.Context, c connect.Config, maxTasks int) ([]connect.Config, error)

// plannerOf returns the Plan function of a connector class. Without one, a source gets one task, and a sink gets maxTasks.
func plannerOf(class plugin.Connector) planner {
	switch {
	case class.Source != nil && class.Source.Plan != nil:
		return class.Source.Plan
	case class.Sink != nil && class.Sink.Plan != nil:
		return class.Sink.Plan
	}
	return func(_ context.Context, c connect.Config, maxTasks int) ([]connect.Config, error) {
		if class.Source != nil {
			maxTasks = 1
		}
		return slices.Repeat([]connect.Config{c}, maxTasks), nil
	}
}

// connector runs a connector instance. It generates the task configurations, and generates them again whenever the connector's Watch function
// reports a change.
func (r *run) connector(class plugin.Connector, c connect.Config) error {
	var watch func(context.Context, connect.Config, func()) error
	if class.Source != nil {
		watch = class.Source.Watch
	} else {
		watch = class.Sink.Watch
	}
	common, err := plugin.Common(c.Map())
	if err != nil {
		return permanentError{err}
	}
	ctx, cancel := context.WithCancelCause(r.attemptCtx)
	defer cancel(nil)
	again := make(chan struct{}, 1)
	again <- struct{}{}
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	if class.Source != nil && (class.Source.Inspect != nil || class.Source.InspectStored != nil) {
		watching.Go(func() { r.inspect(ctx, class.Source, c) })
	}
	for first := true; ; {
		r.mu.Lock()
		target, changed := r.target, r.changed
		r.mu.Unlock()
		switch target {
		case herder.Stopped:
			r.put(store.Stopped, "")
			<-ctx.Done()
			return nil
		case herder.Paused:
			r.put(store.Paused, "")
			select {
			case <-changed:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
			continue
		}
		if first && watch != nil {
			watching.Go(func() {
				err := recoverPanic(func() error {
					return watch(ctx, c, func() {
						select {
						case again <- struct{}{}:
						default:
						}
					})
				})
				if err != nil && ctx.Err() == nil {
					cancel(fmt.Errorf("watching for changes: %w", err))
				}
			})
		}
		first = false
		r.running()
		select {
		case <-changed:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-again:
			if err := r.plan(ctx, class.Class(), c, common, plannerOf(class)); err != nil {
				return err
			}
		}
	}
}

// maxTasksFor returns how many tasks a configuration may have, whatever tasks.max says. A sink makes as many as it may, and each worker
// keeps a copy of the configuration for each of them.
func maxTasksFor(props map[string]string) int {
	const limit, planBytes, keyBytes = 1000, 32 << 20, 64
	size := 1
	for key, value := range props {
		size += keyBytes + len(key) + len(value)
	}
	return max(1, min(limit, planBytes/size))
}

// plan asks the connector for its tasks, and has them written if they are new.
func (r *run) plan(ctx context.Context, class string, c, common connect.Config, plan planner) error {
	r.planning.Store(true)
	defer r.planning.Store(false)
	maxTasks, taskLimit := plugin.TasksMax.Get(common), maxTasksFor(c.Map())
	var planned []connect.Config
	err := recoverPanic(func() (err error) {
		planned, err = plan(ctx, c, min(maxTasks, taskLimit))
		return err
	})
	if err != nil {
		return fmt.Errorf("planning the tasks: %w", err)
	}
	if len(planned) > maxTasks && plugin.TasksEnforce.Get(common) {
		return permanentError{fmt.Errorf("The connector %s has generated %d tasks, which is greater than %d, the maximum number of tasks it is configured to create. "+
			"This behaviour should be considered a bug and is disallowed. If necessary, it can be permitted by reconfiguring the connector with 'tasks.max.enforce' set to false; "+
			"however, this option will be removed in a future release of Kafka Connect.", r.unit.Connector, len(planned), maxTasks)}
	}
	if maxTasks > taskLimit && len(planned) == taskLimit {
		const what = "the connector gets fewer tasks than tasks.max, because more would take too much memory"
		r.events.Add(what, "tasks", taskLimit)
		// Verdict: harmless.
		r.w.log.Warn(what, "connector", r.unit.Connector, "tasks", taskLimit)
	}
	tasks := make([]herder.Props, len(planned))
	for i, p := range planned {
		tasks[i] = p.Map()
		if name, found := strings.CutSuffix(class, "Connector"); found { // where a worker of Apache Kafka takes over, it looks for it
			if strings.HasPrefix(class, "io.debezium.") { // PostgresConnectorTask
				name = class
			}
			tasks[i]["task.class"] = name + "Task"
		}
		for key, value := range r.props { // store the references, never the values of config providers
			if _, has := tasks[i][key]; has && strings.Contains(value, "${") {
				tasks[i][key] = value
			}
		}
	}
	for backoff := retry.Between(250*time.Millisecond, 10*time.Second); ; {
		out, err := r.w.do(ctx, herder.Request{Op: herder.Plan, Connector: r.unit.Connector, Run: r.id, Tasks: tasks})
		if err == nil && out.Status == 0 {
			err = r.w.sendTasks(ctx, out, r.unit.Connector, tasks)
		} else if err == nil && out.Status >= 400 {
			err = errors.New(out.Message)
		}
		if err == nil || ctx.Err() != nil {
			return nil
		}
		r.events.Add("the tasks are not written yet", "error", err)
		if backoff.Wait(ctx) != nil {
			return nil
		}
	}
}
