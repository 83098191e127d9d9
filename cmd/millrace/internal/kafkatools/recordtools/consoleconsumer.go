package recordtools

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/live"
	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/kafka"
)

const defaultFormatterClass = "org.apache.kafka.tools.consumer.DefaultMessageFormatter"

const consoleFormatterHelp = "How a record is printed, as key=value; may be repeated: print.timestamp, print.key, print.offset, print.delivery, print.epoch, print.partition, print.headers, print.value (true or false), key.separator, line.separator, headers.separator, null.literal, key.deserializer, value.deserializer, headers.deserializer (Java class names)."

// consoleOptions adds the options that both console consumers have to a tool's own.
func consoleOptions(about string, own ...tool.Option) *tool.Options {
	return tool.NewOptions(about, append(own,
		tool.Option{Name: "consumer-property", Kind: tool.Text, Label: "consumer_prop", Many: true,
			Help: "(DEPRECATED) Use --command-property."},
		tool.Option{Name: "command-property", Kind: tool.Text, Label: "consumer_prop", Many: true, Help: "A property of the consumer, as key=value; may be repeated."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "config file",
			Help: "A file of properties of the consumer; --command-property overrides it."},
		tool.Option{Name: "property", Kind: tool.Text, Label: "prop", Many: true, Help: "(DEPRECATED) Use --formatter-property."},
		tool.Option{Name: "formatter-property", Kind: tool.Text, Label: "prop", Many: true, Help: consoleFormatterHelp},
		tool.Option{Name: "formatter-config", Kind: tool.Text, Label: "config file",
			Help: "A file of formatter properties; --formatter-property overrides it."},
		tool.Option{Name: "max-messages", Kind: tool.Integer, Label: "num_messages", Help: "Exit after this many records; without it, keep reading."},
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server to connect to", Help: "REQUIRED: The bootstrap brokers."},
		tool.Option{Name: "key-deserializer", Kind: tool.Text, Label: "deserializer for keys", Help: "The deserializer class of keys."},
		tool.Option{Name: "value-deserializer", Kind: tool.Text, Label: "deserializer for values",
			Help: "The deserializer class of values."},
		tool.Option{Name: "enable-systest-events", Help: "Print shutdown_complete at the end."},
	)...)
}

func consoleConsumerOptions() *tool.Options {
	return consoleOptions("Prints the records of topics.",
		tool.Option{Name: "topic", Kind: tool.Text, Label: "topic", Help: "The topic to consume from."},
		tool.Option{Name: "include", Kind: tool.Text, Label: "Java regex (String)", Help: "A regular expression of the topics to consume from."},
		tool.Option{Name: "partition", Kind: tool.Integer, Label: "partition", Help: "The partition to consume from, from its end where --offset does not say otherwise."},
		tool.Option{Name: "offset", Kind: tool.Text, Label: "consume offset", Fallback: "latest", Help: "Where to begin: an offset, earliest or latest."},
		tool.Option{Name: "consumer.config", Kind: tool.Text, Label: "config file", Help: "(DEPRECATED) Use --command-config."},
		tool.Option{Name: "formatter", Kind: tool.Text, Label: "class", Fallback: defaultFormatterClass, Help: "The class that prints records: DefaultMessageFormatter, LoggingMessageFormatter, NoOpMessageFormatter; or for Kafka's own topics OffsetsMessageFormatter, GroupMetadataMessageFormatter, TransactionLogMessageFormatter."},
		tool.Option{Name: "from-beginning", Help: "Begin at the earliest record rather than at the end, where the group has no offset yet."},
		tool.Option{Name: "timeout-ms", Kind: tool.Long, Label: "timeout_ms",
			Help: "Exit when no record has arrived for this many milliseconds."},
		tool.Option{Name: "skip-message-on-error", Help: "Skip a record that cannot be printed."},
		tool.Option{Name: "isolation-level", Kind: tool.Text, Fallback: "read_uncommitted", Help: "read_committed leaves out records of transactions that are open or aborted."},
		tool.Option{Name: "group", Kind: tool.Text, Label: "consumer group id", Help: "The consumer group to be a member of."},
	)
}

