package mysql

import (
	"context"
	"errors"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

var takeover = connect.Optional("debezium.takeover", false,
	"Whether the task may resume from an offset of Debezium, whose schema history then goes out of date. millrace connect move sets it.")

var errOfDebezium = errors.New("the offset is Debezium's, and its history of schemas would go out of date here. " +
	"Start a worker of Apache Kafka for this connector, or set debezium.takeover=true to run it here from now on")

// MayBeDebeziums reports whether Debezium may keep a history of schemas for a connector. A rebalance must not move such a connector: back
// on Java, it would read rows with the columns of before.
func MayBeDebeziums(c connect.Config) bool {
	for key := range c.Map() {
		if strings.HasPrefix(key, "schema.history.internal") || strings.HasPrefix(key, "database.history") {
			return !takeover.Get(c)
		}
	}
	return false
}

// openOwn fails for a connector that has come here only because its group has no worker of Apache Kafka at the moment.
func openOwn(ctx context.Context, c connect.Config, host *connect.SourceContext) (connect.SourceTask, error) {
	stored := host.Partition(connect.Fields{"server": envelope.TopicPrefix.Get(c)}).Stored()
	if stored["ts_sec"] != nil && stored["millrace"] == nil && MayBeDebeziums(c) { // a user sets only file and pos
		return nil, errOfDebezium
	}
	return open(ctx, c, host)
}
