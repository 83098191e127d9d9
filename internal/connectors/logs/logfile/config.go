package logfile

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/confine"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
)

// Source makes an event of each line of any number of files.
var Source = In(nil)

// In returns a source that may open only files in or below the given directories. An empty list allows all files.
func In(directories []string) connect.Source {
	within := confine.Directories(directories)
	return connect.Source{
		Class: "io.millrace.connect.logs.LogFileSourceConnector", Version: "1.0",
		Doc: "Follows log files through their rotations. Each line, or each group of joined lines, becomes an event.",
		Config: slices.Concat(connect.ConfigDef{paths, exclude, start, ignoreOlder, sincedbPaths, scanInterval, lastLine},
			lines.EventKeys, lines.TextKeys),
		Validate: func(_ context.Context, c connect.Config) []connect.KeyError { return validate(c, within) },
		Plan:     lines.Plan, NeverWaits: true,
		Open: func(_ context.Context, c connect.Config, t *connect.SourceContext) (connect.SourceTask, error) {
			return open(c, t, within)
		},
		InFlightBytes: lines.InFlightBytes,
		CheckOffsets:  checkOffsets,
		ExactlyOnce:   func(connect.Config) bool { return true },
	}
}

var (
	paths = connect.Required[[]string]("paths", "The files, as absolute patterns with *, ? and [a-z]. ** stands for any number of directories.",
		connect.NotEmpty(), connect.Check(checkPaths))
	exclude = connect.Optional[[]string]("exclude", nil, "Patterns of files to leave out: for the name, or for the whole path if the pattern has a slash.",
		connect.Check(checkPatterns))
	start = connect.Optional("start", "beginning", "Where reading begins in the files that exist when the connector first starts: beginning or end. Later files are read whole.",
		connect.AnyCase("beginning", "end"))
	ignoreOlder = connect.Optional("ignore.older.ms", time.Duration(0), "A file that was last written longer ago than this when it is found begins at its end. 0 turns this off.",
		connect.AtLeast(0))
	sincedbPaths = connect.Optional[[]string]("sincedb.path", nil,
		"Sincedb files of Logstash. When the connector first starts, it continues at their positions. Stop Logstash before that.")
	lastLine = connect.Optional("last.line.timeout.ms", time.Duration(0),
		"A last line without a line feed becomes an event when its file has not changed for this long. "+
			"With 0 it waits until the file is rotated.",
		connect.AtLeast(0))
	scanInterval = connect.Optional("scan.interval.ms", time.Second, "The time between two searches for new and rotated files.", connect.AtLeast(1))
)

func validate(c connect.Config, within confine.Directories) []connect.KeyError {
	wrong := append(lines.CheckEvents(c), lines.CheckText(c, "")...)
	for _, pattern := range paths.Get(c) {
		if err := within.Check(newGlob(pattern).root); err != nil {
			wrong = append(wrong, connect.KeyError{Key: paths.Info().Name, Err: err})
		}
	}
	for _, name := range sincedbPaths.Get(c) {
		if err := within.Check(name); err != nil {
			wrong = append(wrong, connect.KeyError{Key: sincedbPaths.Info().Name, Err: err})
		}
	}
	return wrong
}

// checkOffsets checks the positions that a user sets.
func checkOffsets(_ connect.Config, at map[*connect.Partition]connect.Fields) error {
	for p, offset := range at {
		if offset == nil || p.Fields().Text(streamKey) == "" {
			continue
		}
		if position, whole := offset["position"].(int64); !whole || position < 0 || offset.Text("path") == "" || offset.Text("log") == "" {
			return errors.New("change the offset that GET returns: set position to a number from 0 on, remove tail, and keep the other fields")
		}
	}
	return nil
}
