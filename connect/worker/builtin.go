package worker

import (
	"slices"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connect/transform"
	"github.com/millrace-io/millrace/internal/connectors/cdc/mysql"
	capture "github.com/millrace-io/millrace/internal/connectors/cdc/postgres"
	"github.com/millrace-io/millrace/internal/connectors/datagen"
	"github.com/millrace-io/millrace/internal/connectors/elastic"
	"github.com/millrace-io/millrace/internal/connectors/file"
	"github.com/millrace-io/millrace/internal/connectors/http"
	"github.com/millrace-io/millrace/internal/connectors/iceberg"
	"github.com/millrace-io/millrace/internal/connectors/jdbc"
	"github.com/millrace-io/millrace/internal/connectors/logs/beats"
	listener "github.com/millrace-io/millrace/internal/connectors/logs/listen"
	"github.com/millrace-io/millrace/internal/connectors/logs/logfile"
	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
	"github.com/millrace-io/millrace/internal/connectors/logs/syslog"
	"github.com/millrace-io/millrace/internal/connectors/s3"
	"github.com/millrace-io/millrace/internal/connectors/view"
)

// builtin lists the plugin classes that every worker has. The file connectors are confined to directories, the value of
// file.connectors.directories.
func builtin(directories []string) []any {
	classes := []any{beats.Source, datagen.Source, elastic.Sink, http.Sink, listener.Source, jdbc.Sink, jdbc.Source, s3.Sink, syslog.Source}
	classes = append(classes, capture.Source, mysql.Source, mysql.MariaDBSource, view.Source, view.StoredSource, iceberg.In(directories))
	classes = slices.Insert(classes, 0, any(jdbc.DebeziumSink)) // first, so that the short name JdbcSinkConnector is Confluent's
	if slices.Equal(directories, []string{file.None}) {
		why := file.Directories.Info().Name + " is " + file.None
		classes = append(classes, plugin.DisabledClass{Class: file.Source.Class, Why: why}, plugin.DisabledClass{Class: file.Sink.Class, Why: why},
			plugin.DisabledClass{Class: logfile.Source.Class, Why: why})
	} else {
		source, sink := file.In(directories)
		classes = append(classes, source, sink, logfile.In(directories))
	}
	for i, c := range classes {
		if source, ok := c.(connect.Source); ok {
			source.NoBoundaries = true
			classes[i] = source
		}
	}
	for _, c := range convert.All {
		classes = append(classes, c)
	}
	for _, t := range transform.Transforms {
		classes = append(classes, t)
	}
	classes = append(classes, pipeline.In(directories))
	for _, p := range transform.Predicates {
		classes = append(classes, p)
	}
	return classes
}
