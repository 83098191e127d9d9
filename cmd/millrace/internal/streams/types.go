package streams

import (
	"context"
	"errors"
	"fmt"
	"go/token"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/schema"
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/sql/query"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
	"github.com/millrace-io/millrace/registry/format"
)

func typesCommand() *cobra.Command {
	var (
		c        command.Connection
		registry schema.RegistryFlag
		output   command.OutputFlag
		pkg      string
	)
	cmd := &cobra.Command{
		Use:   "types TOPIC…",
		Short: "Print the Go types of captured tables",
		Long: `Types prints a Go file with a key type and a row type for each topic of change events, for the package streams/cdc.

The types follow the schemas of the topic's newest event, which are in the registry's subjects, or in the event if it is JSON. A column
that the oldest events lack gets the tag cdc:"optional", so that an application can read the topic from its beginning.`,
		Example:           `  millrace streams types shop.public.orders shop.public.customers >tables.go`,
		Args:              command.Arguments(1, -1, "a topic of change events"),
		ValidArgsFunction: command.CompleteTopics(&c, -1),
	}
	c.Flags(cmd)
	registry.Flag(cmd)
	output.Flag(cmd, "text")
	cmd.Flags().StringVar(&pkg, "package", "main", "the `NAME` of the Go package")
	cmd.RunE = c.Run(func(cmd *cobra.Command, cl *command.Cluster, topics []string) error {
		if !token.IsIdentifier(pkg) {
			return command.Usagef("--package is %q, which is not a Go identifier", pkg)
		}
		var lookups query.Config
		if err := registry.Lookups(&lookups); err != nil {
			return err
		}
		schemas := schemaReader{cmd, decode.New(cmd.Context(), lookups.Schemas)}
		var tables []goTable
		for _, topic := range topics {
			if _, err := cl.Topic(cmd.Context(), topic); err != nil {
				return err
			}
			table, err := schemas.tableOf(cl, topic)
			if err != nil {
				return fmt.Errorf("topic %s: %w", topic, err)
			}
			tables = append(tables, table)
		}
		source, err := goFile(pkg, tables)
		if err != nil {
			return err
		}
		return output.Print(cmd, map[string]string{"source": source}, source)
	})
	return cmd
}

// schemaReader finds the Connect schemas of records, whichever converter has written them.
type schemaReader struct {
	cmd     *cobra.Command
	decoder *decode.Decoder
}

func (s schemaReader) tableOf(cl *command.Cluster, topic string) (t goTable, _ error) {
	oldest, newest, err := oldestAndNewest(s.cmd.Context(), cl.Client, topic)
	if err != nil {
		return t, err
	}
	t.topic = topic
	if t.key, err = s.schemaOf(newest, decode.KeyPart, newest.Key); err != nil {
		return t, fmt.Errorf("the key at offset %d: %w", newest.Offset, err)
	}
	if t.row, err = s.rowOf(newest); err == nil {
		t.oldestRow, err = s.rowOf(oldest)
	}
	return t, err
}

func (s schemaReader) rowOf(r *kgo.Record) (*connect.Schema, error) {
	event, err := s.schemaOf(r, decode.ValuePart, r.Value)
	if err != nil {
		return nil, fmt.Errorf("the value at offset %d: %w", r.Offset, err)
	}
	after := event.FieldIndex("after")
	if after < 0 || event.Fields()[after].Schema.Type() != connect.TypeStruct {
		return nil, fmt.Errorf("the value at offset %d is not a change event with the field after", r.Offset)
	}
	return event.Fields()[after].Schema, nil
}

var converters = map[format.Type]connect.ConverterClass{
	decode.Connect: convert.JSON, format.Avro: convert.Avro, format.Protobuf: convert.Protobuf, format.JSON: convert.JSONSchema,
}

func (s schemaReader) schemaOf(r *kgo.Record, part decode.Part, data []byte) (*connect.Schema, error) {
	s.decoder.Topic = r.Topic
	opened := s.decoder.Read(part, data, nil)
	class, hasSchema := converters[opened.Language]
	if opened.Err != nil {
		return nil, opened.Err
	}
	if !hasSchema {
		return nil, errors.New("it has no schema; write its type by hand, or give the connector's JSON converters schemas.enable=true")
	}
	settings := map[string]string{}
	if opened.Language != decode.Connect {
		properties, err := command.RegistryService.Properties(s.cmd)
		if err != nil {
			return nil, err
		}
		for key, value := range properties {
			if class.Config.Find(key) != nil || strings.HasPrefix(key, "schema.registry.") {
				settings[key] = value
			}
		}
	}
	config, err := class.Config.Parse(settings)
	if err != nil {
		return nil, err
	}
	converter, err := class.New(config, [...]connect.Use{connect.ForKey, connect.ForValue}[part])
	if err != nil {
		return nil, err
	}
	datum, err := converter.Decode(r.Topic, new([]connect.RawHeader), data)
	if err != nil {
		return nil, err
	}
	if datum.Schema == nil || datum.Schema.Type() != connect.TypeStruct {
		return nil, errors.New("it is not a struct, as the keys and values of change events are")
	}
	return datum.Schema, nil
}

// oldestAndNewest returns the first and the last record of a topic that have a key and a value. It reads only the ends of the partitions,
// and more of them while they have no such record.
func oldestAndNewest(ctx context.Context, client *kgo.Client, topic string) (oldest, newest *kgo.Record, _ error) {
	tail := &scan.Tail{Client: client, Topic: topic, Isolation: scan.Committed}
	whole, err := tail.Ranges(ctx)
	if err != nil {
		return nil, nil, err
	}
	for span := int64(100); len(whole) > 0; span *= 10 {
		var heads, ends []scan.Range
		for _, r := range whole {
			heads = append(heads, scan.Range{Partition: r.Partition, From: r.From, To: min(r.From+span, r.To)})
			ends = append(ends, scan.Range{Partition: r.Partition, From: max(r.From, r.To-span), To: r.To})
		}
		var first, last *kgo.Record
		err := errors.Join(eachEvent(ctx, tail, heads, func(r *kgo.Record) {
			if first == nil || r.Timestamp.Before(first.Timestamp) {
				first = r
			}
		}), eachEvent(ctx, tail, ends, func(r *kgo.Record) {
			if last == nil || !r.Timestamp.Before(last.Timestamp) {
				last = r
			}
		}))
		if err != nil || first != nil && last != nil {
			return first, last, err
		}
		if scan.Size(heads) == scan.Size(whole) {
			break
		}
	}
	return nil, nil, errors.New("it has no change event with a key; the table needs a primary key and at least one row")
}

func eachEvent(ctx context.Context, tail *scan.Tail, ranges []scan.Range, visit func(*kgo.Record)) error {
	return tail.Read(ctx, ranges, func(p scan.Part) error {
		for _, r := range p.Records {
			if r.Key != nil && r.Value != nil {
				visit(r)
			}
		}
		return nil
	})
}
