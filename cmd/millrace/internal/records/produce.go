package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/admin/configs"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
	"github.com/millrace-io/millrace/internal/client/producer"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// produceOptions are the flags of `millrace produce`.
type produceOptions struct {
	command.Connection
	schemas                                      recordSchemas
	out                                          command.OutputFlag
	input, separator, delimiter                  string
	keyField, decimal                            string
	stringColumns                                []string
	key, null                                    string
	hasKey, hasSeparator, hasNull, hasDelimiter  bool
	noCreate, keepPartition                      bool
	headers                                      []string
	partition                                    int32
	rate                                         float64
	compression, acks                            string
	idempotent, keepGoing, quiet, setsIdempotent bool
}

func ProduceCommand() *cobra.Command {
	var o produceOptions
	cmd := &cobra.Command{
		Use:   "produce TOPIC [FILE...]",
		Short: "Write lines or files to a topic",
		Long: `Produce writes each line of stdin, or of files, as a record. "-" among the files is stdin.

The command exits when every record that was read is acknowledged. At the first record that
cannot be written it stops, says which line that was, and exits with 1; with --keep-going it writes the rest first.
Ctrl-C stops reading and waits for what was read already; a second one exits immediately.

With --input csv each row of a table becomes a JSON object, with the names of the header row. The separator (comma, semicolon,
tab or bar) and the type of each column (number, boolean or string) are detected and printed; an empty cell is null.
With --input json-array each element of a JSON array becomes a record. Both check the syntax of a whole file before they write
any of it. With --value-schema the schema decides the types, and all rows must fit it before the first is written.
A file with one JSON value in each line needs no --input.

With --input json each line is an object as "millrace export" prints it, of which key, value, headers and
timestamp are written: {"key":"k","value":"v","headers":[{"key":"h","value":"x"}]}. Fields keyBase64 and valueBase64
hold bytes. Topic and offset are ignored, and so is the partition without --keep-partition.`,
		Example: `  echo hello | millrace produce greetings
  millrace produce prices --key-separator : < prices.txt
  millrace produce prices --key-separator : --partitioner consistent_random < prices.txt
  millrace produce orders orders.csv --input csv --key-field id
  millrace produce orders orders.json --input json-array
  millrace produce pictures --input files --key holiday *.jpg
  millrace produce events events.log --compression zstd --rate 1000
  millrace produce orders --value-schema order.avsc < orders.json
  millrace produce orders orders.csv --input csv --value-schema orders-value
  millrace export orders | millrace produce copy --input json`,
		GroupID: command.ClientGroup,
		Args:    command.Arguments(1, -1, "the name of a topic"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return nil, cobra.ShellCompDirectiveDefault
			}
			return command.CompleteTopics(&o.Connection, 1)(cmd, args, word)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			changed := cmd.Flags().Changed
			o.hasKey, o.hasSeparator, o.hasNull, o.setsIdempotent = changed("key"), changed("key-separator"), changed("null"), changed("idempotent")
			o.hasDelimiter = changed("delimiter")
			return produce(cmd, o, args[0], args[1:])
		},
	}
	o.Flags(cmd)
	o.schemas.flags(cmd)
	o.out.Flag(cmd, "text")
	f := cmd.Flags()
	f.StringVarP(&o.input, "input", "i", "lines",
		"the `FORMAT` of the input: lines, csv, json-array, json (records as consume prints them) or files (one record each)")
	f.StringVar(&o.keyField, "key-field", "", "the JSON `FIELD` or CSV column that is the key of each record")
	f.StringVar(&o.decimal, "decimal", "", "the decimal `MARK` of numbers in CSV: point or comma (default: detected)")
	f.StringSliceVar(&o.stringColumns, "string-columns", nil, "the `COLUMNS` of CSV that stay strings even if they hold numbers")
	f.StringVarP(&o.key, "key", "k", "", "the key of every record")
	f.StringVarP(&o.separator, "key-separator", "K", "", "the separator between key and value in each line, such as : or \\t")
	f.StringVarP(&o.delimiter, "delimiter", "d", "", "the character that ends a line, such as \\0; without it lines end with \\n or, as on Windows, \\r\\n")
	f.StringArrayVarP(&o.headers, "header", "H", nil, "a header of every record, as `NAME=VALUE`; may be repeated")
	f.StringVar(&o.null, "null", "", "a key or value equal to this string is null; --null '' makes empty ones null")
	f.Int32VarP(&o.partition, "partition", "p", -1, "the partition to write to (default: chosen by the key; records without one are spread)")
	f.Lookup("partition").DefValue = "0" // not shown: the help says it in words
	f.BoolVar(&o.keepPartition, "keep-partition", false, "with --input json, write each record to the partition that it names")
	f.Float64VarP(&o.rate, "rate", "r", 0, "the maximum number of records per second (default no limit)")
	f.StringVarP(&o.compression, "compression", "z", "", "none, gzip, snappy, lz4 or zstd (default none)")
	f.StringVar(&o.acks, "acks", "", "all (the default) waits for every in-sync replica, 1 waits for the leader, and 0 waits for no acknowledgement")
	f.BoolVar(&o.idempotent, "idempotent", true, "retries never write a record twice; needs --acks all")
	f.BoolVar(&o.noCreate, "no-create", false, "fail if the topic does not exist, instead of letting the cluster create it")
	f.BoolVar(&o.keepGoing, "keep-going", false, "continue after a record that cannot be written")
	f.BoolVarP(&o.quiet, "quiet", "q", false, "show no progress and no summary")
	cmd.RegisterFlagCompletionFunc("input", cobra.FixedCompletions(inputFormats, cobra.ShellCompDirectiveNoFileComp))
	cmd.RegisterFlagCompletionFunc("compression", cobra.FixedCompletions([]string{"none", "gzip", "snappy", "lz4", "zstd"}, cobra.ShellCompDirectiveNoFileComp))
	cmd.RegisterFlagCompletionFunc("acks", cobra.FixedCompletions([]string{"all", "1", "0"}, cobra.ShellCompDirectiveNoFileComp))
	partitionerFlag(cmd)
	command.DryRunFlag(cmd)
	return cmd
}

