package link

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/cmd/millrace/internal/command"
	"github.com/millrace-io/millrace/internal/client/links"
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
