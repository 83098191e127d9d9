package recordtools

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/cmd/millrace/internal/textfile"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/producer"
	"github.com/millrace-io/millrace/internal/java/javaregex"
)

const lineReaderClass = "org.apache.kafka.tools.LineMessageReader"

// consoleReaderHelp is the help of --reader-property and of its older name.
const consoleReaderHelp = "How a line is read, as key=value; may be repeated: parse.key=false, parse.headers=false, ignore.error=false, key.separator=\\t, headers.delimiter=\\t, headers.separator=, headers.key.separator=: null.marker. A whole line is: h1:v1,h2:v2 TAB key TAB value."

func consoleProducerOptions() *tool.Options {
	return tool.NewOptions("Produces each line of stdin as a record.",
		tool.Option{Name: "topic", Kind: tool.Text, Label: "topic", Help: "REQUIRED: The topic to send to."},
		tool.Option{Name: "bootstrap-server", Kind: tool.Text, Label: "server to connect to",
			Help: "REQUIRED: The bootstrap brokers, as HOST1:PORT1,HOST2:PORT2."},
		tool.Option{Name: "sync", Help: "Wait for each record before the next is sent."},
		tool.Option{Name: "compression-codec", Kind: tool.Text, Label: "compression-codec", Optional: true, Help: "none, gzip, snappy, lz4 or zstd; gzip where no value is given."},
		tool.Option{Name: "batch-size", Kind: tool.Integer, Label: "size", Fallback: "16384", Help: "batch.size of the producer, in bytes."},
		tool.Option{Name: "message-send-max-retries", Kind: tool.Integer, Fallback: "3", Help: "retries of the producer."},
		tool.Option{Name: "retry-backoff-ms", Kind: tool.Long, Fallback: "100", Help: "retry.backoff.ms of the producer."},
		tool.Option{Name: "timeout", Kind: tool.Long, Label: "timeout_ms", Fallback: "1000", Help: "linger.ms of the producer: how long a record waits for others."},
		tool.Option{Name: "request-required-acks", Kind: tool.Text, Label: "request required acks", Fallback: "-1", Help: "acks of the producer."},
		tool.Option{Name: "request-timeout-ms", Kind: tool.Integer, Label: "request timeout ms", Fallback: "1500", Help: "How long a broker may take to get a request acknowledged."},
		tool.Option{Name: "metadata-expiry-ms", Kind: tool.Long, Label: "metadata expiration interval", Fallback: "300000", Help: "metadata.max.age.ms of the producer."},
		tool.Option{Name: "max-block-ms", Kind: tool.Long, Label: "max block on send", Fallback: "60000", Help: "max.block.ms of the producer."},
		tool.Option{Name: "max-memory-bytes", Kind: tool.Long, Label: "total memory in bytes", Fallback: "33554432", Help: "buffer.memory of the producer."},
		tool.Option{Name: "max-partition-memory-bytes", Kind: tool.Integer, Label: "memory in bytes per partition", Fallback: "16384",
			Help: "(DEPRECATED) Use --batch-size."},
		tool.Option{Name: "line-reader", Kind: tool.Text, Label: "reader_class", Fallback: lineReaderClass,
			Help: "The class that reads lines; only Kafka's default is supported."},
		tool.Option{Name: "socket-buffer-size", Kind: tool.Integer, Label: "size", Fallback: "102400",
			Help: "send.buffer.bytes of the producer; accepted and ignored."},
		tool.Option{Name: "property", Kind: tool.Text, Label: "prop", Many: true, Help: "(DEPRECATED) Use --reader-property."},
		tool.Option{Name: "reader-property", Kind: tool.Text, Label: "prop", Many: true, Help: consoleReaderHelp},
		tool.Option{Name: "reader-config", Kind: tool.Text, Label: "config file",
			Help: "A file of reader properties; --reader-property overrides it."},
		tool.Option{Name: "producer-property", Kind: tool.Text, Label: "producer_prop", Many: true,
			Help: "(DEPRECATED) Use --command-property."},
		tool.Option{Name: "command-property", Kind: tool.Text, Label: "producer_prop", Many: true, Help: "A property of the producer, as key=value; may be repeated."},
		tool.Option{Name: "producer.config", Kind: tool.Text, Label: "config file", Help: "(DEPRECATED) Use --command-config."},
		tool.Option{Name: "command-config", Kind: tool.Text, Label: "config file",
			Help: "A file of properties of the producer; --command-property overrides it."},
	)
}

