package worker

import (
	"context"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// Review validates the configuration of a connector without a worker, for the built-in classes and more. It leaves out the connector's
// own validation, which may connect to other systems, and values that refer to config providers. Its sentences contain no secrets.
func Review(ctx context.Context, connector map[string]string, more ...any) (refusals, warnings []string, err error) {
	classes := append(builtin([]string{"/"}), more...) // the file connectors are disabled without a directory
	for i, class := range classes {
		switch c := class.(type) {
		case connect.Source:
			c.Validate, c.Probe = nil, nil
			classes[i] = c
		case connect.Sink:
			c.Validate = nil
			classes[i] = c
		}
	}
	plugins, err := plugin.NewSet(classes...)
	if err != nil {
		return nil, nil, err
	}
	if _, err := plugins.Connector(connector["connector.class"]); err != nil {
		return []string{"Millrace does not have the class " + connector["connector.class"] + "."}, nil, nil
	}
	overrides, err := plugin.NewPolicy("All", nil)
	if err != nil {
		return nil, nil, err
	}
	secrets := redact.Secrets(connector)
	infos, err := plugins.Validate(ctx, connector, plugin.Rules{ExactlyOnce: true, Overrides: overrides, Offline: true})
	for _, info := range infos.Configs {
		for _, text := range info.Value.Errors {
			if !strings.Contains(connector[info.Value.Name], "${") {
				refusals = append(refusals, redact.Text(info.Value.Name+": "+text, secrets...))
			}
		}
	}
	for _, text := range infos.Warnings {
		warnings = append(warnings, redact.Text(text, secrets...))
	}
	return refusals, warnings, redact.Error(err, secrets...)
}