// producerProperties translates the flags into producer properties. They override --property and the file.
func (o *produceOptions) producerProperties() error {
	add := func(key, value string) { o.Implied = append(o.Implied, key+"="+value) }
	if o.compression != "" {
		add("compression.type", o.compression)
	}
	if o.acks != "" {
		add("acks", o.acks)
	}
	if o.setsIdempotent {
		add("enable.idempotence", strconv.FormatBool(o.idempotent))
		if o.idempotent && (o.acks == "0" || o.acks == "1") {
			return command.Usagef("--idempotent needs --acks all")
		}
	}
	return nil
}

// source makes the input that the flags describe.
func (o *produceOptions) source(stdin io.Reader, files []string) (*Input, error) {
	in := &Input{files: files, stdin: stdin, whole: o.input == "files", escaped: o.input == "json",
		strict: o.schemas.given() || o.keyField != ""}
	if len(files) == 0 {
		in.files = []string{"-"}
	}
	delimiter, err := unescapeAll(o.delimiter)
	if err != nil {
		return nil, err
	}
	if !o.hasDelimiter {
		delimiter = []byte("\n")
	}
	if len(delimiter) != 1 {
		return nil, command.Usagef("--delimiter is %q; it is one character", o.delimiter)
	}
	in.Delimiter, in.Exact = delimiter[0], o.hasDelimiter
	headers, err := o.fixedHeaders()
	if err != nil {
		return nil, err
	}
	f := fields{}
	if o.hasSeparator {
		if f.separator, err = unescapeAll(o.separator); err != nil {
			return nil, err
		}
	}
	if o.hasNull {
		f.null = &o.null
	}
	parse := f.parse
	switch {
	case !slices.Contains(inputFormats, o.input):
		return nil, command.Usagef("--input is %q; it is one of %s", o.input, strings.Join(inputFormats, ", "))
	case o.keyField != "" && (o.hasKey || o.hasSeparator):
		return nil, command.Usagef("--key-field, --key and --key-separator each set the key; use one of them")
	case o.input == "json" && (o.hasSeparator || o.hasNull):
		return nil, command.Usagef("--key-separator and --null are for lines; with --input json the objects say what they mean")
	case o.input == "json":
		parse = parseJSONRecord
	case o.input == "files" && o.hasSeparator:
		return nil, command.Usagef("--key-separator is for lines; with --input files the key is that of --key")
	case o.hasSeparator && len(f.separator) == 0:
		return nil, command.Usagef("--key-separator is empty; leave it out where lines have no key")
	case o.hasKey && o.hasSeparator:
		return nil, command.Usagef("--key and --key-separator cannot be combined")
	}
	if in.opener, err = o.opener(); err != nil {
		return nil, err
	}
	in.parse = func(text []byte) (*kgo.Record, error) {
		r, err := parse(text)
		if err == nil && o.keyField != "" {
			r.Key, err = keyField(r.Value, o.keyField, o.schemas.key != "")
		}
		if err != nil {
			return nil, err
		}
		if o.hasKey {
			r.Key = f.field([]byte(o.key))
		}
		r.Headers = append(r.Headers, headers...)
		return r, nil
	}
	return in, nil
}

