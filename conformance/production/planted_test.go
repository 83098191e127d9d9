package production

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

// plantedSteps must each fail a calendar, even with the largest budget.
var plantedSteps = []step{
	{name: "plant-outage", budget: fullOutage, run: plantOutage},
	{name: "plant-wrong-schema", budget: fullOutage, run: plantWrongSchema},
	{name: "plant-corruption", budget: fullOutage, run: plantCorruption},
}

func TestPlantedFaultsFailTheRehearsalAtOnce(t *testing.T) {
	testrun.NeedsLong(t)
	instrumentedBinary(t)
	for name, reasons := range map[string][]string{
		"plant-outage":       {"exceeds the budget of 55s"},
		"plant-wrong-schema": {"has a wrong schema"},
		"plant-corruption":   {"doctor reports harm", "disk.damage_found"},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestChosenSteps$")
			cmd.Env = append(os.Environ(), "STEPS="+name, "BUILD_FLAGS=")
			out, err := cmd.CombinedOutput()
			_, after, _ := strings.Cut(string(out), name)
			for _, reason := range reasons {
				if err == nil || !strings.Contains(after, reason) || strings.Contains(after, "waited in vain") {
					t.Fatalf("the rehearsal must fail with %q, and without a timeout. It ended with %v:\n%s", reason, err, out)
				}
			}
		})
	}
}

func plantOutage(r *rehearsal) {
	for _, m := range r.nodes {
		require(r.t, m.Signal(syscall.SIGSTOP))
		time.AfterFunc(time.Minute, func() { m.Signal(syscall.SIGCONT) })
	}
}

// plantWrongSchema changes the model, which a check cannot tell from a changed registry.
func plantWrongSchema(r *rehearsal) {
	for id := range r.schemas {
		r.schemas[id] = `"string"`
	}
}

// plantCorruption damages one replica. The cluster repairs it, so only the report remains, and the roll erases that.
func plantCorruption(r *rehearsal) {
	segment := must(os.OpenFile(victim{r, cardsTopic}.segment(r.nodes[0], 0), os.O_WRONLY, 0))
	defer segment.Close()
	const firstRecord = 61
	must(segment.WriteAt([]byte("rot"), firstRecord))
	r.t.Log(r.try("admin", "cluster verify --rate 0"))
	roll(r)
}
