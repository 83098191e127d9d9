package capture

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/envelope"
)

// The settings for DDL that changes rows without change events.
var (
	MigrationMode = connect.Optional("schema.change.handling.mode", "warn",
		"What follows DDL that changes or removes existing rows: a finding (warn), an incremental snapshot or a truncate event (snapshot), "+
			"or nothing (ignore). If it is not set, a snapshot also follows where a sink or a view needs one. Debezium lacks this key.",
		connect.AnyCase("warn", "snapshot", "ignore"))
	MigrationRows = connect.Optional("schema.change.snapshot.max.rows", 1_000_000,
		"A table with more rows gets a finding in place of that snapshot. Debezium lacks this key.", connect.AtLeast(0))
)

// ErrNotAutomatic ends an automatic job before its first row. The divergence that has caused the job then becomes a finding.
var ErrNotAutomatic = errors.New("the table has no key that orders its rows, has more rows than schema.change.snapshot.max.rows, " +
	"or takes too long to count")

// Resnapshots reports whether the settings allow an automatic snapshot of a table after DDL.
func Resnapshots(c connect.Config, mode Mode, table string) bool {
	return MigrationMode.Get(c) == "snapshot" && allowsSnapshot(c, mode, table)
}

// allowsSnapshot reports whether the settings of snapshots ask for all rows of a table.
func allowsSnapshot(c connect.Config, mode Mode, table string) bool {
	if !mode.Copies || OverrideOf(c, table) != "" {
		return false
	}
	listed, err := envelope.ParsePatterns(strings.NewReplacer(`"`, "", "`", "").Replace(SnapshotTables.Get(c)))
	named, _ := listed.Match(table) // after an error the table gets a finding
	return err == nil && (named || len(listed) == 0)
}

// Diverged adds a divergence, unless the user has turned these off.
func (c *Snapshots[ID]) Diverged(config connect.Config, table ID, cause Cause, at fmt.Stringer) {
	c.DivergedBy(config, table, cause, at, breakOf(cause))
}

// DivergedBy is Diverged with a break that is known more exactly.
func (c *Snapshots[ID]) DivergedBy(config connect.Config, table ID, cause Cause, at fmt.Stringer, b Break) {
	c.Breaks.Note(table, b)
	c.addWithinLimit(config, Divergence[ID]{Table: table, Cause: cause, At: at.String()})
}

func (c *Snapshots[ID]) addWithinLimit(config connect.Config, d Divergence[ID]) {
	const maxDivergences = 500 // keeps space in the offset, and is far beyond what is described
	if MigrationMode.Get(config) != "ignore" && (len(c.Divergences) < maxDivergences+len(c.Held) || c.HasDivergence(d.Table, d.Cause)) {
		c.AddBreak(d, Break{})
	}
}

// NoteLoss adds a divergence if the last row that w has decoded lacks a value, or gives no record because of a masked key.
// A divergence that a running snapshot would clear is renewed.
func (c *Snapshots[ID]) NoteLoss(config connect.Config, table ID, w *envelope.Writer) {
	if d := (Divergence[ID]{Table: table, Cause: MaskedKey}); w.KeyError() != nil && !slices.Contains(c.Divergences, d) {
		c.AddDivergence(d)
	}
	if d := (Divergence[ID]{Table: table, Cause: LostValues}); w.LacksValues() && !slices.Contains(c.Divergences, d) {
		c.addWithinLimit(config, d)
	}
}

// Resnapshot plans an automatic snapshot, unless a snapshot of the whole table has yet to begin, or it is withheld.
func (c *Snapshots[ID]) Resnapshot(table ID) {
	serves := func(j Job[ID]) bool { return j.Table == table && !j.Narrowed() && j.AtStart() }
	if !slices.ContainsFunc(c.Snapshot, serves) && !slices.ContainsFunc(c.Incremental, serves) && !c.withholdsAfterDDL(table) {
		c.Incremental = append(c.Incremental, Job[ID]{Table: table, Automatic: true})
	}
}

// NameSet is an immutable set of the hashes of names, 4 bytes each. It keeps the latest maxNames. Offsets have it in base64.
type NameSet []byte

const maxNames = 4096

// HashName returns the hash of a qualified name. It is part of stored offsets.
func HashName(parts ...string) uint32 { return crc32.ChecksumIEEE([]byte(strings.Join(parts, "\x00"))) }

// ExtendHash returns the hash that HashName gives for one more part.
func ExtendHash(hash uint32, part string) uint32 {
	return crc32.Update(hash, crc32.IEEETable, []byte("\x00"+part))
}

func (s NameSet) index(hash uint32) int {
	for at := 0; at+4 <= len(s); at += 4 {
		if binary.BigEndian.Uint32(s[at:]) == hash {
			return at
		}
	}
	return -1
}

// Has reports whether the set has a hash.
func (s NameSet) Has(hash uint32) bool { return s.index(hash) >= 0 }

// With returns the set with a hash.
func (s NameSet) With(hash uint32) NameSet {
	if s.Has(hash) {
		return s
	}
	s = binary.BigEndian.AppendUint32(slices.Clip(s), hash)
	return s[max(0, len(s)-4*maxNames):]
}

// Without returns the set without a hash.
func (s NameSet) Without(hash uint32) NameSet {
	if at := s.index(hash); at >= 0 {
		return slices.Concat(s[:at], s[at+4:])
	}
	return s
}