func (o *produceOptions) fixedHeaders() ([]kgo.RecordHeader, error) {
	var headers []kgo.RecordHeader
	for _, word := range o.headers {
		name, value, ok := strings.Cut(word, "=")
		if !ok {
			return nil, command.Usagef("--header is %q; it is NAME=VALUE", word)
		}
		headers = append(headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	return headers, nil
}

func produce(cmd *cobra.Command, o produceOptions, topic string, files []string) error {
	if o.rate < 0 || math.IsNaN(o.rate) {
		return command.Usagef("--rate is %v; it is how many records to write in a second", o.rate)
	}
	if o.keepPartition && (o.input != "json" || cmd.Flags().Changed("partition")) {
		return command.Usagef("--keep-partition needs --input json, and cannot be combined with --partition")
	}
	if cmd.Flags().Changed("partitioner") && (o.keepPartition || cmd.Flags().Changed("partition")) {
		return command.Usagef("--partitioner cannot be combined with --partition or --keep-partition")
	}
	if err := o.producerProperties(); err != nil {
		return err
	}
	byKey, err := takePartitioner(cmd, &o.PropertyFlags)
	if err != nil {
		return err
	}
	in, err := o.source(cmd.InOrStdin(), files)
	if err != nil {
		return err
	}
	in.hint = !cmd.Flags().Changed("input") && !o.hasSeparator
	in.note = func(text string) { cmd.PrintErrln("millrace:", text) }
	in.keepGoing = o.keepGoing
	o.schemas.rows = o.input == "csv"
	if in.parse, err = o.schemas.encoding(cmd, topic, in.parse); err != nil {
		return err
	}
	w := &writer{topic: topic, rate: o.rate, keepGoing: o.keepGoing, failed: make(chan struct{})}
	batchGiven, compressed := false, false
	w.Cluster, err = o.Open(cmd, func(p dial.Properties) ([]kgo.Opt, error) {
		_, batchGiven = p["batch.size"]
		compressed = cmp.Or(p["compression.type"], "none") != "none"
		records, options, err := dial.Producer(p)
		if err != nil {
			return nil, err
		}
		records.ByKey = byKey
		w.records, in.MaxBytes = records, records.RequestSize
		records.MaxBlock = 0 // a pipe waits as long as it takes
		records.NoCreate = o.noCreate
		records.Manual = cmd.Flags().Changed("partition") || o.keepPartition
		records.Waiting = newStalls(cmd.ErrOrStderr(), records.DeliveryTimeout).report
		return append(options, kgo.WithHooks(newOutages(cmd.ErrOrStderr()))), nil
	})
	if err != nil {
		return err
	}
	defer w.Close()
	partitions, err := Writable(cmd, w.Cluster, topic, o.noCreate)
	if err != nil {
		return err
	}
	if cmd.Flags().Changed("partition") && (o.partition < 0 || int(o.partition) >= partitions) {
		return fmt.Errorf("there is no partition %d; topic %s has %s, from 0", o.partition, topic, command.Plural(int64(partitions), "partition"))
	}
	in.parse = o.placing(in, partitions, !w.records.Manual && byKey == nil)
	if o.input == "json" { // only these records bring their timestamps
		w.policy, _ = topics.PolicyOf(cmd.Context(), w.Client, topic) // a producer needs no permission to read the settings
	}
	if o.input != "json" && o.input != "files" && !o.quiet { // these two have the bytes that the user wants
		o.schemas.warnOfSubject(cmd, o.Address, topic)
	}
	if command.DryRun(cmd) {
		if w.check, err = w.checker(cmd, compressed); err != nil {
			return err
		}
		w.rate, w.began = 0, time.Now()
		return w.finish(cmd, w.send(cmd.Context(), in), o)
	}
	if !batchGiven { // larger batches than Kafka's, as the lines are there already
		w.records.BatchSize = min(in.MaxBytes, w.maxMessageBytes(cmd.Context()))
	}
	w.records.Start(w.Client)
	defer w.records.Close()
	w.began = time.Now()
	stopProgress := w.showProgress(cmd, o.quiet)
	err = w.run(cmd, in)
	stopProgress()
	return w.finish(cmd, err, o)
}

// maxMessageBytes is max.message.bytes of the topic, if it can be learned: a batch that is larger would have to be split.
func (w *writer) maxMessageBytes(ctx context.Context) int {
	entries, err := configs.Query{Kind: configs.Topic}.Of(ctx, w.Client, w.topic)
	if err != nil {
		return math.MaxInt32
	}
	for _, e := range entries {
		if n, err := strconv.Atoi(command.OrNull(e.Value)); e.Name == "max.message.bytes" && err == nil {
			return n
		}
	}
	return math.MaxInt32
}

// Writable returns how many partitions a topic has. If it does not exist, it lets the cluster auto-create it.
func Writable(cmd *cobra.Command, c *command.Cluster, name string, noCreate bool) (int, error) {
	ctx, request := cmd.Context(), kmsg.NewPtrMetadataRequest()
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &name
	request.Topics = append(request.Topics, topic)
	for deadline, exists := time.Now().Add(creationTimeout), false; ; {
		response, err := request.RequestWith(ctx, c.Client)
		if err != nil {
			return 0, kafkaerr.Explain(err)
		}
		if len(response.Topics) != 1 {
			return 0, fmt.Errorf("the broker's answer leaves out topic %s", name)
		}
		err = kerr.ErrorForCode(response.Topics[0].ErrorCode)
		unknown := errors.Is(err, kerr.UnknownTopicOrPartition)
		switch {
		case err == nil:
			n := len(response.Topics[0].Partitions)
			if request.AllowAutoTopicCreation {
				reportCreated(cmd, c, name, n)
			}
			return n, nil
		case !unknown && !errors.Is(err, kerr.LeaderNotAvailable):
			return 0, fmt.Errorf("topic %s: %w", name, kafkaerr.Explain(err))
		case exists && time.Now().After(deadline):
			return 0, fmt.Errorf("topic %s exists, but the broker has not learned of it within %v; try again", name, lagTimeout)
		case exists: // wait for the broker
		case unknown && !request.AllowAutoTopicCreation && controllerHas(ctx, c, name):
			deadline, exists = time.Now().Add(lagTimeout), true
		case unknown && noCreate, time.Now().After(deadline):
			return 0, noTopic(ctx, c, name)
		case unknown && command.DryRun(cmd):
			return checkCreation(cmd, c, name)
		case unknown && !request.AllowAutoTopicCreation:
			deadline, request.AllowAutoTopicCreation = time.Now().Add(creationTimeout), true
		}
		if retry.Sleep(ctx, 50*time.Millisecond) != nil { // a client is not notified when a topic is there
			return 0, ctx.Err()
		}
	}
}

// controllerHas reports whether the controller knows a topic. A broker learns of a new topic later, and only the controller checks a
// request to create one. The result is false for a client that may not create the topic.
func controllerHas(ctx context.Context, c *command.Cluster, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()
	spec := topics.Spec{Name: name, Partitions: 1, Replicas: 1}
	return errors.Is(topics.One(topics.Create(ctx, c.Client, true, spec)), kerr.TopicAlreadyExists)
}

// lagTimeout is how long a broker may be behind the controller.
const lagTimeout = 10 * time.Second

// reportCreated reports a topic that the cluster has made, because its name may be a typo.
func reportCreated(cmd *cobra.Command, c *command.Cluster, name string, partitions int) {
	text := fmt.Sprintf("Topic %s did not exist; the cluster has created it with %s.", name, command.Plural(int64(partitions), "partition"))
	if topics, err := c.Admin.ListTopics(cmd.Context()); err == nil {
		delete(topics, name)
		if near := config.Nearest(name, maps.Keys(topics)); near != "" && len(name) > 4 { // short names are all alike
			text += fmt.Sprintf(" If you meant %s: %s removes it again.", near, c.From.Suggest("topic", "delete", name))
		}
	}
	cmd.PrintErrln(text)
}

// creationTimeout is how long the auto-creation of a topic may take.
const creationTimeout = 2 * time.Second

// noTopic is the error of a topic that the cluster does not auto-create.
func noTopic(ctx context.Context, c *command.Cluster, name string) error {
	spec := topics.Spec{Name: name, Partitions: topics.Default, Replicas: topics.Default}
	if err := topics.One(topics.Create(ctx, c.Client, true, spec)); errors.Is(err, kerr.PolicyViolation) {
		return fmt.Errorf("there is no topic %q, and it cannot be created with the defaults: %w", name, err)
	}
	create := c.From.Suggest("topic", "create", name) + " creates it"
	if topics, err := c.Admin.ListTopics(ctx); err == nil {
		if near := config.Nearest(name, maps.Keys(topics)); near != "" {
			return fmt.Errorf("there is no topic %q; did you mean %s? %s", name, near, create)
		}
	}
	return fmt.Errorf("there is no topic %q, and the cluster does not create topics automatically; %s", name, create)
}

// writer produces records and tracks the result of each.
type writer struct {
	*command.Cluster
	topic     string
	rate      float64
	keepGoing bool
	policy    topics.Policy
	began     time.Time
	records   *producer.Producer
	check     func(*kgo.Record) error // takes the place of records in a dry run
	failed    chan struct{}           // closed when the first record has failed

	mu                           sync.Mutex
	read, written, bytes, losses int64
	expired                      int64          // written records that are older than the retention
	last                         inputPosition  // that was read
	lost                         []failedRecord // the first of them
}

// failedRecord is a record that was not written.
type failedRecord struct {
	at  inputPosition
	err error
}

// lossesListed is how many failed records are reported individually.
const lossesListed = 5

// run reads and sends until the end of the input, the first failure, or an interrupt, and then waits for what
// was sent.
func (w *writer) run(cmd *cobra.Command, in *Input) error {
	ctx := cmd.Context()
	if command.Terminal(in.stdin) && in.opener == nil && len(in.files) == 1 && in.files[0] == "-" {
		cmd.PrintErrln("Each line is a record; Ctrl-D ends.")
	}
	report := sync.OnceFunc(func() {
		cmd.PrintErrf("\nmillrace: waiting for %s to be acknowledged; Ctrl-C again gives up on them\n", command.Plural(w.unsettled(), "record"))
	})
	interrupted := func() {
		if w.unsettled() > 0 {
			report()
		}
	}
	defer context.AfterFunc(ctx, interrupted)() // at once: send may be waiting for a node that hangs
	err := w.send(ctx, in)
	if ctx.Err() != nil {
		interrupted()
	}
	// The delivery timeout bounds this; the process ends at a second Ctrl-C.
	if flushErr := w.records.Flush(context.WithoutCancel(ctx)); err == nil {
		err = flushErr
	}
	return err
}

// readResult is what the reading goroutine hands over.
type readResult struct {
	record *kgo.Record
	at     inputPosition
	err    error
}

// maxHanded bounds how many records are handed over at a time, which costs less than one by one.
const maxHanded = 256

func (w *writer) send(ctx context.Context, in *Input) error {
	// A read of a terminal or a pipe cannot be cancelled, so it runs in its own goroutine. Records that are never
	// taken from it count as not read.
	handed, done := make(chan []readResult), make(chan struct{})
	defer close(done)
	go func() {
		defer in.Close()
		for {
			var some []readResult
			for len(some) == 0 || len(some) < maxHanded && in.Ready() {
				r, at, err := in.next()
				if some = append(some, readResult{r, at, err}); endsInput(err) {
					break
				}
			}
			select {
			case handed <- some:
			case <-done:
				return
			}
			if endsInput(some[len(some)-1].err) {
				return
			}
		}
	}()
	var some []readResult
	uninterrupted := context.WithoutCancel(ctx)
	pace := time.NewTimer(0)
	defer pace.Stop()
	for {
		if w.rate > 0 {
			pace.Reset(time.Until(w.began.Add(time.Duration(float64(w.sent()) / w.rate * float64(time.Second)))))
			select {
			case <-pace.C:
			case <-w.failed:
				return nil
			case <-ctx.Done():
				return nil
			}
		}
		if len(some) == 0 {
			select {
			case some = <-handed:
			case <-w.failed:
			case <-ctx.Done():
			}
		}
		if len(some) == 0 || w.over(ctx) {
			return nil
		}
		n := some[0]
		some = some[1:]
		if n.err == io.EOF {
			return nil
		}
		if endsInput(n.err) {
			return n.err
		}
		w.mu.Lock()
		w.read++
		w.last = n.at
		w.mu.Unlock()
		at := n.at
		if n.err != nil {
			w.settle(nil, at, n.err)
			continue
		}
		n.record.Topic = w.topic
		if w.check != nil {
			w.settle(n.record, at, w.check(n.record))
			continue
		}
		w.records.Produce(uninterrupted, n.record, func(r *kgo.Record, err error) { w.settle(r, at, err) })
	}
}

// over reports that nothing more is to be sent: a record has failed, or Ctrl-C was pressed.
func (w *writer) over(ctx context.Context) bool {
	select {
	case <-w.failed:
		return true
	default:
		return ctx.Err() != nil
	}
}

// settle notes what became of a record.
func (w *writer) settle(r *kgo.Record, at inputPosition, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.written++
		if w.policy.Expired(r.Timestamp) {
			w.expired++
		}
		w.bytes += int64(len(r.Key) + len(r.Value))
		return
	}
	if w.losses++; len(w.lost) < lossesListed {
		w.lost = append(w.lost, failedRecord{at, err})
	}
	if w.losses == 1 && !w.keepGoing {
		close(w.failed)
	}
}

func (w *writer) sent() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.read
}