// consoleConsumer is one run of kafka-console-consumer.
type consoleConsumer struct {
	*tool.Call
	*tool.Values
	include *javaregex.Expression // nil without --include
	format  func(r *kgo.Record) error
	options []kgo.Opt
	props   dial.Properties
	group   string
	start   int64 // of --partition: an offset, or kafka.TimestampEarliest or kafka.TimestampLatest
	count   int
}

// consoleSource is a consumer, or a member of a share group.
type consoleSource interface {
	// poll returns up to maxRecords records.
	poll(ctx context.Context, maxRecords int) live.Consumed
	// settle gets a record after it was printed or failed to be. An error ends the tool.
	settle(b live.Batch, r *kgo.Record, failed error) error
	// close tells the group what is settled, and leaves it.
	close(ctx context.Context) error
}

func ConsoleConsumer(c *tool.Call) error {
	v, err := consoleConsumerOptions().ReadOrUsage(c.Args)
	if err != nil {
		return err
	}
	s := &consoleConsumer{Call: c, Values: v}
	if err := s.check(); err != nil {
		return err
	}
	if err := s.configure(); err != nil {
		return err
	}
	if err := s.subscribe(); err != nil {
		return err
	}
	if err := s.chooseFormat(); err != nil {
		return err
	}
	return s.consume(s.open)
}

func (s *consoleConsumer) check() error {
	o := s.Values.Options
	if s.Has("topic") == s.Has("include") {
		return o.Misuse("Exactly one of the following arguments is required: [topic], [include]")
	}
	switch {
	case s.Has("partition") && !s.Has("topic"):
		return o.Misuse("The topic is required when partition is specified.")
	case s.Has("partition") && s.Has("from-beginning") && s.Has("offset"):
		return o.Misuse("Options from-beginning and offset cannot be specified together.")
	case !s.Has("partition") && s.Has("offset"):
		return o.Misuse("The partition is required when offset is specified.")
	}
	return s.Require("bootstrap-server")
}

// configure joins the properties of the file, of the command line and of the options.
func (s *consoleConsumer) configure() error {
	p, err := s.load("consumer.config", "console-consumer")
	if err != nil {
		return err
	}
	if reset, given := p["auto.offset.reset"]; given {
		if s.Has("from-beginning") && reset != "earliest" {
			return tool.Terse("Can't simultaneously specify --from-beginning and 'auto.offset.reset=%s', please remove one option", reset)
		}
	} else if s.Has("from-beginning") {
		p["auto.offset.reset"] = "earliest"
	}
	if _, given := p["isolation.level"]; s.Has("isolation-level") || !given {
		p["isolation.level"] = s.Get("isolation-level")
	}
	s.props = p
	return nil
}

// load joins the properties of the file and of the command line, and finds the group that they name. olderFile is the deprecated
// name of --command-config, and client the client id where none is given.
func (s *consoleConsumer) load(olderFile, client string) (dial.Properties, error) {
	if err := cmp.Or(s.oneName("consumer-property", "command-property"), s.oneName(olderFile, "command-config")); err != nil {
		return nil, err
	}
	property := s.deprecated("consumer-property", "command-property")
	file := s.deprecated(olderFile, "command-config")
	p, err := dial.Load(s.Get(file), "")
	if err != nil {
		return nil, err
	}
	extra := tool.KeyValues(s.Of[property])
	if err := s.chooseGroup(p["group.id"], extra["group.id"], olderFile); err != nil {
		return nil, err
	}
	if p, err = dial.LoadUnder(s.Get(file), extra); err != nil {
		return nil, err
	}
	p["bootstrap.servers"], p["client.id"] = s.Get("bootstrap-server"), cmp.Or(p["client.id"], client)
	return p, nil
}

