package connect

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/records"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/connect/worker"
	"github.com/millrace-io/millrace/internal/connectors/logs/logstash"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// maxTriedLine is the size limit of an input line. It is the largest line that sources turn into one event.
const maxTriedLine = 16 << 20

// pipelineFlags are what Logstash takes from logstash.yml and from its machine.
type pipelineFlags struct{ logstash.Options }

func (p *pipelineFlags) flags(cmd *cobra.Command, ecsDefault, zoneDefault string) {
	f := cmd.Flags()
	f.StringVar(&p.ECS, "ecs", "", "the `NAMES` of fields, as Logstash's ecs_compatibility: v8 or disabled (default "+ecsDefault+")")
	f.StringVar(&p.Zone, "timezone", "", "the time `ZONE` for timestamps without one (default "+zoneDefault+")")
	f.StringVar(&p.GeoIP, "geoip-database", "", "the `FILE` for geoip filters that name no database")
	f.BoolVar(&p.Escapes, "support-escapes", false, `read \n, \t and \" in strings as escapes, as Logstash's config.support_escapes`)
}

func (p *pipelineFlags) check() (err error) {
	if p.ECS != "" && p.ECS != "v8" && p.ECS != "v1" && p.ECS != "disabled" {
		return command.Usagef("--ecs is v8 or disabled, not %q", p.ECS)
	}
	if err := logstash.CheckZone(p.Zone); err != nil {
		return command.Usagef("--timezone: %v", err)
	}
	if p.GeoIP != "" {
		p.GeoIP, err = filepath.Abs(p.GeoIP)
	}
	return err
}

// trier implements `connect try`.
type trier struct {
	pipelineFlags
	output         command.OutputFlag
	codec, arrival string
	connector      bool                  // the file is that of a connector
	source         *logstash.SourceTrial // nil: each line is a record
}

func tryCommand() *cobra.Command {
	var t trier
	cmd := &cobra.Command{
		Use: "try [SOURCE] FILE", Short: "Run lines through a pipeline, or through the transforms of a connector, without a cluster",
		Long: `Try reads lines from the standard input and prints what becomes of each.

FILE is a pipeline in Logstash's language, whose filters run; its relative paths are resolved from its directory, and only a line feed ends
a line. With -o json each line gives one line: the event with its @metadata, or "dropped".

Or FILE is the configuration of a connector, whose transforms run as in a worker. Then each document comes with its index.
SOURCE is the configuration file of a log source connector. It turns the lines into events first, with its codec, type, tags and fields.`,
		Example: `  head -3 access.log | millrace connect try web-in-1.json web-out-1.json
  millrace connect try filter.conf -o json --ecs v8 --codec plain --arrival 2026-06-15T12:00:00Z <lines.txt`,
		Args: command.Arguments(1, 2, "the file of a pipeline or of a connector, and before it that of a source"),
		RunE: func(cmd *cobra.Command, args []string) error {
			trial, err := t.open(cmd, args)
			if err != nil {
				return err
			}
			defer trial.Close()
			for _, warning := range trial.Warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "Warning:", warning)
			}
			return t.run(cmd, trial)
		},
	}
	t.flags(cmd, "v8", "UTC")
	t.output.Flag(cmd, "text")
	cmd.Flags().StringVar(&t.codec, "codec", "event", "the `CODEC`: with event a JSON object is the event, with plain each line is a message")
	cmd.Flags().StringVar(&t.arrival, "arrival", "", "the `TIME` at which the first line arrives; each later one arrives a second later (default now)")
	return cmd
}

func (t *trier) open(cmd *cobra.Command, files []string) (*logstash.Trial, error) {
	file := files[len(files)-1]
	if err := t.check(); err != nil {
		return nil, err
	}
	if t.codec != "event" && t.codec != "plain" {
		return nil, command.Usagef("--codec is event or plain, not %q", t.codec)
	}
	if t.connector = isConnectorFile(file); !t.connector && len(files) > 1 {
		return nil, command.Usagef("after the file of a source comes that of a sink, such as NAME-out-1.json")
	} else if !t.connector {
		return logstash.TryText(file, t.codec == "plain", t.Options)
	}
	for _, flag := range []string{"ecs", "codec", "timezone", "geoip-database", "support-escapes"} {
		if cmd.Flag(flag).Changed {
			return nil, command.Usagef("--%s applies to the text of a pipeline; a connector has it among the settings of its transform", flag)
		}
	}
	props, err := worker.ReadFile(file)
	if err != nil {
		return nil, err
	}
	trial, err := logstash.TryConnector(props)
	if err != nil {
		return nil, err
	}
	if len(files) > 1 {
		if props, err = worker.ReadFile(files[0]); err == nil && props["transforms"] != "" {
			err = command.Usagef("%s has transforms of its own, so try it alone", files[0])
		}
	} else if !logstash.IsSource(props) {
		if sources := siblingSources(file); sources != nil {
			trial.Warnings = append(trial.Warnings, fmt.Sprintf("the lines lack what a source adds, such as its type. "+
				"For the real result run `millrace connect try %s %s`.", command.Quoted(sources[0]), command.Quoted(file)))
		}
		return trial, nil
	}
	if err == nil && t.arrival != "" {
		err = command.Usagef("--arrival does not apply with a source, which gives each event the present time")
	}
	if err == nil {
		t.source, err = logstash.TrySource(props)
	}
	if err != nil {
		return nil, errors.Join(err, trial.Close())
	}
	return trial, nil
}