func (w *writer) unsettled() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.read - w.written - w.losses
}

// showProgress keeps a line on the terminal up to date until the returned function is called.
func (w *writer) showProgress(cmd *cobra.Command, quiet bool) (stop func()) {
	// The progress line would overwrite what the user types.
	if quiet || !command.Terminal(cmd.ErrOrStderr()) || command.Terminal(cmd.InOrStdin()) {
		return func() {}
	}
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(200 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				fmt.Fprintf(cmd.ErrOrStderr(), command.EraseLine+"%s", w.summary())
			case <-done:
				fmt.Fprint(cmd.ErrOrStderr(), command.EraseLine)
				return
			}
		}
	}()
	return func() { close(done); <-ended }
}

// summary says in words how far it went.
func (w *writer) summary() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	seconds := time.Since(w.began).Seconds()
	return fmt.Sprintf("%s (%s) written to %s in %.1f s: %s/s", command.Plural(w.written, "record"), command.Size(w.bytes), w.topic, seconds, command.Grouped(int64(float64(w.written)/max(seconds, 0.001))))
}

// produced is what `produce --output json` prints at the end.
type produced struct {
	Topic   string  `json:"topic"`
	Read    int64   `json:"read"`
	Written int64   `json:"written"`
	Lost    int64   `json:"lost"`
	Bytes   int64   `json:"bytes"` // of keys and values
	Seconds float64 `json:"seconds"`
	DryRun  bool    `json:"dryRun,omitempty"`
}

