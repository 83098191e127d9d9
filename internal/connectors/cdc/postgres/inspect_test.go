package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

func TestWhenASlotIsAFinding(t *testing.T) {
	c, err := Source.Config.Parse(map[string]string{"database.hostname": "db.test", "database.user": "u", "database.dbname": "d", "topic.prefix": "p"})
	if err != nil {
		t.Fatal(err)
	}
	for name, row := range map[string]struct {
		slot slot
		want finding.Code
	}{
		"small":                  {slot{retained: 1e9}, ""},
		"far from its limit":     {slot{retained: 1e9, headroom: new(int64(2e9))}, ""},
		"large":                  {slot{retained: 6e9}, finding.CaptureSlotGrows},
		"beyond half its limit":  {slot{retained: 2e9, headroom: new(int64(1e9))}, finding.CaptureSlotAtRisk},
		"large, and nearly lost": {slot{retained: 6e9, headroom: new(int64(1e9))}, finding.CaptureSlotAtRisk},
		"lost":                   {slot{lost: true}, finding.CaptureSlotAtRisk},
	} {
		var r connect.Report
		var got finding.Code
		row.slot.describe(c, &r)
		for _, condition := range r.Conditions {
			got += finding.Code(condition.Code)
		}
		if got != row.want {
			t.Errorf("%s: %q, want %q", name, got, row.want)
		}
	}
}

func TestAnIdleSlotIsReportedBeforeItsTimeout(t *testing.T) {
	for s, atRisk := range map[slot]bool{{idleSeconds: 99}: false, {idleSeconds: 29, maxIdleSeconds: 60}: false, {idleSeconds: 31, maxIdleSeconds: 60}: true} {
		var r connect.Report
		s.describe(configOf(), &r)
		if (len(r.Conditions) == 1 && strings.Contains(r.Conditions[0].Text, "idle_replication_slot_timeout")) != atRisk {
			t.Errorf("%+v: %+v", s, r)
		}
	}
}

func TestADeferrablePrimaryKeyIsRefusedAndReported(t *testing.T) {
	for _, c := range []struct{ immediate, ownKey, want bool }{{false, false, true}, {true, false, false}, {false, true, false}} {
		s := serverInfo{tables: shop(), slotFree: true, superuser: true, publication: &publication{}}
		a := s.tables[0]
		a.published, a.identity, a.primary, a.keyed, a.ownKey = true, "FULL", []string{"id"}, c.immediate, c.ownKey
		for _, text := range []string{fmt.Sprint(s.checkStreaming(configOf())), fmt.Sprint(s.findings(configOf()))} {
			if strings.Contains(text, "s.a: a DEFERRABLE primary key") != c.want {
				t.Errorf("%+v: %s", c, text)
			}
		}
	}
}
