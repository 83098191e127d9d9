package kafkatools

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/cmd/millrace/internal/kafkatools/tool"
	"github.com/millrace-io/millrace/internal/admin/txns"
	"github.com/millrace-io/millrace/internal/client/kafkaerr"
)

// transactionConnection is how kafka-transactions reaches the cluster.
var transactionConnection = []tool.Argument{
	{Long: "command-config", Value: "FILE", Help: "A client properties file."},
	{Long: "bootstrap-server", Value: "host:port", Required: true, Help: "The bootstrap brokers."},
}

var transactionCommands = []argumentCommand{
	{"list", "list transactions", []tool.Argument{
		{Long: "duration-filter", Value: "DURATION_FILTER",
			Help: "List only transactions that are older than this many milliseconds; a negative value lists all."},
		{Long: "transactional-id-pattern", Value: "TRANSACTIONAL_ID_PATTERN", Help: "List transactional ids that match a regular expression (RE2) as a whole."},
	}, connected(listTransactions, "duration-filter")},
	{"describe", "describe the state of an active transactional-id", []tool.Argument{
		{Long: "transactional-id", Value: "TRANSACTIONAL_ID", Required: true, Help: "The transactional id."},
	}, connected(describeTransaction)},
	{"describe-producers", "describe the states of active producers for a topic partition", []tool.Argument{
		{Long: "broker-id", Value: "BROKER_ID", Help: "Ask the replica on this broker instead of the leader."},
		{Long: "topic", Value: "TOPIC", Required: true, Help: "The topic."},
		{Long: "partition", Value: "PARTITION", Required: true, Help: "The partition."},
	}, connected(describeProducers, "broker-id", "partition")},
	{"abort", "abort a hanging transaction (requires administrative privileges)", []tool.Argument{
		{Long: "topic", Value: "TOPIC", Required: true, Help: "The topic."},
		{Long: "partition", Value: "PARTITION", Required: true, Help: "The partition."},
		{Long: "start-offset", Value: "START_OFFSET",
			Help: "The start offset of the transaction. Brokers before 3.0 need the producer id and both epochs instead."},
		{Long: "producer-id", Value: "PRODUCER_ID", Help: "The producer's id."},
		{Long: "producer-epoch", Value: "PRODUCER_EPOCH", Help: "The producer's epoch."},
		{Long: "coordinator-epoch", Value: "COORDINATOR_EPOCH", Help: "The coordinator's epoch."},
	}, connected(abortTransaction, "partition", "start-offset", "producer-id", "producer-epoch", "coordinator-epoch")},
	{"find-hanging", "find hanging transactions", []tool.Argument{
		{Long: "broker-id", Value: "BROKER_ID", Help: "Search the partitions of this broker."},
		{Long: "max-transaction-timeout", Value: "MAX_TRANSACTION_TIMEOUT", Help: "How many minutes a transaction may take; 15 by default."},
		{Long: "topic", Value: "TOPIC", Help: "Search this topic."},
		{Long: "partition", Value: "PARTITION", Help: "Search this partition of the topic."},
	}, connected(findHanging, "broker-id", "max-transaction-timeout", "partition")},
}

const transactionsScript = "kafka-transactions.sh"

func runTransactions(c *tool.Call) error {
	const about = "Look at the transactions of a cluster, and find and abort those that hang."
	if commandHelp(c, transactionsScript, about, transactionConnection, transactionCommands) {
		return nil
	}
	s, command, a, err := parseCommand(c, transactionConnection, transactionCommands)
	if err != nil {
		return transactionsMisuse(err)
	}
	return command.run(s, a)
}

func transactionsMisuse(err error) error {
	usage := tool.ArgumentUsage(transactionsScript, transactionConnection, "COMMAND ...")
	return tool.Terse("%s\n%s: error: %v", usage, transactionsScript, err)
}

