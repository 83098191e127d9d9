package logstash

import (
	"fmt"
	"os"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/logs/beats"
	"github.com/millrace-io/millrace/internal/connectors/logs/lines"
	"github.com/millrace-io/millrace/internal/connectors/logs/listen"
	"github.com/millrace-io/millrace/internal/connectors/logs/logfile"
)

// A SourceTrial turns lines into events without a cluster, as a log source connector would with its codec, type, tags and fields. The events name
// this machine as their sender.
type SourceTrial struct {
	batch  *lines.Batch
	reader *lines.Reader
}

// logSource returns the class of a configuration if it is a source of logs.
func logSource(props map[string]string) (connect.Source, bool) {
	short := func(class string) string {
		return strings.TrimSuffix(class[strings.LastIndexByte(class, '.')+1:], "Connector")
	}
	for _, class := range []connect.Source{logfile.Source, listen.Source, beats.Source} {
		if short(class.Class) == short(props["connector.class"]) {
			return class, true
		}
	}
	return connect.Source{}, false
}

// IsSource reports whether a configuration is that of a source of logs.
func IsSource(props map[string]string) bool {
	_, is := logSource(props)
	return is
}

// TrySource prepares a trial of a source of logs.
func TrySource(props map[string]string) (*SourceTrial, error) {
	class, is := logSource(props)
	if !is {
		return nil, fmt.Errorf("the connector %s is no source of logs", props["name"])
	}
	c, err := class.Config.Parse(props)
	if err != nil {
		return nil, err
	}
	newFormat := lines.NewTextFormat
	if class.Class == beats.Source.Class {
		newFormat = lines.NewFormat
	}
	format, err := newFormat(c)
	if err != nil {
		return nil, err
	}
	var fields []lines.Field
	if class.Class == logfile.Source.Class {
		host, _ := os.Hostname()
		path, _, _ := strings.Cut(props["paths"], ",")
		fields = lines.FileFields(host, path)
	} else if class.Class == listen.Source.Class {
		fields = []lines.Field{{Legacy: "host", Value: "127.0.0.1"}}
		if !strings.EqualFold(props["protocol"], "tcp") {
			fields[0].ECS = "[host][ip]"
		}
	}
	t := &SourceTrial{batch: format.NewBatch()}
	t.reader = t.batch.NewReader()
	t.reader.Begin(format.Origin(fields...), nil)
	return t, nil
}

// Read returns the events that a line completes. held reports whether lines of an unfinished multiline event are still buffered.
func (t *SourceTrial) Read(line []byte) (events [][]byte, held bool) {
	for text := append(line[:len(line):len(line)], '\n'); len(text) > 0; {
		text = text[t.reader.Lines(text, true):]
		events = append(events, t.take()...)
	}
	return events, t.reader.Held() > 0
}

// End returns the event of the lines that wait.
func (t *SourceTrial) End() [][]byte {
	t.reader.Flush()
	return t.take()
}

func (t *SourceTrial) take() (events [][]byte) {
	for _, r := range t.batch.Take(nil) {
		text, encoded := r.Value.Encoded()
		if !encoded {
			text = []byte(r.Value.Str())
		}
		events = append(events, text)
	}
	return events
}
