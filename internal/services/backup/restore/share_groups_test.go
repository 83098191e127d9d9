package restore_test

import (
	"testing"

	"github.com/millrace-io/millrace/internal/admin/groups"
	"github.com/millrace-io/millrace/internal/client/offsets"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

// A partition without a start offset gives the backup the same response as one whose share coordinator is unavailable.
func TestAPointKeepsTheShareOffsetsThatTheSourceDoesNotReport(t *testing.T) {
	t.Parallel()
	s, dir := furnished(t), t.TempDir()
	s.backUp(dir)
	jobs := &groups.Group{Name: "jobs", Type: groups.Share}
	says(t, must(groups.Commit(s.ctx, s.admin, jobs, offsets.Map{{Topic: "orders"}: kafka.NoOffset})), `^\[\]$`)
	b := s.backUp(dir)
	point := must(b.Point(s.ctx, b.Points[len(b.Points)-1].Number))
	if point.Kind != format.Exact {
		t.Errorf("the point is %s", point.Kind)
	}
	says(t, point.Groups, `jobs true \[\{orders 0 1 `)
}
