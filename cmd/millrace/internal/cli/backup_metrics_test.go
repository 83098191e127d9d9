package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/services/backup"
	"github.com/millrace-io/millrace/internal/system/metrics"
)

func TestTheReferenceHasTheMetricsOfTheBackup(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/backup-metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	var served, rows strings.Builder
	metrics.Write(&served, new(backup.Metrics).Families()...)
	for _, m := range regexp.MustCompile(`# HELP (\w+) (.*)\n# TYPE \w+ (\w+)\n\w+\{?(\w*)`).FindAllStringSubmatch(served.String(), -1) {
		rows.WriteString("| `" + m[1] + "` | " + m[3] + " | " + m[4] + " | " + m[2] + " |\n")
	}
	if _, table, _ := strings.Cut(string(page), "---|\n"); table != rows.String() {
		t.Errorf("the table of backup-metrics.md should have the rows\n%s", &rows)
	}
}