// chooseGroup takes the group that --group, the file and the properties agree on, if any of them names one.
func (s *consoleConsumer) chooseGroup(ofFile, ofProperties, olderFile string) error {
	o := s.Values.Options
	var groups []string
	for _, id := range []struct {
		given bool
		name  string
	}{{s.Has("group"), s.Get("group")}, {ofFile != "", ofFile}, {ofProperties != "", ofProperties}} {
		if id.given && !slices.Contains(groups, id.name) {
			groups = append(groups, id.name)
		}
	}
	if len(groups) > 1 {
		return o.Misuse("The group ids provided in different places (directly using '--group', via '--consumer-property', or via '--%s') do not match. Detected group ids: '%s'", olderFile, strings.Join(groups, "', '"))
	}
	if len(groups) == 1 {
		s.group = groups[0]
		if s.Has("partition") {
			return o.Misuse("Options group and partition cannot be specified together.")
		}
	}
	return nil
}

// subscribe says what to read, and where to begin.
func (s *consoleConsumer) subscribe() (err error) {
	if s.start, err = s.chooseStart(); err != nil {
		return err
	}
	if s.include, err = tool.Included(s.Has("include"), s.Get("include"), s.props); err != nil {
		return err
	}
	// If the user names no group, there is nothing to commit or share, so the partitions are read directly. Kafka's tool joins a group
	// with a random name.
	if s.options, err = s.props.Consumer(); err != nil || s.group == "" {
		return err
	}
	if s.include == nil {
		s.options = append(s.options, kgo.ConsumeTopics(s.Get("topic")))
	} else {
		s.options = append(s.options, client.ByPattern(s.include)...)
	}
	membership, err := s.props.Member(s.group)
	s.options = append(s.options, membership...)
	return err
}

// chooseFormat says how a record is printed.
func (s *consoleConsumer) chooseFormat() error {
	if err := s.oneName("property", "formatter-property"); err != nil {
		return err
	}
	property := s.deprecated("property", "formatter-property")
	properties, err := dial.Load(s.Get("formatter-config"), "")
	if err != nil {
		return err
	}
	for option, key := range map[string]string{"key-deserializer": "key.deserializer", "value-deserializer": "value.deserializer"} {
		if class := s.Get(option); class != "" {
			properties[key] = class
		}
	}
	maps.Copy(properties, tool.KeyValues(s.Of[property]))
	if s.format, err = s.formatter(s.Get("formatter"), properties); err != nil {
		return s.Options.Misuse("%s", err)
	}
	return nil
}

// chooseStart returns where --partition begins.
func (s *consoleConsumer) chooseStart() (int64, error) {
	if s.Has("from-beginning") && !s.Has("offset") {
		return kafka.TimestampEarliest, nil
	}
	switch text := s.Get("offset"); strings.ToLower(text) {
	case "earliest":
		return kafka.TimestampEarliest, nil
	case "latest":
		return kafka.TimestampLatest, nil
	default:
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || n < 0 {
			return 0, s.Values.Options.Misuse("The provided offset value '%s' is incorrect. "+
				"Valid values are 'earliest', 'latest', or a non-negative long.", text)
		}
		return n, nil
	}
}

// consume prints records until there are enough of them, none comes for too long, or it is interrupted.
func (s *consoleConsumer) consume(open func(live.Opener) (consoleSource, error)) error {
	timeout := time.Duration(math.MaxInt64 / 2) // as long as it would read
	if s.Has("timeout-ms") && s.Int("timeout-ms") >= 0 {
		timeout = time.Duration(s.Int("timeout-ms")) * time.Millisecond
	}
	source, err := open(func(more ...kgo.Opt) (*kgo.Client, error) {
		return s.Open(s.props, timeout, slices.Concat(s.options, more)...)
	})
	if err != nil {
		return err
	}
	err = s.poll(source)
	leaving, cancel := context.WithTimeout(context.WithoutCancel(s), 10*time.Second)
	if err := source.close(leaving); err != nil {
		fmt.Fprintln(s.Stderr, err)
	}
	cancel()
	if flushErr := s.Stdout.Flush(); flushErr != nil && err == nil {
		fmt.Fprintln(s.Stderr, "Unable to write to standard out, closing consumer.")
	}
	fmt.Fprintf(s.Stderr, "Processed a total of %d messages\n", s.count)
	if s.Has("enable-systest-events") {
		s.Printf("shutdown_complete\n")
	}
	return err
}

