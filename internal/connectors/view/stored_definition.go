package view

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/client/producer"
	"github.com/millrace-io/millrace/internal/client/scan"
	"github.com/millrace-io/millrace/internal/connectors/view/state"
	"github.com/millrace-io/millrace/internal/kafka"
)

const (
	outputTable, outputAppend = "table", "append"
	defaultPartitioner        = "murmur2_random"
	maxShards                 = 256
)

var (
	keyStoredKey = connect.Optional("pk.fields", []string(nil), "The columns that identify a row. They form the key of its record. "+
		"With output=append they are optional, and only choose the partition.")
	keyOutput = connect.Optional("output", outputTable, "table keeps the last record of each row in a compacted topic. "+
		"append writes a record for each new row of a query that only inserts rows.", connect.OneOf(outputTable, outputAppend))
	keyRejects = connect.Optional("rejects.topic", "", "The topic that gets a copy of each bad or late record. Without it, such a record blocks the view.",
		connect.NullDefault())
	keyShards = connect.Optional("shards", 1, "The number of parts into which the partitions of the view's streams are divided. It cannot change.",
		connect.AtLeast(1), connect.AtMost(maxShards))
	keyPartitioner = connect.Optional("shards.partitioner", defaultPartitioner,
		"The partitioner of the producers of a sharded view's streams, by its name in librdkafka. The default is that of Java.")

	storedSettings = connect.ConfigDef{keyQuery, keyColumns, keyStoredKey, keyOutput, keyRejects, keyShards, keyPartitioner, keyEvery, keyTimeout,
		keyAdopt, keyRegistry, registryFamily}
)

// The headers of a record in the topic for rejects. It also has the key, the value and the headers of the original.
const (
	RejectViewHeader      = "millrace.view.name"
	RejectTopicHeader     = "millrace.view.topic"
	RejectPartitionHeader = "millrace.view.partition"
	RejectOffsetHeader    = "millrace.view.offset"
	RejectReasonHeader    = "millrace.view.reason"
)

// addStoredProps also adds the settings of a view that is not stored, so that Parse refuses them.
func (s Spec) addStoredProps(props map[string]string) {
	if s.Stored || s.Append {
		props["connector.class"] = StoredClass
	}
	if s.Append {
		props[keyOutput.Info().Name] = outputAppend
	}
	if s.Rejects != "" {
		props[keyRejects.Info().Name] = s.Rejects
	}
	if s.Partitioner != "" {
		props[keyPartitioner.Info().Name] = s.Partitioner
	}
	if s.Shards != 0 && s.Shards != 1 {
		props[keyShards.Info().Name] = strconv.Itoa(s.Shards)
		props["tasks.max"] = cmp.Or(props["tasks.max"], strconv.Itoa(s.Shards))
	}
}

func (s *Spec) readStoredProps(c connect.Config) {
	s.Stored, s.Append, s.Key, s.Rejects = true, keyOutput.Get(c) == outputAppend, keyStoredKey.Get(c), keyRejects.Get(c)
	if shards := keyShards.Get(c); shards > 1 {
		s.Shards = shards
	}
	if name := keyPartitioner.Get(c); name != defaultPartitioner {
		s.Partitioner = name
	}
}

func (v *View) checkStored(props map[string]string) error {
	refuse := func(key string, err error) error { return connect.KeyError{Key: key, Err: err} }
	if !v.Stored {
		for _, key := range []string{keyOutput.Info().Name, keyRejects.Info().Name, keyShards.Info().Name, keyPartitioner.Info().Name} {
			if props[key] != "" {
				return refuse(key, fmt.Errorf("only a stored view takes %s; add `stored: true` to its manifest", key))
			}
		}
		return nil
	}
	if len(v.Key) == 0 && !v.Append {
		return refuse(keyKey.Info().Name, errors.New("a view needs the columns that identify a row, unless its output is appended"))
	}
	if err := kafka.CheckTopicName(v.StateTopic()); err != nil {
		return refuse("name", fmt.Errorf("the view's state topic: %w", err))
	}
	if slices.Contains(v.Topics, v.StateTopic()) {
		return refuse(keyQuery.Info().Name, fmt.Errorf("the query reads %s, which is the view's state topic; give the view another name", v.StateTopic()))
	}
	if _, err := v.partitioner(); err != nil {
		return refuse(keyPartitioner.Info().Name, err)
	}
	if v.Rejects == "" {
		return nil
	}
	if err := kafka.CheckTopicName(v.Rejects); err != nil {
		return refuse(keyRejects.Info().Name, err)
	}
	if v.Rejects == v.Name || v.Rejects == v.StateTopic() || slices.Contains(v.Topics, v.Rejects) {
		return refuse(keyRejects.Info().Name, fmt.Errorf("the view already reads or writes %s; name another topic for its rejects", v.Rejects))
	}
	return nil
}

func (v *View) partitioner() (producer.KeyPartitioner, error) {
	if strings.TrimSpace(v.Partitioner) == "random" {
		return nil, errors.New("the partitioner is random, but shards need all records of a key in one partition")
	}
	return producer.ParsePartitioner(v.partitionerName())
}

func (s Spec) partitionerName() string { return cmp.Or(s.Partitioner, defaultPartitioner) }

func (s Spec) shardCount() int { return max(1, s.Shards) }

// StateTopic returns the topic in which the view keeps its state if it is stored.
func (s Spec) StateTopic() string { return state.TopicOf(s.Name) }

// TransactionalPrefix returns what the transactional ids of a stored view begin with. No name has a colon, so it fits no other view's ids.
func (s Spec) TransactionalPrefix() string { return "millrace-view-" + s.Name + ":" }

// TransactionalID returns the transactional id of a shard, from 0 on.
func (s Spec) TransactionalID(shard int) string { return s.TransactionalPrefix() + strconv.Itoa(shard) }

// IsStateKey reports whether a record with this key is part of a view's state, which has values of the view's sources.
func IsStateKey(key []byte) bool { return state.IsKey(key) }

// Checkpoints returns the last checkpoint of each shard, or nil if the view has no state topic. A shard that has not begun has nil.
func (s Spec) Checkpoints(ctx context.Context, client *kgo.Client) ([]*state.Checkpoint, error) {
	_, err := scan.Describe(ctx, client, s.StateTopic())
	if _, missing := errors.AsType[*scan.Missing](err); missing {
		return nil, nil
	}
	return state.Checkpoints(ctx, client, s.StateTopic())
}