func ConsoleProducer(c *tool.Call) error {
	o := consoleProducerOptions()
	v, err := o.ReadOrUsage(c.Args, "topic")
	if err != nil {
		return err
	}
	if !v.Has("bootstrap-server") {
		return o.Misuse("Error while validating the bootstrap address\n")
	}
	names := make(map[string]string)
	pairs := [][2]string{{"producer-property", "command-property"}, {"producer.config", "command-config"}, {"property", "reader-property"}}
	for _, pair := range pairs {
		if v.Has(pair[0]) && v.Has(pair[1]) {
			return o.Misuse("Options --%s and --%s cannot be specified together.", pair[1], pair[0])
		}
	}
	for _, pair := range pairs {
		names[pair[1]] = pair[1]
		if v.Has(pair[0]) {
			c.Printf("Warning: --%s is deprecated and will be removed in a future version. Use --%s instead.\n", pair[0], pair[1])
			names[pair[1]] = pair[0]
		}
	}
	if class := v.Get("line-reader"); class != lineReaderClass {
		return tool.Terse("java.lang.ClassNotFoundException: %s\nThe line reader of this tool is %s.", class, lineReaderClass)
	}
	readerProperties, err := dial.Load(v.Get("reader-config"), "")
	if err != nil {
		return err
	}
	maps.Copy(readerProperties, tool.KeyValues(v.Of[names["reader-property"]]))
	reader, err := newLineReader(readerProperties)
	if err != nil {
		return tool.Terse("org.apache.kafka.common.KafkaException: %s", err)
	}

	records, cl, err := consoleProducerOf(c, v, names)
	if err != nil {
		return err
	}
	defer cl.Close()
	defer records.Close()
	return produceLines(c, records, v.Get("topic"), v.Has("sync"), reader)
}

// consoleProducerOf makes the client. An option overrides the properties only if it is on the command line.
func consoleProducerOf(c *tool.Call, v *tool.Values, names map[string]string) (*producer.Producer, *kgo.Client, error) {
	p, err := dial.LoadUnder(v.Get(names["command-config"]), tool.KeyValues(v.Of[names["command-property"]]))
	if err != nil {
		return nil, nil, err
	}
	p["bootstrap.servers"] = v.Get("bootstrap-server")
	p["compression.type"] = "none"
	if v.Has("compression-codec") {
		if p["compression.type"] = v.Get("compression-codec"); p["compression.type"] == "" {
			p["compression.type"] = "gzip"
		}
	}
	if p["client.id"] == "" {
		p["client.id"] = "console-producer"
	}
	for option, key := range map[string]string{
		"timeout": "linger.ms", "request-required-acks": "acks", "request-timeout-ms": "request.timeout.ms",
		"message-send-max-retries": "retries", "retry-backoff-ms": "retry.backoff.ms", "max-memory-bytes": "buffer.memory",
		"metadata-expiry-ms": "metadata.max.age.ms", "max-block-ms": "max.block.ms", "batch-size": "batch.size",
	} {
		if _, given := p[key]; v.Has(option) || !given {
			p[key] = v.Get(option)
		}
	}
	if v.Has("max-partition-memory-bytes") {
		p["batch.size"] = v.Get("max-partition-memory-bytes")
	}
	if p["acks"] == "" {
		p["acks"] = "all"
	}
	for _, key := range []struct{ name, allowed string }{{"compression.type", "none, gzip, snappy, lz4, zstd"}, {"acks", "all, -1, 0, 1"}} {
		if !slices.Contains(strings.Split(key.allowed, ", "), p[key.name]) {
			return nil, nil, tool.Terse("org.apache.kafka.common.config.ConfigException: Invalid value %s for configuration %s: String must be one of: %s", p[key.name], key.name, key.allowed)
		}
	}
	return openProducer(c, p, time.Duration(v.Int("max-block-ms"))*time.Millisecond)
}

// openProducer makes a producer and the client that it sends through; the caller closes them in this order.
func openProducer(c *tool.Call, p dial.Properties, timeout time.Duration) (*producer.Producer, *kgo.Client, error) {
	records, options, err := dial.Producer(p)
	if err != nil {
		return nil, nil, tool.Terse("org.apache.kafka.common.config.ConfigException: %v", err)
	}
	cl, err := c.Open(p, timeout, options...)
	if err != nil {
		return nil, nil, err
	}
	records.Start(cl)
	return records, cl, nil
}

