package command

import (
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/system/amount"
)

var berlin = time.FixedZone("CET", 3600)

func TestAPrintedTimeMeansTheSameInAFlagAndInACondition(t *testing.T) {
	want := time.Date(2027, 1, 4, 13, 38, 0, 0, time.UTC)
	texts := []string{"2027-01-04 14:38:00.000 +01:00", "2027-01-04 13:38:00.000 UTC", "2027-01-04 13:38 UTC"} // the console's
	for _, layout := range []string{"2006-01-02 15:04" + amount.Zone, amount.DateTime, time.RFC3339Nano} {
		texts = append(texts, want.Format(layout), want.In(berlin).Format(layout))
	}
	for _, text := range texts {
		flag, err := ParseTime(text, want.In(time.FixedZone("", -7*3600)))
		condition, _ := plan.TimeOf(text)
		if !flag.Equal(want) || !condition.Equal(want) {
			t.Errorf("%s is %v in a flag (%v), and %v in a condition", text, flag, err, condition)
		}
	}
}

func TestATimeWithoutAZoneGetsANote(t *testing.T) {
	const note = "millrace: --from has no time zone, so it was read as local time: "
	for text, want := range map[string]string{
		"@2027-01-04 14:38":  note + "2027-01-04 14:38:00+01:00\n",
		"2027-01-04":         note + "2027-01-04 00:00:00+01:00\n",
		"@2027-01-04 14:38Z": "",
		"@-1h":               "",
		"start":              "",
	} {
		if got := localTimeNote("--from", text, berlin); got != want {
			t.Errorf("%s has the note %q, want %q", text, got, want)
		}
	}
}
