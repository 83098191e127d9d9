package mysql

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/connectors/cdc/capture"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

func shop(names string) (tables []relation) {
	for name := range strings.FieldsSeq(names) {
		tables = append(tables, relation{"shop", name})
	}
	return tables
}

// Each case begins with t and the hidden h accounted for. The listing ends with the log, and arrives before or after that is read.
func TestAListedTableIsCopiedUnlessItIsAccountedFor(t *testing.T) {
	for _, x := range []struct{ script, listed, outcome, accounted string }{
		{"BEGIN; COMMIT", "t u", "copy u", "h t u"},
		{"BEGIN; COMMIT | CREATE TABLE u (id int)", "t u", "", "h t u"},
		{"CREATE TABLE IF NOT EXISTS u (id int)", "t u", "copy u", "h t u"},
		{"CREATE TABLE x LIKE u", "t u", "copy u", "h t u"},
		{"ALTER TABLE u RENAME TO u", "t u", "copy u", "h t u"},
		{"DROP TABLE t, u", "t u", "", "h"},
		{"DROP DATABASE shop", "t u", "", ""},
		{"DROP DATABASE other", "t", "", "h t"},
		{"RENAME TABLE t TO u", "t", "copy u", "h u"},
		{"RENAME TABLE t TO x", "t", "", "h"},
		{"RENAME TABLE t TO _t_del, _t_gho TO t", "t _t_del", "", "h t _t_del"},
		{"RENAME TABLE u TO _u_del, _u_gho TO u", "u _u_del", "copy u", "h t u _u_del"},
		{"INCIDENT", "t u", "copy t, copy u", "t u"},
	} {
		for _, late := range []bool{false, true} {
			t.Run(fmt.Sprint(x.script, " ", late), func(t *testing.T) {
				b := benchOf(x.script, "snapshot.mode=when_needed")
				b.account(shop("h t")...)
				if late {
					b.outcome()
				}
				sure(0, b.observe(shop(x.listed), b.source.end))
				b.expect(t, x.outcome)
				got, want := sure(parsePosition(b.offset())).accounted, tableSet{}.with(shop(x.accounted)...)
				if !slices.Equal(got.hashes, want.hashes) || len(b.pending.tables) > 0 {
					t.Errorf("the offset has %x, want %x; pending: %v", got.hashes, want.hashes, b.pending.tables)
				}
			})
		}
	}
}

func TestOtherListsForgetTablesAndRepeatAnOpenTransaction(t *testing.T) {
	var p position
	p.adopt(lists{}, shop("h t"))
	p.Partial, p.Prepared, p.Divergences = []partialTransaction{{"a", 1}}, []preparedXA{{Empty: true}}, []divergence{{Table: shop("h")[0]}}
	p.adopt(lists{}, shop("t u"))
	if p.accounted.text != (tableSet{}).with(shop("h t")...).text || len(p.Divergences) != 1 || p.Partial == nil {
		t.Errorf("with the same lists: %+v", p)
	}
	p.adopt(lists{NotTables: "shop.h"}, shop("t u"))
	if p.accounted.text != (tableSet{}).with(shop("t")...).text || len(p.Divergences) != 0 || p.Partial != nil || p.Prepared[0].Empty {
		t.Errorf("with other lists: %+v", p)
	}
}

func TestTheOffsetShowsAMoveThatTablesArePending(t *testing.T) {
	b := benchOf("BEGIN; COMMIT")
	sure(0, b.observe(shop("t u"), b.source.end))
	before := sure(parsePosition(b.offset())).Joining
	b.outcome()
	if after := sure(parsePosition(b.offset())).Joining; !before || after {
		t.Errorf("joining is %t before the mark, and %t after it", before, after)
	}
}

func TestAPendingTableCountsAsNotCopied(t *testing.T) {
	b := benchOf("BEGIN; COMMIT")
	sure(0, b.observe(shop("u"), b.source.end))
	if len(b.Snapshot) != 0 || len(b.uncopied()) != 1 {
		t.Errorf("planned: %v, not copied: %v", b.Snapshot, b.uncopied())
	}
}

func TestAFullOffsetStopsTheStreamAndLosesNoTable(t *testing.T) {
	for _, script := range []string{"INCIDENT", "BEGIN; t ?; COMMIT", "RENAME TABLE x TO t", "CREATE TABLE t (id int)", "BEGIN; COMMIT"} {
		b := benchOf(script, "snapshot.mode=when_needed")
		b.Lists = &lists{Tables: strings.Repeat("t", capture.OffsetBytes)}
		sure(0, b.observe(shop("u"), b.source.end))
		if err := b.readAll(); !errors.Is(err, errOffsetFull) || len(b.Snapshot) > 0 || b.accounted.text != "" {
			t.Errorf("%s: got %v, the jobs %v and the tables %x", script, err, b.Snapshot, b.accounted.hashes)
		}
	}
}

func TestADeniedCopyIsGivenUpOnlyIfItsNameIsGone(t *testing.T) {
	b := benchOf("RENAME TABLE t TO tmp, u TO t, tmp TO u")
	b.expect(t, "copy tmp, copy t, copy u")
	for _, j := range b.Snapshot {
		if got := b.givesUp(j, &mywire.Error{Number: tableDenied}); got != (j.Table.Name == "tmp") || b.givesUp(j, errLocked) {
			t.Errorf("%s: %t", j.Table, got)
		}
	}
}

func TestATableThatJoinsWithoutACopyIsNamed(t *testing.T) {
	b := benchOf("BEGIN; COMMIT", "snapshot.include.collection.list=shop.t")
	sure(0, b.observe(shop("t u"), b.source.end))
	b.expect(t, "copy t")
	if got := b.warnings.String(); !strings.Contains(got, "tables=shop.u\n") {
		t.Errorf("warnings: %q", got)
	}
}

func TestOnlyAListingThatReachesAnotherServerEndsTheSession(t *testing.T) {
	var l lister
	if err := l.classifyError(errors.New("denied")); err != nil || l.finding == "" {
		t.Errorf("got %v and the finding %q", err, l.finding)
	}
	if err := l.classifyError(errOtherServer); !temporary(err) {
		t.Errorf("got %v", err)
	}
}
