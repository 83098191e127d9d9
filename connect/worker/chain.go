package worker

import (
	"context"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/task"
)

// Chain applies the transforms, predicates, converters and error tolerance of a source connector outside a worker. It has the
// built-in classes. One goroutine at a time may use it.
type Chain struct {
	spec  task.Spec
	steps []plugin.Step
}

// NewChain builds the chain of a connector's properties. The worker's properties supply the default converters.
func NewChain(connector, worker map[string]string, log *slog.Logger) (*Chain, error) {
	plugins, err := plugin.NewSet(builtin(nil)...)
	if err != nil {
		return nil, err
	}
	common, err := plugin.Common(connector)
	if err != nil {
		return nil, err
	}
	c := &Chain{spec: task.Spec{Log: log, Errors: errorsOf(common), Events: &task.Events{}, Stats: &task.Stats{}, Health: &task.Health{}}}
	if c.steps, err = buildChain(&c.spec, plugins, connector, worker); err != nil {
		return nil, err
	}
	c.spec.AskForSchemas(c.spec.Value)
	return c, nil
}

// Apply transforms r and serializes it into out. It returns false for a record that is filtered out, or whose error is tolerated.
func (c *Chain) Apply(ctx context.Context, r *connect.Record, out *kgo.Record) (keep bool, err error) {
	return c.spec.Convert(ctx, r, out)
}

// Close releases the resources of the transforms.
func (c *Chain) Close() error { return plugin.CloseChain(c.steps) }

func errorsOf(common connect.Config) task.Errors {
	return task.Errors{
		Tolerate: plugin.Tolerance.Get(common) == "all", RetryTimeout: plugin.RetryTimeout.Get(common), RetryMax: plugin.RetryDelay.Get(common),
		Log: plugin.LogErrors.Get(common), LogRecords: plugin.LogRecords.Get(common),
	}
}

// hasTransform reports whether a connector has a transform whose type contains a name.
func hasTransform(connector map[string]string, name string) bool {
	return slices.ContainsFunc(fields(connector["transforms"]), func(step string) bool {
		return strings.Contains(connector["transforms."+step+".type"], name)
	})
}

// keyFields returns a test for the fields of a value that become a key: by one of these transforms, or in a JDBC sink that finds rows by them.
func keyFields(connector map[string]string, steps []plugin.Step) func(name string) bool {
	is := func(key, value string) bool { return strings.EqualFold(strings.TrimSpace(connector[key]), value) }
	var names []string
	for _, prefix := range []string{"pk.", "primary.key."} {
		if is(prefix+"mode", "record_value") && (is("insert.mode", "upsert") || is("insert.mode", "update")) {
			if names = fields(connector[prefix+"fields"]); names == nil {
				return func(string) bool { return true }
			}
		}
	}
	for _, s := range steps {
		if strings.HasSuffix(s.Class, ".ValueToKey") {
			names = append(names, fields(connector["transforms."+s.Name+".fields"])...)
		}
	}
	return func(name string) bool { return slices.Contains(names, name) }
}

// leaveKeysToSink takes the transforms of a JDBC sink, which knows better than they whether its table has keys that Kafka Connect made. It
// reports whether one of them can make another key.
func leaveKeysToSink(steps []task.Step) (converts bool) {
	for _, s := range steps {
		if t, can := s.Apply.(interface{ LeaveKeysToSink() bool }); can && t.LeaveKeysToSink() {
			converts = true
		}
	}
	return converts
}

// buildChain gives a task its converters and transforms. The caller closes the steps.
func buildChain(spec *task.Spec, plugins *plugin.Set, connector, worker map[string]string) ([]plugin.Step, error) {
	watch := func(part any) {
		if lossy, is := part.(connect.Lossy); is {
			lossy.OnLoss(spec.Losses.Report)
		}
	}
	for key, to := range map[string]struct {
		use  connect.Use
		into *connect.Converter
	}{
		"key.converter":    {connect.ForKey, &spec.Key},
		"value.converter":  {connect.ForValue, &spec.Value},
		"header.converter": {connect.ForHeader, &spec.Header},
	} {
		converter, name, err := plugins.MakeConverter(key, to.use, connector, worker)
		if err != nil {
			return nil, err
		}
		watch(converter)
		if c, can := converter.(interface{ AvoidMaps() }); can && hasTransform(connector, "Flatten$") { // it fails for a map with a schema
			c.AvoidMaps()
		}
		if c, can := converter.(interface{ ReadLogs() }); can && hasTransform(connector, "Pipeline") {
			c.ReadLogs()
		}
		*to.into = task.Named{Converter: converter, Class: name}
	}
	steps, err := plugins.MakeChain(connector)
	for i, s := range steps {
		watch(s.Apply)
		if t, can := s.Apply.(interface{ SetKeyFields(func(string) bool) }); can {
			t.SetKeyFields(keyFields(connector, steps[i+1:]))
		}
		spec.Steps = append(spec.Steps, task.Step(s))
	}
	return steps, err
}
