package iceberg

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace-io/millrace/cmd/millrace/internal/apply"
	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connect/convert"
	"github.com/millrace-io/millrace/internal/connect/plugin"
	"github.com/millrace-io/millrace/internal/connectors/iceberg/rows"
	tableschema "github.com/millrace-io/millrace/internal/connectors/iceberg/schema"
)

const (
	// A sample has about this many of the oldest records, and of the newest.
	sampleRecords = 2000
	sampleBytes   = 32 << 20 // for each of the two
	sampleTimeout = time.Minute
)

func readSample(ctx context.Context, client *kgo.Client, topic string) (sample []*kgo.Record, _ error) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	tail := scan.Tail{Client: client, Topic: topic}
	ranges, err := tail.Ranges(ctx)
	if err != nil || len(ranges) == 0 {
		return nil, err
	}
	each := int64(max(sampleRecords/len(ranges), 10))
	oldest, newest := slices.Clone(ranges), slices.Clone(ranges)
	for i, r := range ranges {
		oldest[i].To = min(r.To, r.From+each)
		newest[i].From = max(oldest[i].To, r.To-each)
	}
	for _, ranges := range [][]scan.Range{oldest, newest} {
		size := 0
		err := tail.Read(ctx, ranges, func(p scan.Part) error {
			if size > sampleBytes {
				return scan.ErrSkipPartition
			}
			for _, r := range p.Records {
				size += len(r.Key) + len(r.Value)
			}
			sample = append(sample, p.Records...)
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("reading a sample of %s: %w", topic, err)
		}
	}
	return sample, nil
}

var registryConverters = map[sr.SchemaType]string{
	sr.TypeAvro: convert.Avro.Class, sr.TypeProtobuf: convert.Protobuf.Class, sr.TypeJSON: convert.JSONSchema.Class,
}

// converters returns the settings of the converters for the format of the sample, unless the user has chosen them.
func (c *creator) converters(cmd *cobra.Command, sample []*kgo.Record, chosen map[string]string) (map[string]string, error) {
	var keys, values [][]byte
	for _, r := range sample {
		if r.Key != nil {
			keys = append(keys, r.Key)
		}
		if r.Value != nil {
			values = append(values, r.Value)
		}
	}
	props := map[string]string{}
	for _, side := range []struct {
		key  string
		data [][]byte
	}{{"value.converter", values}, {"key.converter", keys}} {
		if chosen[side.key] != "" {
			continue
		}
		isValue, first := side.key == "value.converter", []byte(nil)
		if len(side.data) > 0 {
			first = side.data[0]
		}
		class, err := c.registryConverter(cmd, first)
		switch {
		case class != "" && (isValue || !slices.ContainsFunc(side.data, func(key []byte) bool { return !hasSchemaID(key) })):
			props[side.key], props[side.key+".schema.registry.url"] = class, apply.RegistryURL(cmd)
		case err != nil && isValue: // a key that looks like an id may well be a number
			return nil, fmt.Errorf("the records begin like those with a schema in a registry, but %w; give --registry, or --set value.converter=CLASS", err)
		case isValue && (first == nil || slices.ContainsFunc(side.data, isObject)),
			bytes.HasPrefix(first, []byte(`{"schema":`)):
			props[side.key], props[side.key+".schemas.enable"], props[side.key+".schemas.detect"] = convert.JSON.Class, "false", "true"
		case isValue && !slices.ContainsFunc(side.data, func(value []byte) bool { return !utf8.Valid(value) }):
			props[side.key] = convert.String.Class
		default:
			props[side.key] = convert.ByteArray.Class
		}
	}
	return props, nil
}

// isObject reports whether a value is a JSON object. A line of text can be another value of JSON by chance.
func isObject(value []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(value), []byte("{")) && json.Valid(value)
}

// hasSchemaID reports whether data begins as that of Confluent's serializers does.
func hasSchemaID(data []byte) bool { return len(data) > 5 && data[0] == 0 }

// registryConverter returns "" for data without the id of a schema.
func (c *creator) registryConverter(cmd *cobra.Command, data []byte) (class string, _ error) {
	if !hasSchemaID(data) {
		return "", nil
	}
	client, err := c.registry.Client()
	if err != nil {
		return "", err
	}
	schema, err := client.SchemaByID(cmd.Context(), int(binary.BigEndian.Uint32(data[1:])))
	if err != nil {
		return "", err
	}
	return registryConverters[schema.Type], nil
}

// columnsOf converts the values as the sink will, and reports whether any is plain JSON.
func columnsOf(cmd *cobra.Command, sample []*kgo.Record, props map[string]string) (columns *rows.Sample, plain bool, _ error) {
	var classes []any
	for _, class := range convert.All {
		classes = append(classes, class)
	}
	set, err := plugin.NewSet(classes...)
	if err != nil {
		return nil, false, err
	}
	props = maps.Clone(props)
	own, _ := command.RegistryService.Properties(cmd) // a converter that needs a registry reports its absence
	for key, value := range own {
		if strings.HasPrefix(key, "schema.registry.") || strings.Contains(key, ".auth.") {
			props["value.converter."+key] = value
		}
	}
	converter, _, err := set.MakeConverter("value.converter", connect.ForValue, props, nil)
	if err != nil {
		return nil, false, err
	}
	columns = &rows.Sample{}
	var names columnNames
	tolerant := props["errors.tolerance"] == "all"
	for _, r := range sample {
		var headers []connect.RawHeader
		for _, h := range r.Headers {
			headers = append(headers, connect.RawHeader(h))
		}
		d, err := converter.Decode(r.Topic, &headers, r.Value)
		if err != nil && !tolerant {
			return nil, false, fmt.Errorf("the sink would stop at the record %s-%d@%d: %w. To go past such records, add --set errors.tolerance=all "+
				"--set errors.deadletterqueue.topic.name=TOPIC", r.Topic, r.Partition, r.Offset, err)
		} else if err == nil && (!tolerant || names.admit(d)) {
			columns.Add(d)
			plain = plain || d.Schema == nil && !d.IsNull()
		}
	}
	return columns, plain, nil
}

// columnNames has the fields of the plain JSON that the sink would have stored so far.
type columnNames []tableschema.Field

// admit reports false for plain JSON with a field whose name no column can have. The sink takes that for a bad record.
func (n *columnNames) admit(d connect.Datum) bool {
	if d.Schema != nil {
		return true
	}
	var alone rows.Sample
	alone.Add(d)
	fields := rows.Merge(*n, alone.Fields(), false)
	if _, err := tableschema.New(fields); errors.Is(err, tableschema.ErrName) {
		return false
	}
	*n = fields
	return true
}
