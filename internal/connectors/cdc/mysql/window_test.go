package mysql

import (
	"strings"
	"testing"
	"time"
)

// copyWithoutKey makes one pass over shop.t: the log has some changes, and the query finds some rows.
func (b *bench) copyWithoutKey(number int, changes, rows string) {
	b.currentWindow(b.at)
	b.source.log(number, strings.Split("BEGIN; "+changes+"COMMIT", "; ")...)
	for _, e := range b.source.events {
		if e.Table != nil {
			e.Table.Key = nil
		}
	}
	c := &chunk{rowBatch: rowBatch{last: true}, definition: sure(b.definition(b.window.job.Table, nil))}
	c.definition.key = nil
	for row := range strings.FieldsSeq(rows) {
		c.add(eventOf("t - "+row, "").After)
	}
	sure(0, b.readAll())
	sure(b.merge(c))
}

func TestACopyWithoutAKeyLosesNoRowAndRevivesNone(t *testing.T) {
	const byID, overrides = "message.key.columns=shop.t:id", " snapshot.select.statement.overrides"
	for name, c := range map[string]struct{ passes, settings, want, finding string }{
		"quiet":          {passes: "/1=1 1=1", want: "r 1=1, r 1=1"},
		"distinct":       {passes: "t 1=1 -; t 2=2 2=3; /1=1 2=2 2=4 | /2=3 2=4", want: "d 1=1, u 2=3, r 2=4"},
		"equal":          {passes: "t 1=1 -; /1=1 1=1 | /1=1 1=1", want: "d 1=1, r 1=1, r 1=1"},
		"come and gone":  {passes: "t - 1=1; t 1=1 -; /1=1 | /1=1", want: "c 1=1, d 1=1, r 1=1"},
		"in both passes": {passes: "t 1=1 -; /1=1 | t 1=1 -; /1=1", want: "d 1=1, d 1=1, divergence t", finding: "may lack"},
		"shared key":     {passes: "t - 1=3; /1=1 1=2", settings: byID, want: "c 1=3, r 1=1, r 1=2"},
		"signed zero":    {passes: "t 1=-0 1=3; /1=0 | /1=3", settings: byID, want: "u 1=3"},
		"skipped update": {passes: "t 1=1 1=2; t 1=2 -; /1=1 | /", settings: byID + " skipped.operations=u", want: "d 1=2"},
		"equal records": {passes: "t 1=01 1=1; t 1=1 -; /1=01 | /", settings: byID + " skip.messages.without.change=true", // as with a mask
			want: "d 1=1"},
		"own query": {passes: "t 1=1 -; t - 2=1; /1=0 2=0 | /2=0 2=0", settings: byID + overrides + "=shop.t" + overrides + ".shop.t=q",
			want: "d 1=1, c 2=1, r 2=0, r 2=0"},
	} {
		t.Run(name, func(t *testing.T) {
			b := benchOf("BEGIN; COMMIT", strings.Fields(c.settings)...)
			b.Snapshot = []job{{Table: relation{"shop", "t"}}}
			for i, pass := range strings.Split(c.passes, " | ") {
				changes, rows, _ := strings.Cut(pass, "/")
				b.copyWithoutKey(i+2, changes, rows)
			}
			b.expect(t, c.want)
			if got := b.findingsAfterARestart(); !strings.Contains(got, c.finding) {
				t.Errorf("findings: %q", got)
			}
		})
	}
}

func TestOnlyDDLThatMayChangeATableInterruptsItsCopy(t *testing.T) {
	for script, want := range map[string]bool{
		"CREATE TABLE IF NOT EXISTS t (id int)": false, "CREATE OR REPLACE TABLE t (id int)": true, "ALTER TABLE t FORCE": true,
	} {
		b := benchOf(script)
		b.Snapshot = []job{{Table: shop("t")[0]}}
		w := b.currentWindow(b.at)
		sure(0, b.readAll())
		if w.interrupted != want || (b.window == nil) != want {
			t.Errorf("%s: the window is %+v", script, b.window)
		}
	}
}

func TestACopyThatKeepsBeginningAgainPausesAndIsAFinding(t *testing.T) {
	for name, c := range map[string]struct {
		after           []string
		writes, rotates bool
		want            time.Duration
	}{
		"no chunk":      {want: time.Second},
		"without GTIDs": {rotates: true, want: time.Hour},
		"repeated rows": {writes: true, want: time.Hour},
		"progress":      {after: []string{"1"}, writes: true, rotates: true},
	} {
		b, r := benchOf("BEGIN; COMMIT"), shop("t")[0]
		b.Snapshot = []job{{Table: r}}
		var s interruptions
		var pause time.Duration
		for range 70 {
			w := b.currentWindow(b.at)
			if c.writes {
				sure(b.merge(&chunk{rowBatch: rowBatch{after: c.after}, definition: sure(b.definition(r, nil))}))
			}
			b.invalidateChunk(r)
			pause = s.note(w, c.rotates)
		}
		if pause != c.want || (s.finding(r) != "") != (c.want > 0) || s.finding(shop("u")[0]) != "" {
			t.Errorf("%s: the pause is %s, and the finding %q", name, pause, s.finding(r))
		}
	}
}
