//go:build unix

package assess

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/cmd/millrace/internal/assess/sqlupgrade"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/client/service"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/system/parallel"
	"github.com/millrace-io/millrace/mirror"
)

// connectorUpgrade checks the connectors of a worker that runs the last release.
type connectorUpgrade struct {
	*report
	// successor is this release's worker with the same file. It is never started, and is nil if the user has named no file.
	successor *worker.Worker
	defaults  map[string]string // the properties of that file
	queries   query.Config      // for the queries of views
}

// newConnectorUpgrade reads the worker's file, which may be "".
func newConnectorUpgrade(ctx context.Context, r *report, file string, registry *schema.RegistryFlag) (u *connectorUpgrade, err error) {
	u = &connectorUpgrade{report: r, queries: query.Config{Budget: scan.Budget{Memory: viewMemory}, LeaderTimeout: 15 * time.Second}}
	if err := registry.Lookups(&u.queries); err != nil || file == "" {
		return u, err
	}
	if u.defaults, err = worker.ReadFile(file); err != nil {
		return u, err
	}
	u.successor, err = worker.New(worker.Config{Properties: u.defaults, Client: command.ConnectClientIn(ctx), Plugins: mirror.Classes(nil)})
	if err != nil {
		return u, fmt.Errorf("a worker of this release does not start with %s: %w", file, err)
	}
	return u, nil
}

const (
	rehearsalsAtOnce = 4       // bounds the connections to databases
	viewMemory       = 1 << 30 // for the query of one view, as in `view verify`
)

var levelsOfSQL = map[sqlupgrade.Effect]level{
	sqlupgrade.Refused: blocker, sqlupgrade.Changes: change, sqlupgrade.MayChange: manual, sqlupgrade.Unknown: unknown,
}

func (u *connectorUpgrade) assess(ctx context.Context, api *service.Service) error {
	origin, names, err := listConnectors(ctx, api)
	if err != nil {
		return err
	}
	type outcome struct {
		storedConnector
		worker.Rehearsal
	}
	rehearse := func(ctx context.Context, name string) (o outcome, err error) {
		o.defaults = u.defaults
		if o.props, err = origin.Config(ctx, name); err == nil && u.successor != nil {
			o.Rehearsal, err = u.successor.Rehearse(ctx, o.props)
		}
		return o, err
	}
	return parallel.Ahead(ctx, names, rehearsalsAtOnce, rehearse, func(name string, o outcome, err error) error {
		for _, step := range connectorSteps {
			if step.applies(o.storedConnector) {
				u.add(change, "connectors", name, "%s", step.text)
			}
		}
		for _, found := range sqlupgrade.Check(ctx, u.queries, origin.Get, o.props) {
			u.add(levelsOfSQL[found.Effect], "sql", name, "%s", found.Text)
		}
		switch {
		case err != nil:
			u.add(unknown, "connectors", name, "Not validated: %v", err)
		case u.successor == nil:
			u.add(unknown, "connectors", name, "Not validated. Run the command on the worker's machine, and give it the worker's file.")
		case o.Failures == nil && o.Refusals == nil:
			u.add(note, "connectors", name, "This release accepts the configuration.")
		}
		for _, text := range o.Failures {
			u.add(blocker, "connectors", name, "It would not start. %s", text)
		}
		for _, text := range o.Refusals {
			u.add(change, "connectors", name, "This release would refuse it as a new or changed connector. %s", text)
		}
		for _, text := range o.Effects {
			u.add(manual, "connectors", name, "Check that this is what you want to hide, because a pattern without a schema had no effect. %s", text)
		}
		return nil
	})
}

// storedConnector is the configuration of a connector, with the properties of its worker if they are known.
type storedConnector struct{ props, defaults map[string]string }

// connectorSteps has the upgrade steps that a connector's settings decide.
var connectorSteps = []struct {
	applies func(storedConnector) bool
	text    string
}{
	{
		func(c storedConnector) bool { return c.classHas("HttpSink") && c.props["json.decimal.format"] == "" },
		"The sink will send decimals as numbers. If its service decodes them from Base64, set json.decimal.format=BASE64 first.",
	},
	{
		storedConnector.mayHideInChangeEvents,
		"If its records are change events, MaskField and ReplaceField will hide the named columns in before and after, where they had no effect.",
	},
	{
		func(c storedConnector) bool { return c.isSink() && c.usesConverter("ProtobufConverter") },
		"The sink will fail at a Protobuf record with a declared extension, or with a value of a wrong wire type. To keep dropping such values, " +
			"set protobuf.fail.unreadable.fields=false for its converter.",
	},
}

func (c storedConnector) classHas(part string) bool {
	return strings.Contains(c.props["connector.class"], part)
}

func (c storedConnector) isSink() bool { return c.props["topics"]+c.props["topics.regex"] != "" }

func (c storedConnector) usesConverter(name string) bool {
	return slices.ContainsFunc([]string{"key.converter", "value.converter"}, func(key string) bool {
		return strings.Contains(cmp.Or(c.props[key], c.defaults[key]), name)
	})
}

// mayHideInChangeEvents reports whether a transform hides fields of values that can be change events, because none has unwrapped them.
func (c storedConnector) mayHideInChangeEvents() bool {
	if !c.isSink() && !c.classHas("debezium") {
		return false
	}
	for _, name := range config.ParseList(c.props["transforms"]) {
		prefix := "transforms." + name + "."
		switch class := c.props[prefix+"type"]; {
		case strings.Contains(class, "ExtractNewRecordState"), strings.Contains(class, "EventRouter"):
			return false
		case strings.Contains(class, "MaskField$Value"),
			strings.Contains(class, "ReplaceField$Value") && c.props[prefix+"exclude"]+c.props[prefix+"blacklist"] != "":
			return true
		}
	}
	return false
}