// produceLines sends the lines of stdin until its end. Each record that is not written is reported on stderr, and the tool then ends
// with 1, where Kafka's ends with 0 unless --sync is given.
func produceLines(c *tool.Call, records *producer.Producer, topic string, sync bool, reader *lineReader) (err error) {
	lines := readLines(c)
	lost := 0 // promises are called one after the other, and end before Flush
	failed := func(r *kgo.Record, err error) {
		if err == nil {
			return
		}
		lost++
		key := "null"
		if r.Key != nil {
			key = fmt.Sprintf("%d bytes", len(r.Key))
		}
		fmt.Fprintf(c.Stderr, "Error when sending message to topic %s with key: %s, value: %d bytes with error: %s\n", r.Topic, key, len(r.Value), kafkaerr.Java(err))
	}
	// Records that were read before the end or an interrupt are still sent.
	defer func() {
		records.Flush(context.WithoutCancel(c))
		if lost > 0 && err == nil {
			err = tool.Terse("%d record(s) were not written to topic %s", lost, topic)
		}
	}()
	var some []readLine
	for {
		if len(some) == 0 {
			if c.Prompt {
				c.Printf(">")
				c.Stdout.Flush()
			}
			select {
			case some = <-lines:
			case <-c.Done():
				return c.Err()
			}
		}
		line := some[0]
		some = some[1:]
		if errors.Is(line.err, io.EOF) {
			return nil
		}
		if line.err != nil {
			return line.err
		}
		record, err := reader.record(line.text)
		if err != nil {
			return tool.Terse("org.apache.kafka.common.KafkaException: %s", err)
		}
		record.Topic = topic
		if !sync {
			records.Produce(context.WithoutCancel(c), record, failed)
			continue
		}
		if err := records.ProduceSync(c, record); err != nil {
			return tool.Terse("%s", kafkaerr.Java(err))
		}
	}
}

// readLine is a line, or the error that ended the input.
type readLine struct {
	text []byte
	err  error
}

// maxLines bounds how many lines are handed over at a time, which costs less than one by one.
const maxLines = 256

// readLines reads stdin in a goroutine, because a read of a terminal or a pipe cannot be cancelled. If the goroutine is still
// blocked when the tool ends, it ends with the process.
func readLines(c *tool.Call) <-chan []readLine {
	lines := make(chan []readLine)
	go func() {
		for in := newLines(c.Stdin); ; {
			var some []readLine
			for len(some) == 0 || len(some) < maxLines && in.ready() {
				text, err := in.next()
				if some = append(some, readLine{text, err}); err != nil {
					break
				}
			}
			select {
			case lines <- some:
			case <-c.Done():
				return
			}
			if some[len(some)-1].err != nil {
				return
			}
		}
	}()
	return lines
}

// lineSource cuts a stream into lines that end as Java's readLine has it: \n, \r or \r\n.
type lineSource struct {
	in    *bufio.Reader
	begun bool
	skip  bool // the line before ended with \r: a \n that follows belongs to it
}

func newLines(in io.Reader) *lineSource { return &lineSource{in: bufio.NewReaderSize(in, 1<<16)} }

// next returns the next line without its end; the slice is the caller's. At the end it returns io.EOF.
func (l *lineSource) next() ([]byte, error) {
	if !l.begun {
		l.begun = true
		if err := textfile.Begin(l.in); err != nil {
			return nil, fmt.Errorf("cannot read the lines: %w", err)
		}
	}
	line := []byte{} // an empty line is no null
	for {
		if _, err := l.in.Peek(1); err != nil {
			if len(line) > 0 && errors.Is(err, io.EOF) { // the last line need not end
				return line, nil
			}
			return nil, err
		}
		part := l.buffered()
		if l.skip {
			l.skip = false
			if part[0] == '\n' {
				l.in.Discard(1)
				continue
			}
		}
		end := bytes.IndexAny(part, "\r\n")
		if end < 0 {
			line = append(line, part...)
			l.in.Discard(len(part))
			continue
		}
		line = append(line, part[:end]...)
		l.skip = part[end] == '\r'
		l.in.Discard(end + 1)
		return line, nil
	}
}

// ready reports whether a line can be had without waiting for more.
func (l *lineSource) ready() bool {
	part := l.buffered()
	if l.skip {
		part = bytes.TrimPrefix(part, []byte("\n"))
	}
	return bytes.ContainsAny(part, "\r\n")
}

// buffered is what has been read already.
func (l *lineSource) buffered() []byte {
	part, _ := l.in.Peek(l.in.Buffered())
	return part
}