// connected checks the options that take whole numbers, and then runs a command with a client of the cluster.
func connected(run func(*tool.Call, *kgo.Client, tool.Arguments) error, numbers ...string) func(*cluster, tool.Arguments) error {
	return func(s *cluster, a tool.Arguments) error {
		for _, name := range numbers {
			if _, err := strconv.ParseInt(a.Last(name), 10, 64); a.Has(name) && err != nil {
				return transactionsMisuse(fmt.Errorf("argument --%s: could not convert '%s' to a number", name, a.Last(name)))
			}
		}
		if err := s.open(); err != nil {
			return err
		}
		defer s.close()
		return run(s.Call, s.brokers, a)
	}
}

// failed is how the tool ends that could not do something.
func failed(doing string, err error) error {
	return tool.Terse("%s: %v. Enable debug logging for additional detail.", doing, kafkaerr.Explain(err))
}

func listTransactions(c *tool.Call, client *kgo.Client, a tool.Arguments) error {
	list, err := txns.List(c, client, txns.Filter{Longer: a.Whole("duration-filter", -1), Pattern: a.Last("transactional-id-pattern")})
	if err != nil {
		return failed("Failed to list transactions", err)
	}
	var rows [][]string
	for _, t := range list {
		rows = append(rows, []string{t.ID, fmt.Sprint(t.Coordinator), fmt.Sprint(t.ProducerID), t.State})
	}
	prettyTable(c, []string{"TransactionalId", "Coordinator", "ProducerId", "TransactionState"}, rows)
	return nil
}

func describeTransaction(c *tool.Call, client *kgo.Client, a tool.Arguments) error {
	id := a.Last("transactional-id")
	d, err := txns.Describe(c, client, id)
	if err != nil {
		return failed("Failed to describe transaction state of transactional-id `"+id+"`", err)
	}
	began, took := "None", "None"
	if d.StartTimestamp >= 0 {
		began, took = fmt.Sprint(d.StartTimestamp), fmt.Sprint(time.Now().UnixMilli()-d.StartTimestamp)
	}
	prettyTable(c, []string{"CoordinatorId", "TransactionalId", "ProducerId", "ProducerEpoch", "TransactionState", "TransactionTimeoutMs", "CurrentTransactionStartTimeMs", "TransactionDurationMs", "TopicPartitions"},
		[][]string{{fmt.Sprint(d.Coordinator), id, fmt.Sprint(d.ProducerID), fmt.Sprint(d.ProducerEpoch), d.State, fmt.Sprint(d.TimeoutMillis), began, took, tool.Join(d.Partitions(), ",")}})
	return nil
}

func describeProducers(c *tool.Call, client *kgo.Client, a tool.Arguments) error {
	p, broker := partitionOf(a), int32(a.Whole("broker-id", -1))
	list, err := txns.Producers(c, client, []txns.Partition{p}, broker)
	if err != nil {
		where := "leader"
		if broker >= 0 {
			where = fmt.Sprintf("broker %d", broker)
		}
		return failed(fmt.Sprintf("Failed to describe producers for partition %s on %s", p, where), err)
	}
	var rows [][]string
	for _, one := range list {
		began := "None"
		if one.CurrentTxnStartOffset >= 0 {
			began = fmt.Sprint(one.CurrentTxnStartOffset)
		}
		rows = append(rows, []string{fmt.Sprint(one.ProducerID), fmt.Sprint(one.ProducerEpoch), fmt.Sprint(one.CoordinatorEpoch), fmt.Sprint(one.LastSequence), fmt.Sprint(one.LastTimestamp), began})
	}
	prettyTable(c, []string{"ProducerId", "ProducerEpoch", "LatestCoordinatorEpoch", "LastSequence", "LastTimestamp", "CurrentTransactionStartOffset"}, rows)
	return nil
}

func partitionOf(a tool.Arguments) txns.Partition {
	return txns.Partition{Topic: a.Last("topic"), Partition: int32(a.Whole("partition", 0))}
}