func (s *consoleConsumer) poll(source consoleSource) error {
	maxRecords := math.MaxInt
	if s.Has("max-messages") && s.Int("max-messages") != -1 {
		maxRecords = int(s.Int("max-messages"))
	}
	timeout := time.Duration(-1)
	if s.Has("timeout-ms") && s.Int("timeout-ms") >= 0 {
		timeout = time.Duration(s.Int("timeout-ms")) * time.Millisecond
	}
	last := time.Now()
	for s.count < maxRecords {
		ctx, cancel := context.Context(s), context.CancelFunc(func() {})
		if timeout >= 0 {
			ctx, cancel = context.WithDeadline(s, last.Add(timeout))
		}
		polled := source.poll(ctx, maxRecords-s.count)
		cancel()
		if s.Err() != nil {
			return s.Err()
		}
		for _, n := range polled.Notices {
			if n.Kind != live.Failing || errors.Is(n.Err, kerr.SaslAuthenticationFailed) {
				fmt.Fprintf(s.Stderr, "WARN %s\n", n)
			}
		}
		for _, b := range polled.Batches {
			if err := s.print(source, b); err != nil {
				return err
			}
		}
		if polled.NumRecords() > 0 { // the wait for a slow reader of the output is no wait for records
			last = time.Now()
		}
		if err := s.Stdout.Flush(); err != nil { // the pipe is closed
			fmt.Fprintln(s.Stderr, "Unable to write to standard out, closing consumer.")
			return nil
		}
		for _, e := range polled.Errors {
			if dial.Passing(e.Err) {
				if news := dial.News(e.Err); news != nil {
					fmt.Fprintf(s.Stderr, "WARN %s\n", news)
				}
				continue
			}
			fmt.Fprintf(s.Stderr, "Error processing message, terminating consumer process: \n%s\n", kafkaerr.Java(e.Err))
			return nil
		}
		if timeout >= 0 && time.Since(last) >= timeout {
			fmt.Fprintf(s.Stderr, "Error processing message, terminating consumer process: \norg.apache.kafka.common.errors.TimeoutException\n")
			return nil
		}
	}
	return nil
}

// This many printed records, and this many of their bytes, wait at most to be settled. In a share group their locks run out meanwhile.
const (
	flushEvery = 100
	flushBytes = 32 << 10
)

// print prints a batch, and settles each record once it is written. It leaves an error of the output to the next Flush.
func (s *consoleConsumer) print(source consoleSource, b live.Batch) error {
	settled, bytes := 0, 0
	for i, r := range b.Records {
		s.count++
		failed := s.format(r)
		bytes += len(r.Key) + len(r.Value)
		if failed == nil && bytes < flushBytes && i+1 < min(settled+flushEvery, len(b.Records)) {
			continue
		}
		if s.Stdout.Flush() != nil {
			return nil
		}
		for _, written := range b.Records[settled:i] {
			if err := source.settle(b, written, nil); err != nil {
				return err
			}
		}
		if err := source.settle(b, r, failed); err != nil {
			return err
		}
		settled, bytes = i+1, 0
	}
	return nil
}

// oneName refuses an option that is given by its older and its newer name.
func (s *consoleConsumer) oneName(older, newer string) error {
	if s.Has(older) && s.Has(newer) {
		return s.Options.Misuse("Options --%s and --%s cannot be specified together.", older, newer)
	}
	return nil
}

// deprecated returns the name of an option whose values count, and prints a notice if that is the older one.
func (s *consoleConsumer) deprecated(older, newer string) string {
	if !s.Has(older) {
		return newer
	}
	s.Printf("Option --%s is deprecated and will be removed in a future version. Use --%s instead.\n", older, newer)
	return older
}

