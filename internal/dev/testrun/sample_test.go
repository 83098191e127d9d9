package testrun

import "testing"

func TestTablesRunWholeOnRequestAndInALongRun(t *testing.T) {
	for variable, whole := range map[string]bool{"CI": false, "WHOLE": !Race, "LONG": true} {
		t.Run(variable, func(t *testing.T) {
			for _, name := range []string{"WHOLE", "CI", "LONG"} {
				t.Setenv(name, "")
			}
			t.Setenv(variable, "1")
			drawn, rows := Sample(t, 4), 0
			for range 4000 {
				if drawn() {
					rows++
				}
			}
			if want := Size(1000, 4000); Whole() != whole || rows < want-300 || rows > want+300 || whole && rows != 4000 {
				t.Errorf("whole: %t, with %d rows", Whole(), rows)
			}
		})
	}
}