func abortTransaction(c *tool.Call, client *kgo.Client, a tool.Arguments) error {
	one := txns.Producer{Partition: partitionOf(a)}
	switch {
	case !a.Has("start-offset") && !a.Has("producer-id"):
		return tool.Terse("The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)")
	case a.Has("start-offset"):
		offset := a.Whole("start-offset", 0)
		list, err := txns.Producers(c, client, []txns.Partition{one.Partition}, -1)
		if err != nil {
			return failed(fmt.Sprintf("Failed to validate producer state for partition %s", one.Partition), err)
		}
		i := slices.IndexFunc(list, func(p txns.Producer) bool { return p.CurrentTxnStartOffset == offset })
		if i < 0 {
			return tool.Terse("Could not find any open transactions starting at offset %d on partition %s", offset, one.Partition)
		}
		one = list[i]
	case !a.Has("producer-epoch"):
		return tool.Terse("Missing required argument --producer-epoch")
	case !a.Has("coordinator-epoch"):
		return tool.Terse("Missing required argument --coordinator-epoch")
	default:
		epoch := a.Whole("producer-epoch", 0)
		if epoch < 0 || epoch > math.MaxInt16 {
			return tool.Terse("--producer-epoch is %d; an epoch is at most %d", epoch, math.MaxInt16)
		}
		one.ProducerID, one.ProducerEpoch, one.CoordinatorEpoch = a.Whole("producer-id", 0), int32(epoch), int32(a.Whole("coordinator-epoch", 0))
	}
	if err := txns.Abort(c, client, one); err != nil {
		return failed(fmt.Sprintf("Failed to abort transaction AbortTransactionSpec(topicPartition=%s, producerId=%d, producerEpoch=%d, coordinatorEpoch=%d)",
			one.Partition, one.ProducerID, one.ProducerEpoch, max(one.CoordinatorEpoch, 0)), err)
	}
	return nil
}

func findHanging(c *tool.Call, client *kgo.Client, a tool.Arguments) error {
	switch {
	case !a.Has("topic") && !a.Has("broker-id"):
		return tool.Terse("The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search")
	case a.Has("partition") && !a.Has("topic"):
		return tool.Terse("The --partition argument requires --topic to be provided")
	}
	broker, partitions := int32(a.Whole("broker-id", -1)), []txns.Partition{partitionOf(a)}
	if !a.Has("partition") {
		var err error
		if partitions, err = txns.All(c, client, a.Last("topic"), broker); err != nil {
			return failed("Failed to list topics", err)
		}
	}
	hanging, err := txns.Hanging(c, client, partitions, broker, time.Duration(a.Whole("max-transaction-timeout", 15))*time.Minute)
	if err != nil {
		return failed(fmt.Sprintf("Failed to describe producers for %d partitions", len(partitions)), err)
	}
	var rows [][]string
	for _, p := range hanging {
		minutes := time.Since(time.UnixMilli(p.LastTimestamp)) / time.Minute
		rows = append(rows, []string{p.Topic, fmt.Sprint(p.Partition.Partition), fmt.Sprint(p.ProducerID), fmt.Sprint(p.ProducerEpoch), fmt.Sprint(p.CoordinatorEpoch), fmt.Sprint(p.CurrentTxnStartOffset), fmt.Sprint(p.LastTimestamp), fmt.Sprint(int64(minutes))})
	}
	prettyTable(c, []string{"Topic", "Partition", "ProducerId", "ProducerEpoch", "CoordinatorEpoch", "StartOffset", "LastTimestamp", "Duration(min)"}, rows)
	return nil
}

// prettyTable prints columns as wide as their widest cell, each with a tab behind it.
func prettyTable(c *tool.Call, head []string, rows [][]string) {
	rows = append([][]string{head}, rows...)
	widths := make([]int, len(head))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	for _, row := range rows {
		for i, cell := range row {
			c.Printf("%s%s\t", cell, strings.Repeat(" ", widths[i]-utf8.RuneCountInString(cell)))
		}
		c.Printf("\n")
	}
}