// formatter returns what prints a record, by the name of Kafka's class.
func (s *consoleConsumer) formatter(class string, p map[string]string) (func(*kgo.Record) error, error) {
	short := class[strings.LastIndexByte(class, '.')+1:]
	if !strings.HasPrefix(class, "org.apache.kafka.tools.consumer.") && !strings.HasPrefix(class, "kafka.tools.") {
		short = ""
	}
	switch short {
	case "NoOpMessageFormatter":
		return func(*kgo.Record) error { return nil }, nil
	case "DefaultMessageFormatter":
		return s.defaultFormatter(p)
	case "LoggingMessageFormatter":
		inner, err := s.defaultFormatter(p)
		return func(r *kgo.Record) error {
			if err := inner(r); err != nil {
				return err
			}
			_, err := fmt.Fprintf(s.Stderr, "%s:%d, key:%s, value:%s\n", timestampType(r), r.Timestamp.UnixMilli(), r.Key, r.Value)
			return err
		}, err
	}
	if inner := coordinatorFormatters[short]; inner != nil {
		return func(r *kgo.Record) error {
			text, err := inner(r.Key, r.Value)
			if err != nil {
				//lint:ignore ST1005 the tool prints it, and this is how Kafka's says it
				return fmt.Errorf("Could not read record at offset %d due to: %w", r.Offset, err)
			}
			_, err = io.WriteString(s.Stdout, text) // without an end of line, as Kafka's
			return err
		}, nil
	}
	return nil, errors.New(class) // as Java's ClassNotFoundException
}

func timestampType(r *kgo.Record) string {
	switch r.Attrs.TimestampType() {
	case 0:
		return "CreateTime"
	case 1:
		return "LogAppendTime"
	}
	return "NoTimestampType"
}

// defaultFormatter is Kafka's DefaultMessageFormatter:
//
//	CreateTime:1795496228994 TAB Partition:0 TAB Offset:0 TAB Delivery:NOT_PRESENT TAB Epoch:NOT_PRESENT TAB h1:v1,h2:v2 TAB key TAB value NL
func (s *consoleConsumer) defaultFormatter(p map[string]string) (func(*kgo.Record) error, error) {
	shows := func(key string, otherwise bool) bool {
		v, given := p[key]
		if !given {
			return otherwise
		}
		return strings.EqualFold(tool.JavaTrim(v), "true")
	}
	or := func(key, otherwise string) string {
		if v, given := p[key]; given {
			return v
		}
		return otherwise
	}
	separator, end := or("key.separator", "\t"), or("line.separator", "\n")
	headersSeparator, null := or("headers.separator", ","), or("null.literal", "null")
	decode := make(map[string]func([]byte) ([]byte, error))
	for _, part := range []string{"key", "value", "headers"} {
		d, err := deserializer(p[part+".deserializer"])
		if err != nil {
			return nil, err
		}
		decode[part] = func(b []byte) ([]byte, error) {
			if b == nil {
				return []byte(null), nil
			}
			return d(b)
		}
	}
	type column func(b []byte, r *kgo.Record) ([]byte, error)
	var columns []column
	add := func(key string, otherwise bool, c column) {
		if shows(key, otherwise) {
			columns = append(columns, c)
		}
	}
	add("print.timestamp", false, func(b []byte, r *kgo.Record) ([]byte, error) {
		if kind := timestampType(r); kind != "NoTimestampType" {
			return fmt.Appendf(b, "%s:%d", kind, r.Timestamp.UnixMilli()), nil
		}
		return append(b, "NO_TIMESTAMP"...), nil
	})
	add("print.partition", false, func(b []byte, r *kgo.Record) ([]byte, error) {
		return fmt.Appendf(b, "Partition:%d", r.Partition), nil
	})
	add("print.offset", false, func(b []byte, r *kgo.Record) ([]byte, error) { return fmt.Appendf(b, "Offset:%d", r.Offset), nil })
	add("print.delivery", false, func(b []byte, r *kgo.Record) ([]byte, error) {
		if n := r.DeliveryCount(); n > 0 { // in a share group
			return fmt.Appendf(b, "Delivery:%d", n), nil
		}
		return append(b, "Delivery:NOT_PRESENT"...), nil
	})
	add("print.epoch", false, func(b []byte, _ *kgo.Record) ([]byte, error) { return append(b, "Epoch:NOT_PRESENT"...), nil })
	add("print.headers", false, func(b []byte, r *kgo.Record) ([]byte, error) {
		if len(r.Headers) == 0 {
			return append(b, "NO_HEADERS"...), nil
		}
		for i, h := range r.Headers {
			if i > 0 {
				b = append(b, headersSeparator...)
			}
			value, err := decode["headers"](h.Value)
			if err != nil {
				return nil, err
			}
			b = append(append(append(b, h.Key...), ':'), value...)
		}
		return b, nil
	})
	add("print.key", false, func(b []byte, r *kgo.Record) ([]byte, error) {
		key, err := decode["key"](r.Key)
		return append(b, key...), err
	})
	add("print.value", true, func(b []byte, r *kgo.Record) ([]byte, error) {
		value, err := decode["value"](r.Value)
		return append(b, value...), err
	})
	var buffer []byte
	return func(r *kgo.Record) (err error) {
		buffer = buffer[:0]
		for i, c := range columns {
			if i > 0 {
				buffer = append(buffer, separator...)
			}
			written := buffer
			if buffer, err = c(buffer, r); err != nil { // as Kafka's, which prints piece by piece
				s.Stdout.Write(written)
				return err
			}
		}
		if len(columns) > 0 {
			buffer = append(buffer, end...)
		}
		_, err = s.Stdout.Write(buffer)
		return err
	}, nil
}