// finish says what became of everything, and returns the error that the command ends with.
func (w *writer) finish(cmd *cobra.Command, err error, o produceOptions) error {
	if o.out.JSON {
		line := produced{w.topic, w.read, w.written, w.losses, w.bytes, time.Since(w.began).Seconds(), w.check != nil}
		if err := command.PrintJSON(cmd.OutOrStdout(), line); err != nil {
			return err
		}
	} else if w.check != nil {
		cmd.Printf("Would write %s (%s) to %s.\n", command.Plural(w.written, "record"), command.Size(w.bytes), w.topic)
	} else if !o.quiet && command.Terminal(cmd.ErrOrStderr()) {
		cmd.PrintErrln(w.summary() + ".")
	}
	if w.expired > 0 {
		cmd.PrintErrln("millrace:", w.policy.ExpiryWarning(w.expired))
	}
	if w.read == 0 && err == nil && !o.quiet && cmd.Context().Err() == nil {
		cmd.PrintErrln("millrace: the input has no records, so nothing was written")
	}
	var failures command.Failures
	for _, l := range w.lost {
		failures.Add("%s was not written to %s: %w", l.at, w.topic, w.reason(l.err))
	}
	if more := w.losses - int64(len(w.lost)); more > 0 {
		failures.Add("%s more were not written either", command.Plural(more, "record"))
	}
	if err != nil {
		failures.Add("%w", err)
	}
	if len(failures) > 0 {
		if w.read > 0 && w.check == nil {
			failures.Add("stopped after %s: %s read, %s written", w.last, command.Plural(w.read, "record"), command.Grouped(w.written))
		}
		return failures.Error()
	}
	return cmd.Context().Err()
}

// reason says why a record was not written, and what can be done about it.
func (w *writer) reason(err error) error {
	switch {
	case errors.Is(err, kerr.MessageTooLarge):
		return fmt.Errorf("it is too large: max.message.bytes of the topic bounds it there (%s), and max.request.size here", w.From.Suggest("config", "describe", "topic", w.topic, "max.message.bytes"))
	}
	if expired, ok := errors.AsType[*producer.Expired](err); ok {
		text := fmt.Sprintf("it was not acknowledged within %v (delivery.timeout.ms)", expired.After)
		if expired.Reason != nil {
			text += fmt.Sprintf(": %v", kafkaerr.Explain(expired.Reason))
		}
		if expired.Unsure {
			text += "; it may have been written all the same"
		}
		return errors.New(text)
	}
	return kafkaerr.Explain(err)
}
