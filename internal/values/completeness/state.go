// Package completeness decides whether the records of a captured topic add up to the rows of its table.
//
// A break is a change of a table that its topic lacks, such as a TRUNCATE without a truncate event. The source describes the breaks of
// a table in a [State]. It publishes that in two places, neither of which changes a key, a value or a schema:
//
//   - From the first break on, each record of the table has the state in [Header]. Compaction can therefore not remove it.
//   - The compacted topic [Topic] has the last state of each table, because no record may follow a break or the snapshot of an empty table.
//
// A reader gives both to a [Check]. The table is incomplete from a break until the end of a whole snapshot that has begun after it.
// If the break has removed rows, the keys without a record since the beginning of that snapshot are no longer in the table. Several
// sources may share a topic, so each record names its [Writer], and a snapshot concerns only the rows of its own:
//
//	records   ── epoch 0 ──┬── epoch 0, open ──┬── epoch 7, open ──┬── epoch 7, floor 7 ──▸
//	                     break          a snapshot begins       it ends
package completeness

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// Header is the header of a record that has the text of a State.
const Header = "__millrace.break"

// Kinds is a set of the kinds of break.
type Kinds uint8

// The kinds.
const (
	Changed   Kinds = 1 << iota // DDL has changed the names or the values of columns in existing rows
	Retyped                     // DDL has converted the values of existing rows, and has not just widened a type
	Missing                     // the topic lacks rows
	Removed                     // rows were removed for another reason than the next two
	Truncated                   // TRUNCATE has removed rows
	Dropped                     // a partition was dropped or detached

	// Removals are the kinds after which a topic has rows that its table lacks.
	Removals = Removed | Truncated | Dropped
)

var kinds = []struct{ name, effect string }{
	{"changed", "a schema change has affected existing rows"},
	{"retyped", "a change of type has converted existing rows"},
	{"missing", "rows were never sent, or were deleted with the topic"},
	{"removed", "rows may have been removed without delete events"},
	{"truncated", "the table or one of its partitions was truncated"},
	{"dropped", "a partition was dropped or detached"},
}

func (k Kinds) String() string {
	var names []string
	for i, kind := range kinds {
		if k&(1<<i) != 0 {
			names = append(names, kind.name)
		}
	}
	return strings.Join(names, ",")
}

// Describe says in one clause for each kind what has happened.
func (k Kinds) Describe() string {
	var effects []string
	for i, kind := range kinds {
		if k&(1<<i) != 0 {
			effects = append(effects, kind.effect)
		}
	}
	return strings.Join(effects, ", and ")
}

// MarshalText implements encoding.TextMarshaler.
func (k Kinds) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. A kind of a later release counts as Missing.
func (k *Kinds) UnmarshalText(text []byte) error {
	*k = 0
	for name := range strings.FieldsFuncSeq(string(text), func(c rune) bool { return c == ',' }) {
		found := Missing
		for i, kind := range kinds {
			if kind.name == name {
				found = 1 << i
			}
		}
		*k |= found
	}
	return nil
}

// State describes the breaks of a table. Its text is a stored format, whose names and values are escaped as in a URL. Readers ignore
// the fields that they do not know:
//
//	v1 topic=shop.public.orders table=public.orders writer=5d41402a.7d793037a076.9e107d9d since=1798790000000 version=1798797637779 epoch=0 floor=0
//	open=changed column=state
type State struct {
	Topic, Table string
	Writer       Writer
	// Since is when the connector began to name itself in its records. Heir says that it had an offset then, as after an upgrade.
	Since int64
	Heir  bool
	// Version rises with each change of the state. Like Epoch and Floor, it is a time in milliseconds, by the connector's clock.
	Version int64
	// Epoch is the beginning of the last snapshot that has followed a break, or 0.
	Epoch int64
	// Floor is the epoch of the last complete snapshot that has followed a removal, or 0. The rows of earlier epochs are gone.
	Floor int64
	// Open has the breaks that no complete snapshot has followed.
	Open Kinds
	// Columns has all columns that the open breaks affect, or is nil if these may affect any.
	Columns []string
	// Shared says that the topic also has the records of other tables of the writer, so that Floor does not apply to all its keys.
	Shared bool
}

const formatVersion = "v1"

func (s State) String() string {
	text := fmt.Appendf(nil, "%s topic=%s table=%s writer=%s since=%d version=%d epoch=%d floor=%d", formatVersion, url.QueryEscape(s.Topic),
		url.QueryEscape(s.Table), url.QueryEscape(string(s.Writer)), s.Since, s.Version, s.Epoch, s.Floor)
	if s.Heir {
		text = append(text, " heir=true"...)
	}
	if s.Open != 0 {
		text = fmt.Appendf(text, " open=%s", s.Open)
	}
	for _, column := range s.Columns {
		text = fmt.Appendf(text, " column=%s", url.QueryEscape(column))
	}
	if s.Shared {
		text = append(text, " shared=true"...)
	}
	return string(text)
}

// MarshalText implements encoding.TextMarshaler.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *State) UnmarshalText(text []byte) (err error) {
	*s, err = Parse(string(text))
	return err
}

// Parse reads the text of a state.
func Parse(text string) (s State, _ error) {
	rest, known := strings.CutPrefix(text, formatVersion+" ")
	if !known {
		return s, errors.New("the description of a table's breaks has an unknown format")
	}
	for field := range strings.FieldsSeq(rest) {
		name, escaped, _ := strings.Cut(field, "=")
		value, err := url.QueryUnescape(escaped)
		if err == nil {
			err = s.set(name, value)
		}
		if err != nil {
			return State{}, fmt.Errorf("the description of a table's breaks has an invalid field %.40q", name)
		}
	}
	return s, nil
}

func (s *State) set(name, value string) (err error) {
	switch name {
	case "topic":
		s.Topic = value
	case "table":
		s.Table = value
	case "writer":
		s.Writer = Writer(value)
	case "since":
		s.Since, err = strconv.ParseInt(value, 10, 64)
	case "heir":
		s.Heir = value == "true"
	case "version":
		s.Version, err = strconv.ParseInt(value, 10, 64)
	case "epoch":
		s.Epoch, err = strconv.ParseInt(value, 10, 64)
	case "floor":
		s.Floor, err = strconv.ParseInt(value, 10, 64)
	case "open":
		err = s.Open.UnmarshalText([]byte(value))
	case "column":
		s.Columns = append(s.Columns, value)
	case "shared":
		s.Shared = value == "true"
	}
	return err
}