// siblingSources returns the files of the sources that from-logstash has written with the file of a sink.
func siblingSources(sink string) (files []string) {
	if pipeline, _, found := strings.CutLast(sink, "-out-"); found {
		files, _ = filepath.Glob(pipeline + "-in-*.json")
	}
	return files
}

func isConnectorFile(file string) bool {
	if kind := filepath.Ext(file); kind == ".json" || kind == ".properties" {
		return true
	}
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return false
	}
	text, _ := smallfile.ReadText(file, smallfile.Slashes)
	return strings.HasPrefix(strings.TrimSpace(text), "{")
}

func (t *trier) run(cmd *cobra.Command, trial *logstash.Trial) error {
	first, err := time.Parse(time.RFC3339, t.arrival)
	if err != nil && t.arrival != "" {
		return command.Usagef("--arrival is a time such as 2026-06-15T12:00:00Z, not %q", t.arrival)
	}
	// A connector gets lines as its source gives them, without a byte order mark and without \r. A bare pipeline gets the bytes.
	lines := &records.Input{In: bufio.NewReaderSize(cmd.InOrStdin(), 1<<16), Delimiter: '\n', Exact: !t.connector, MaxBytes: maxTriedLine}
	if start, _ := lines.In.Peek(1); t.connector || len(start) == 1 && start[0] >= 0xfe {
		if err := textfile.Begin(lines.In); err != nil {
			return fmt.Errorf("cannot read the lines: %w", err)
		}
	}
	out := bufio.NewWriterSize(cmd.OutOrStdout(), 1<<16)
	defer out.Flush()
	began := int64(1) // the first line of the next event
	try := func(events [][]byte, arrival time.Time) {
		for _, event := range events {
			t.print(out, cmd.ErrOrStderr(), began, trial.Run(event, began, arrival))
		}
	}
	for number := int64(1); cmd.Context().Err() == nil; number++ {
		line, err := lines.Text()
		switch {
		case err == io.EOF:
			if t.source != nil {
				try(t.source.End(), time.Now())
			}
			return out.Flush()
		case errors.Is(err, records.ErrTooLong):
			return fmt.Errorf("line %d has more than %s", number, command.Size(maxTriedLine))
		case err != nil:
			return err
		}
		arrival := first.Add(time.Duration(number-1) * time.Second)
		if t.arrival == "" {
			arrival = time.Now().Truncate(time.Millisecond)
		}
		events, held := [][]byte{line}, false
		if t.source != nil {
			events, held = t.source.Read(line)
		}
		if try(events, arrival); !held {
			began = number + 1
		} else if len(events) > 0 {
			began = number
		}
		if !lines.Ready() {
			if err := out.Flush(); err != nil {
				return err
			}
		}
	}
	return cmd.Context().Err()
}

func (t *trier) print(out *bufio.Writer, errs io.Writer, number int64, o logstash.Outcome) {
	switch {
	case len(o.Parts) > 0:
		for _, part := range o.Parts {
			t.print(out, errs, number, part)
		}
	case !t.output.JSON:
		printOutcome(out, number, o)
	case o.Document == nil:
		if out.WriteString(`"dropped"` + "\n"); o.Err != nil {
			fmt.Fprintf(errs, "line %d: %v\n", number, o.Err)
		}
	case t.connector:
		command.PrintJSON(out, struct {
			Index    string            `json:"index"`
			Headers  map[string]string `json:"headers,omitempty"`
			Failures []string          `json:"failures,omitempty"`
			Document json.RawMessage   `json:"document"`
		}{o.Index, o.Headers, o.Failures, o.Document})
	default:
		out.Write(o.Document)
		out.WriteByte('\n')
	}
}

func printOutcome(out io.Writer, number int64, o logstash.Outcome) {
	fmt.Fprintf(out, "line %d", number)
	switch {
	case o.Err != nil:
		fmt.Fprintf(out, " is refused: %v", o.Err)
	case o.Unrouted:
		fmt.Fprint(out, " reaches no output of this connector")
	case o.Document == nil:
		fmt.Fprint(out, " is dropped")
	case o.Index != "":
		fmt.Fprintf(out, " -> %s", o.Index)
	}
	for _, name := range command.SortedKeys(o.Headers) {
		fmt.Fprintf(out, ", %s %s", strings.TrimPrefix(name, "elastic."), o.Headers[name])
	}
	for _, failure := range o.Failures {
		fmt.Fprintf(out, "; %s", failure)
	}
	var indented bytes.Buffer
	if json.Indent(&indented, o.Document, "", "  ") == nil {
		fmt.Fprintf(out, "\n%s", &indented)
	}
	fmt.Fprintln(out)
}
