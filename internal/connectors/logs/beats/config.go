// Package beats receives events from Filebeat, Winlogbeat and Elastic Agent, as Logstash's input beats does.
package beats

import (
	"context"
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/accept"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

// Source listens for version 2 of the Lumberjack protocol. It acknowledges events when they are in Kafka.
var Source = connect.Source{
	Class: "io.millrace.connect.logs.BeatsSourceConnector", Version: "1.0",
	Doc:    "Receives events from Filebeat, Winlogbeat and Elastic Agent, with their output.logstash.",
	Config: slices.Concat(connect.ConfigDef{port}, accept.Keys, lines.EventKeys),
	Plan:   lines.Plan, Open: open, InFlightBytes: lines.InFlightBytes,
	Validate: func(_ context.Context, c connect.Config) []connect.KeyError { return lines.CheckEvents(c) },
}

var port = connect.Optional("port", 5044, "The port to listen on.", connect.AtLeast(1), connect.AtMost(65535))
