package logstash

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

func TestZonesOfMachines(t *testing.T) {
	dir := t.TempDir()
	copied, link := filepath.Join(dir, "copied"), filepath.Join(dir, "link")
	// A TZif file with the counts of one zone and of four letters, and that zone: 19,800 seconds east.
	data := "TZif" + string(make([]byte, 32)) + "\x00\x00\x00\x01\x00\x00\x00\x04" + "\x00\x00\x4d\x58\x00\x00IST\x00"
	if err := os.WriteFile(copied, []byte(data), 0o600); err != nil {
		t.Fatal(err)
	}
	linkErr := os.Symlink("../usr/share/zoneinfo/Asia/Tokyo", link)
	testrun.Needs(t, "symbolic links", linkErr == nil)
	for _, c := range []struct {
		tz, want string
		warns    bool
	}{
		{"", "", false}, {"UTC", "", false}, {"UTC0", "", false}, {"Europe/Berlin", "Europe/Berlin", false}, {link, "Asia/Tokyo", false},
		{"CST-8", "+08:00", true}, {"<-0330>3:30", "-03:30", true}, {"GMT0BST,M3.5.0/1,M10.5.0", "+00:00", true},
		{copied, "+05:30", true}, {"Mars/Olympus", "", true},
	} {
		if zone, warning := zoneOf(c.tz, arrival); zone != c.want || (warning != "") != c.warns || CheckZone(zone) != nil {
			t.Errorf("TZ=%s gives %q and %q", c.tz, zone, warning)
		}
	}
}
