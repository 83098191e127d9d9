package capture

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// The settings that mean the same for each database.
var (
	SnapshotData = connect.Optional("snapshot.mode.configuration.based.snapshot.data", false,
		"Whether snapshot.mode=configuration_based takes a snapshot of the tables.")
	SnapshotStream = connect.Optional("snapshot.mode.configuration.based.start.stream", false, "Whether snapshot.mode=configuration_based streams changes.")
	SnapshotOnGap  = connect.Optional("snapshot.mode.configuration.based.snapshot.on.data.error", false,
		"Whether snapshot.mode=configuration_based takes a snapshot after a part of the WAL or binlog was lost.")
	SnapshotTables = connect.Optional("snapshot.include.collection.list", "",
		"The captured tables to include in a snapshot, as regular expressions for SCHEMA.TABLE. Empty: all.",
		envelope.CheckPatterns)
	Overrides = connect.Optional("snapshot.select.statement.overrides", []string(nil),
		"The tables, as SCHEMA.TABLE, whose snapshot uses a custom query.")
	SnapshotDelay = connect.Optional("snapshot.delay.ms", time.Duration(0), "The delay before the initial snapshot.", connect.AtLeast(0))
	SignalTable   = connect.Optional("signal.data.collection", "", "The signaling table, as SCHEMA.TABLE. Rows inserted into it trigger snapshots.")
	ChunkRows     = connect.Optional("incremental.snapshot.chunk.size", 1024, "The maximum number of rows that an incremental snapshot reads at once.",
		connect.AtLeast(1))
	HeartbeatInterval = connect.Optional("heartbeat.interval.ms", time.Duration(0),
		"How often a record goes to the heartbeat topic. 0: never. The offset advances without heartbeats.", connect.AtLeast(0))
	HeartbeatQuery = connect.Optional("heartbeat.action.query", "", "SQL that runs with each heartbeat.")
	BatchRecords   = connect.Optional("max.batch.size", 2048, "The number of records that completes a batch for the worker.",
		connect.AtLeast(1))
)

// Mode says when snapshot.mode asks for a snapshot, and whether the log is streamed.
type Mode struct {
	Copies  bool // take a snapshot when the connector first starts
	Always  bool // take one whenever the task starts
	OnGap   bool // take one when changes are missing from the log
	Streams bool
}

// ModeOf returns the meaning of a value of snapshot.mode.
func ModeOf(c connect.Config, name string) Mode {
	switch name {
	case "always":
		return Mode{Copies: true, Always: true, OnGap: true, Streams: true}
	case "when_needed":
		return Mode{Copies: true, OnGap: true, Streams: true}
	case "no_data", "never", "schema_only", "recovery", "schema_only_recovery":
		return Mode{Streams: true}
	case "initial_only":
		return Mode{Copies: true}
	case "configuration_based":
		return Mode{Copies: SnapshotData.Get(c), OnGap: SnapshotOnGap.Get(c), Streams: SnapshotStream.Get(c)}
	}
	return Mode{Copies: true, Streams: true}
}

// OverrideOf returns the user's query for a table, or "".
func OverrideOf(c connect.Config, table string) string {
	for _, name := range Overrides.Get(c) {
		if name == table || strings.ReplaceAll(name, `"`, "") == table || strings.ReplaceAll(name, "`", "") == table {
			query, _ := c.Lookup(Overrides.Info().Name + "." + name)
			return strings.TrimSpace(query)
		}
	}
	return ""
}

// CheckOverrides returns an error for each table of Overrides that has no query.
func CheckOverrides(c connect.Config) (all []connect.KeyError) {
	key := Overrides.Info().Name
	for _, name := range Overrides.Get(c) {
		if OverrideOf(c, name) == "" {
			all = append(all, connect.KeyError{Key: key, Err: fmt.Errorf("%s.%s is missing", key, name)})
		}
	}
	return all
}

// CheckOffsets checks the offsets that a user sets.
func CheckOffsets[P any](c connect.Config, at map[*connect.Partition]connect.Fields, parse func(connect.Fields) (P, error)) error {
	for partition, f := range at {
		if f == nil {
			continue
		}
		if prefix := envelope.TopicPrefix.Get(c); len(partition.Fields()) != 1 || partition.Fields().Text("server") != prefix {
			return fmt.Errorf(`the partition must be {"server": %q}`, prefix)
		}
		if _, err := parse(f); err != nil {
			return err
		}
	}
	return nil
}

// SnapshotUnfinished reports whether Debezium's fields of an offset say that the first snapshot is not complete.
func SnapshotUnfinished(f connect.Fields) bool {
	return (f["snapshot"] == true || f["snapshot"] == "INITIAL") && f["snapshot_completed"] != true && f["last_snapshot_record"] != true
}
