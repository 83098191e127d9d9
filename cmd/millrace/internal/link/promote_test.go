package link

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/admin/links"
)

func TestAPromotionThatLeavesRecordsBehindFails(t *testing.T) {
	for _, json := range []bool{false, true} {
		for _, lost := range []bool{false, true} {
			var out strings.Builder
			p := &links.Promotion{Topics: []string{"orders"}, Findings: []links.Finding{{Text: "the finding", Blocks: lost, Lasts: lost}}}
			if err := printPromotion(&out, command.OutputFlag{JSON: json}, p); (err != nil) != lost || !strings.Contains(out.String(), "the finding") {
				t.Errorf("with a loss %v: %v after %s", lost, err, &out)
			}
		}
	}
}

func TestAnUnknownNumberOfGroupsIsNotPrintedAsZero(t *testing.T) {
	var out strings.Builder
	err := printPromotion(&out, command.OutputFlag{}, &links.Promotion{Topics: []string{"orders"}, GroupsUnknown: true})
	if err != nil || !strings.Contains(out.String(), "groups not counted") {
		t.Errorf("the promotion printed %q, %v", &out, err)
	}

	status := &links.Status{Problem: "the source is lost", GroupPatterns: ".*", Topics: []links.Topic{{Topic: "orders"}}}
	for want, synced := range map[string]*int64{"-": nil, "0": new(int64(1000))} {
		out.Reset()
		status.SyncedMs = synced
		printLinkStatus(&out, status, false)
		if !strings.HasSuffix(strings.TrimSpace(out.String()), " "+want) {
			t.Errorf("want %s in the column GROUPS of:\n%s", want, &out)
		}
	}
}
