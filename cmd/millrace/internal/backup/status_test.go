package backup

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/services/backup/format"
)

func TestAnExactPointBeforeTheKeptOnesIsNoRange(t *testing.T) {
	exact, loose := format.Header{Number: 1, Time: time.Unix(0, 0)}, format.Header{Number: 9, Kind: format.Loose, Time: time.Now()}
	var out strings.Builder
	printStatus(&out, &backup.Status{Exact: exact, Oldest: loose, Loose: loose, Newest: loose}, exact)
	if !strings.HasPrefix(out.String(), "Restorable  1970-01-01T00:00:00Z (") {
		t.Error(out.String())
	}
}
