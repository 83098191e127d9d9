package task

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// A sink's settings hide (mask or exclude) fields by name, and records do not say that a column was renamed. If one schema change removes a hidden
// field and adds another, the new field may have the hidden values. The task then fails until its settings hide the new field, or confirm that it
// may be written (see withheldAdvice).

// fieldHistory has the versions of a source table's field list that a sink has accepted. Its JSON is stored in KeySchemas, under historyPrefix and
// layoutKey.
type fieldHistory struct {
	Latest []string `json:"latest"` // the fields of the newest version
	// Versions has a hash of the fields of each accepted version. It prevents this sequence: 1. the user confirms a new field, 2. another
	// partition still has the former version, 3. the next record of the first partition stops the task again.
	Versions []uint32 `json:"versions"`
}

const (
	historyPrefix = "fields of "
	maxVersions   = 64
)

// fieldsVersion identifies the fields of a table's record: by its schema, or by a hash of their names if it has none.
type fieldsVersion struct {
	tableVersion
	names uint64
}

var namesSeed = maphash.MakeSeed()

// versionOf reports false for a record that does not show all fields of its table. Without a schema, only a change event does.
func versionOf(r *connect.Record) (version fieldsVersion, known bool) {
	if r.Value.Schema != nil {
		return fieldsVersion{tableVersion: tableVersion{tableOf(r), r.Value.Schema}}, r.Value.Type() == connect.TypeStruct
	}
	columns := schemalessRow(r.Value.Value)
	for _, column := range columns {
		version.names += maphash.String(namesSeed, column.Key.Str())
	}
	version.table = envelope.OriginOf(r.Value.Value)
	return version, len(columns) > 0 && version.table[2] != ""
}

// schemalessRow returns the columns of a change event without a schema.
func schemalessRow(event connect.Value) []connect.Entry {
	row, _ := event.Field("after")
	if row.IsNull() {
		row, _ = event.Field("before")
	}
	return row.Entries()
}

// identifiesTable reports whether records with the same layoutKey are of one table. A topic that merges tables alternates between schemas,
// which would look like renames. Converters give some schemas a name that says nothing.
func identifiesTable(v tableVersion) bool {
	return v.table[2] != "" || !slices.Contains([]string{"", "Value"}, v.schema.Name()) && !strings.Contains(v.schema.Name(), "ConnectDefault")
}

// checkRenames takes a record before and after its transforms. It returns an error if the record may have a hidden field under a new name.
// stored is the result of lookUp: a column that it withholds is not written either.
func (g *withholder) checkRenames(ctx context.Context, stored *storedTable, mark connect.Mark, original connect.Record, record *connect.Record) error {
	if g.hidden == nil || g.KeySchemas == nil {
		return nil
	}
	version, known := versionOf(&original)
	if !known || g.accepted[version] || !identifiesTable(version.tableVersion) {
		return nil
	}
	key, fields := historyPrefix+layoutKey(&original, version.table), fieldNames(original.Value)
	var history fieldHistory
	_ = json.Unmarshal([]byte(g.KeySchemas.Load(key)), &history) // the first record of a table has none
	if hash := crc32.ChecksumIEEE([]byte(strings.Join(fields, "\x00"))); !slices.Contains(history.Versions, hash) {
		gone, exposed := g.renameCandidates(history.Latest, fields, original, record)
		exposed = slices.DeleteFunc(exposed, func(name string) bool { return stored != nil && slices.Contains(stored.withheld, name) })
		if len(exposed) > 0 {
			return fmt.Errorf("record %s lacks the fields %q, which the sink hides, and has the new fields %q, which may have the same "+
				"values. %s", mark, gone, exposed, withheldAdvice(exposed[0]))
		}
		history = fieldHistory{fields, append(history.Versions[max(0, len(history.Versions)-maxVersions+1):], hash)}
		entry, _ := json.Marshal(history) // strings and numbers
		if err := g.KeySchemas.Store(ctx, key, string(entry)); err != nil {
			return fmt.Errorf("storing the fields of record %s: %w", mark, err)
		}
	}
	if g.accepted == nil {
		g.accepted = map[fieldsVersion]bool{}
	}
	g.accepted[version] = true
	return nil
}

// renameCandidates returns the hidden fields that a record has lost, and the new fields that the sink would write. Both are nil if the
// sink hides a new field for each lost one.
func (g *withholder) renameCandidates(before, now []string, original connect.Record, record *connect.Record) (gone, exposed []string) {
	hidden, successors := g.hiddenIn(original), 0
	for _, name := range before {
		if !slices.Contains(now, name) && namesField(hidden, record.Topic, name) {
			gone = append(gone, name)
		}
	}
	for _, name := range now {
		switch {
		case slices.Contains(before, name):
		case namesField(hidden, record.Topic, name):
			successors++
		case original.Value.Schema == nil && g.leavesOutOfMap(record, name):
		case !g.confirms(record, name) && !g.ignores(record, name) && !g.leavesOut(record, name):
			exposed = append(exposed, name)
		}
	}
	if len(gone) <= successors || exposed == nil {
		return nil, nil
	}
	return gone, exposed
}

// fieldNames returns the sorted names of the fields of a record's row.
func fieldNames(value connect.Datum) (names []string) {
	if value.Schema == nil {
		for _, column := range schemalessRow(value.Value) {
			names = append(names, column.Key.Str())
		}
	} else {
		for _, f := range rowSchema(value.Schema).Fields() {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	return names
}
