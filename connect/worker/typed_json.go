package worker

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/herder"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mysql"
	"github.com/millrace-io/millrace/internal/connectors/cdc/postgres"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
)

// This file implements Config.TypedJSON. A source of release 0.10.0 has written plain JSON, and other bytes in its keys would move its rows
// to other partitions. So only a source with the fact createdTyped writes envelopes. Its absence covers every older source, also one that
// was created during a rollback.

// createdTyped says that a worker with TypedJSON has created the source, and that it had no offsets then. It has the subject "".
var createdTyped = connect.Facts[bool]{Kind: "typed JSON"}

// tableSources are the classes whose decimals, dates and times plain JSON would garble.
var tableSources = []string{jdbc.Source.Class, postgres.Source.Class, mysql.Source.Class, mysql.MariaDBSource.Class}

// isNewSource reports whether a configuration would begin a source. One that `connect move` brings has run on another worker.
func (w *Worker) isNewSource(name string, props map[string]string) (isNew bool) {
	(&api{w}).View(func(c *herder.Configs) { isNew = c.Get(name) == nil })
	return isNew && props["millrace.move"] == "" && len(w.offsets.Of(name).All()) == 0
}

// noteCreation stores createdTyped before a request stores a new source.
func (w *Worker) noteCreation(ctx context.Context, r herder.Request) error {
	if !w.config.TypedJSON || r.Op != herder.Create && r.Op != herder.Put {
		return nil
	}
	class, err := w.plugins.Connector(r.Props["connector.class"])
	if err != nil || class.Source == nil { // the validation has seen to the class
		return nil
	}
	if err := w.readOffsets(ctx); err != nil || !w.isNewSource(r.Connector, r.Props) {
		return err
	}
	return createdTyped.Store(connect.WithFactStore(ctx, w.factsOf(r.Connector, class)), "", true)
}

// defaultsFor returns the worker's properties, with the settings of the converters that a connector gets unless it names its own.
// isNew takes the place of createdTyped in a validation.
func (w *Worker) defaultsFor(ctx context.Context, name string, props map[string]string, isNew bool) (map[string]string, error) {
	if !w.config.TypedJSON {
		return w.props, nil
	}
	class, err := w.plugins.Connector(props["connector.class"])
	if err != nil {
		return w.props, nil
	}
	defaults := maps.Clone(w.props)
	for _, key := range []string{"key.converter", "value.converter"} {
		if strings.TrimSpace(props[key]) != "" {
			continue
		}
		written := strings.ToLower(strings.TrimSpace(props[key+".schemas.enable"]))
		switch {
		case written == "false":
		case class.Sink != nil:
			defaults[key+".schemas.detect"] = "true"
		case written == "true" || slices.Contains(tableSources, class.Source.Class):
			if typed, _, err := createdTyped.Load(connect.WithFactStore(ctx, w.factsOf(name, class)), ""); err != nil {
				return nil, err
			} else if typed || isNew {
				defaults[key+".schemas.enable"] = "true"
			}
		}
	}
	return defaults, nil
}

// reviewedDefaults is defaultsFor for the warnings about a configuration, which are not worth a failure.
func (w *Worker) reviewedDefaults(ctx context.Context, name string, props map[string]string) map[string]string {
	if !w.config.TypedJSON || props["key.converter.schemas.enable"]+props["value.converter.schemas.enable"] == "" { // no other warning differs
		return w.props
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if defaults, err := w.defaultsFor(ctx, name, props, w.isNewSource(name, props)); err == nil {
		return defaults
	}
	return w.props
}
