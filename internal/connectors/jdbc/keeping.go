package jdbc

import (
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// Keeping says how a sink keeps the rows of a captured table.
type Keeping struct {
	// Upserts says that a record replaces the row of its key, so that a snapshot repeats no row.
	Upserts            bool
	Deletes, Truncates bool
	// Exclusive says that the user has declared that only the sink writes to its tables.
	Exclusive bool
}

// KeepingOf reads the stored configuration of a connector. It returns the zero value for anything but a JDBC sink.
func KeepingOf(class string, props map[string]string) Keeping {
	is := func(key connect.Setting, values ...string) bool {
		return slices.Contains(values, strings.ToLower(strings.TrimSpace(props[key.Info().Name])))
	}
	upserts := is(insertMode, "upsert", "update")
	switch class {
	case Sink.Class:
		return Keeping{Upserts: upserts && !is(keyMode, "kafka"), Deletes: is(deleteEnabled, "true")}
	case debeziumClass:
		return Keeping{Upserts: upserts && !is(primaryMode, "kafka"), Deletes: is(applyDeletes, "true"), Truncates: is(applyTruncates, "true"),
			Exclusive: is(exclusiveTables, "true")}
	}
	return Keeping{}
}