// lineReader makes records of lines, as Kafka's LineMessageReader:
//
//	h1:v1,h2:v2 <headers.delimiter> key <key.separator> value
type lineReader struct {
	parseKey, parseHeaders, ignoreErrors bool
	keySeparator, headersDelimiter       string
	headersSeparator                     *javaregex.Expression
	headersKeySeparator                  string
	null                                 *string // a field that equals it is null
	line                                 int
}

func newLineReader(p map[string]string) (*lineReader, error) {
	get := func(key, otherwise string) string {
		if v, ok := p[key]; ok {
			return v
		}
		return otherwise
	}
	isTrue := func(key string) bool { return strings.EqualFold(tool.JavaTrim(get(key, "")), "true") }
	r := &lineReader{
		parseKey: isTrue("parse.key"), parseHeaders: isTrue("parse.headers"), ignoreErrors: isTrue("ignore.error"),
		keySeparator: get("key.separator", "\t"), headersDelimiter: get("headers.delimiter", "\t"),
		headersKeySeparator: get("headers.key.separator", ":"),
	}
	separator := get("headers.separator", ",")
	switch {
	case r.headersDelimiter == separator:
		return nil, errors.New("headers.delimiter and headers.separator may not be equal")
	case r.headersDelimiter == r.headersKeySeparator:
		return nil, errors.New("headers.delimiter and headers.key.separator may not be equal")
	case separator == r.headersKeySeparator:
		return nil, errors.New("headers.separator and headers.key.separator may not be equal")
	}
	if marker, ok := p["null.marker"]; ok {
		r.null = &marker
		for _, taken := range []struct{ name, value string }{
			{"key.separator", r.keySeparator}, {"headers.separator", separator},
			{"headers.delimiter", r.headersDelimiter}, {"headers.key.separator", r.headersKeySeparator},
		} {
			if taken.value == marker {
				return nil, fmt.Errorf("null.marker and %s may not be equal", taken.name)
			}
		}
	}
	var err error
	if r.headersSeparator, err = javaregex.Parse(separator); err != nil {
		return nil, fmt.Errorf("headers.separator: %w", err)
	}
	return r, nil
}

// record reads one line.
func (r *lineReader) record(line []byte) (*kgo.Record, error) {
	r.line++
	s := string(line)
	headers, rest, hasHeaders, err := r.nextField(r.parseHeaders, s, s, r.headersDelimiter, "headers delimiter")
	if err != nil {
		return nil, err
	}
	key, value, hasKey, err := r.nextField(r.parseKey, s, rest, r.keySeparator, "key separator")
	if err != nil {
		return nil, err
	}
	record := &kgo.Record{Value: r.field(value)}
	if hasKey {
		record.Key = r.field(key)
	}
	if hasHeaders && !r.isNull(headers) {
		if record.Headers, err = r.headers(headers); err != nil {
			return nil, err
		}
	}
	return record, nil
}

// nextField takes a field off the front of what is left of a line.
func (r *lineReader) nextField(enabled bool, line, rest, separator, what string) (field, after string, found bool, err error) {
	if !enabled {
		return "", rest, false, nil
	}
	field, after, found = strings.Cut(rest, separator)
	if found {
		return field, after, true, nil
	}
	if r.ignoreErrors {
		return "", rest, false, nil
	}
	return "", "", false, fmt.Errorf("No %s found on line number %d: '%s'", what, r.line, line)
}

func (r *lineReader) isNull(s string) bool { return r.null != nil && *r.null == s }

func (r *lineReader) field(s string) []byte {
	if r.isNull(s) {
		return nil
	}
	return []byte(s)
}

func (r *lineReader) headers(s string) ([]kgo.RecordHeader, error) {
	pairs, err := r.headersSeparator.Split(s)
	if err != nil {
		return nil, fmt.Errorf("headers.separator on line number %d: %w", r.line, err)
	}
	var headers []kgo.RecordHeader
	for _, pair := range pairs {
		key, value, found := strings.Cut(pair, r.headersKeySeparator)
		switch {
		case !found && r.ignoreErrors:
			headers = append(headers, kgo.RecordHeader{Key: pair})
			continue
		case !found:
			return nil, fmt.Errorf("No header key separator found in pair '%s' on line number %d", pair, r.line)
		case r.isNull(key):
			return nil, fmt.Errorf("Header keys should not be equal to the null marker '%s' as they can't be null", *r.null)
		}
		headers = append(headers, kgo.RecordHeader{Key: key, Value: r.field(value)})
	}
	return headers, nil
}
