package cluster

import (
	"cmp"
	"log/slog"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/internal/admin/canary"
	"github.com/millrace-io/millrace/internal/admin/canary/check"
	"github.com/millrace-io/millrace/internal/admin/topics"
	"github.com/millrace-io/millrace/internal/system/hangup"
)

const (
	maxTestRecordSize = 16 << 20
	maxTestRate       = 1_000_000
	maxTestPartitions = 100_000
)

// tester has the flags of `cluster test`.
type tester struct {
	connection      command.Connection
	out             command.OutputFlag
	config          canary.Config
	size, largeSize string
	topicConfigs    []string
	metrics         string
}

func testCommand() *cobra.Command {
	var t tester
	cmd := &cobra.Command{
		Use:   "test",
		Short: "Check under load that a cluster loses and changes no data",
		Long: `Test writes records to new topics and reads them back, while you restart or break nodes. It works with any Kafka cluster.
It checks bytes, order, duplicates, loss, transactions and committed offsets, and reports latencies and outages.

After --duration or Ctrl-C, it waits for the cluster to recover, and reads the records a second time. It then deletes its topics and its
group, unless it has found wrong data.

The exit code is 1 for wrong data, and 3 if it found none but could not check everything. Outages alone do not fail the test.`,
		Example: `  millrace cluster test
  millrace cluster test --duration 30m --rate 5000 --replicas 3 --output json
  millrace cluster test --duration 0 --rate 20 --metrics 127.0.0.1:9647`,
		Args: command.Arguments(0, 0, "no argument"),
		RunE: t.run,
	}
	t.connection.Flags(cmd)
	t.out.Flag(cmd, "text")
	f, c := cmd.Flags(), &t.config
	command.DurationFlag(f, &c.Duration, "duration", time.Minute, "how long the load runs; 0 runs it until a signal")
	f.IntVar(&c.Rate, "rate", 100, "records per second")
	f.StringVar(&t.size, "record-size", "1KiB", "the `size` of a value")
	f.StringVar(&t.largeSize, "large-record-size", "", "the `size` of one value in 1,000 (default --record-size)")
	f.BoolVar(&c.Transactions, "transactions", true, "write half of the records in transactions, to a second topic")
	f.StringVar(&c.Prefix, "prefix", "millrace-test-", "the prefix of the topics, the group and the transactional id")
	f.Int32Var(&c.Partitions, "partitions", 0, "the partitions of each topic (default two per broker)")
	f.Int16Var(&c.Replicas, "replicas", 0, "the replication factor (default the cluster's)")
	f.StringArrayVar(&t.topicConfigs, "config", nil, "a setting of the topics, as `KEY=VALUE`; may be repeated")
	command.DurationFlag(f, &c.Retention, "retention", time.Hour, "how long the topics keep records")
	f.BoolVar(&c.Keep, "keep", false, "do not delete the topics and the group")
	command.DurationFlag(f, &c.OutageThreshold, "outage-threshold", 2*time.Second, "the shortest stall that counts as an outage")
	command.DurationFlag(f, &c.Timeout, "timeout", 2*time.Minute, "how long to wait for the cluster at the start and at the end")
	f.StringVar(&t.metrics, "metrics", "", "serve Prometheus metrics at this `HOST:PORT`")
	return cmd
}

func (t *tester) parseFlags() (err error) {
	c := &t.config
	if c.TopicConfigs, err = command.KeyValues("--config", t.topicConfigs); err != nil {
		return err
	}
	_, setsRetention := c.TopicConfigs["retention.ms"]
	switch {
	case c.Duration < 0:
		return command.Usagef("--duration is %v; it must not be negative", c.Duration)
	case c.Rate < 1 || c.Rate > maxTestRate:
		return command.Usagef("--rate is %d; it must be from 1 to %d", c.Rate, maxTestRate)
	case c.Partitions < 0 || c.Partitions > maxTestPartitions:
		return command.Usagef("--partitions is %d; it must be from 1 to %d", c.Partitions, maxTestPartitions)
	case c.Replicas < 0:
		return command.Usagef("--replicas is %d; it must be positive", c.Replicas)
	case c.Retention < time.Minute:
		return command.Usagef("--retention is %v; it must be at least 1m", c.Retention)
	case c.OutageThreshold <= 0:
		return command.Usagef("--outage-threshold is %v; it must be positive", c.OutageThreshold)
	case c.Timeout <= 0:
		return command.Usagef("--timeout is %v; it must be positive", c.Timeout)
	case setsRetention:
		return command.Usagef("--config cannot set retention.ms; use --retention")
	}
	c.Replicas = cmp.Or(c.Replicas, topics.Default)
	if c.RecordSize, err = parseRecordSize("--record-size", t.size); err != nil {
		return err
	}
	c.LargeRecordSize, err = parseRecordSize("--large-record-size", cmp.Or(t.largeSize, t.size))
	return err
}

func parseRecordSize(flag, text string) (int32, error) {
	size, err := command.ParseSize(flag, text)
	if err == nil && (size < check.MinValueSize || size > maxTestRecordSize) {
		err = command.Usagef("%s is %s; it must be from %d B to %s", flag, text, check.MinValueSize, command.Size(maxTestRecordSize))
	}
	return int32(size), err
}

func (t *tester) prepare(cmd *cobra.Command) (_ *canary.Test, err error) {
	if err := t.parseFlags(); err != nil {
		return nil, err
	}
	if t.config.Properties, err = t.connection.Load(cmd); err != nil {
		return nil, err
	}
	if t.config.Options, err = dial.Options(cmd.Context(), t.config.Properties); err != nil {
		return nil, err
	}
	return canary.New(t.config)
}

// run reserves the exit code 1, which other commands return for any error, for wrong data.
func (t *tester) run(cmd *cobra.Command, _ []string) error {
	if t.config.Duration == 0 { // it runs as a service
		hangup.IgnoreWithoutTerminal()
	}
	display := newTestDisplay(cmd.ErrOrStderr())
	t.config.Notify = display.notify
	test, err := t.prepare(cmd)
	if err != nil {
		return command.Usagef("%v", err)
	}
	result := t.execute(cmd, test, display)
	if t.out.JSON {
		err = command.PrintJSON(cmd.OutOrStdout(), result)
	} else {
		t.print(cmd.OutOrStdout(), result)
	}
	switch {
	case result.Outcome == canary.WrongData:
		return command.ExitCode(exitDiffers)
	case err != nil:
		display.notify("Cannot print the result: " + err.Error())
		return command.ExitCode(exitIncomplete)
	case result.Outcome == canary.Incomplete:
		return command.ExitCode(exitIncomplete)
	}
	return nil
}

func (t *tester) execute(cmd *cobra.Command, test *canary.Test, display *testDisplay) canary.Result {
	client, err := dial.Open(cmd.Context(), t.config.Properties) // it explains a wrong address or password at once
	if err != nil {
		return test.Result(err)
	}
	client.Close()

	announcer := new(cobra.Command)
	announcer.SetOut(cmd.ErrOrStderr()) // stdout has only the result
	log := command.NewLogger(cmd.ErrOrStderr(), slog.LevelWarn)
	stop, err := command.ServeMetrics(announcer, "cluster test", t.metrics, log, test.WriteMetrics, http.NotFound)
	if err != nil {
		return test.Result(err)
	}
	defer stop()

	done := make(chan canary.Result)
	go func() { done <- test.Run(cmd.Context()) }()
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
			display.progress(test.Progress())
		case result := <-done:
			display.line.End()
			return result
		}
	}
}