// deserializer returns what turns bytes into text, by the name of Kafka's class; none leaves them as they are.
func deserializer(class string) (func([]byte) ([]byte, error), error) {
	asIs := func(b []byte) ([]byte, error) { return b, nil }
	if class == "" {
		return asIs, nil
	}
	name, known := strings.CutPrefix(class, "org.apache.kafka.common.serialization.")
	name, isDeserializer := strings.CutSuffix(name, "Deserializer")
	if !known || !isDeserializer {
		return nil, fmt.Errorf("%s is not a deserializer of this tool, which has those of org.apache.kafka.common.serialization", class)
	}
	sized := func(size int, read func([]byte) string) func([]byte) ([]byte, error) {
		return func(b []byte) ([]byte, error) {
			if len(b) != size {
				return nil, fmt.Errorf("org.apache.kafka.common.errors.SerializationException: Size of data received by %sDeserializer is not %d", name, size)
			}
			return []byte(read(b)), nil
		}
	}
	switch name {
	case "String", "Bytes", "ByteArray", "ByteBuffer":
		return asIs, nil
	case "Long":
		return sized(8, func(b []byte) string { return strconv.FormatInt(int64(binary.BigEndian.Uint64(b)), 10) }), nil
	case "Integer":
		return sized(4, func(b []byte) string { return strconv.Itoa(int(int32(binary.BigEndian.Uint32(b)))) }), nil
	case "Short":
		return sized(2, func(b []byte) string { return strconv.Itoa(int(int16(binary.BigEndian.Uint16(b)))) }), nil
	case "Double":
		return sized(8, func(b []byte) string { return config.FormatFloat(math.Float64frombits(binary.BigEndian.Uint64(b)), 64) }), nil
	case "Float":
		return sized(4, func(b []byte) string {
			return config.FormatFloat(float64(math.Float32frombits(binary.BigEndian.Uint32(b))), 32)
		}), nil
	case "Boolean":
		return sized(1, func(b []byte) string { return strconv.FormatBool(b[0] == 1) }), nil
	case "UUID":
		return func(b []byte) ([]byte, error) { // its text, which the serializer writes
			if len(b) != 36 {
				return nil, fmt.Errorf("org.apache.kafka.common.errors.SerializationException: Error parsing data into UUID")
			}
			return b, nil
		}, nil
	}
	return nil, fmt.Errorf("%s is not a deserializer of this tool", class)
}
