package finding

// Series names one value of the gauge millrace_findings.
type Series struct {
	Code     Code
	Severity Severity
	Muted    bool
}

// Tally counts the subjects of a list. Each code of the catalogue has a value at its own severity, also if that is 0.
func Tally(list []Finding) map[Series]int {
	counts := make(map[Series]int, 2*len(catalogue))
	for _, kind := range catalogue {
		counts[Series{kind.Code, kind.Severity, false}] = 0
		counts[Series{kind.Code, kind.Severity, true}] = 0
	}
	for _, f := range list {
		counts[Series{f.Code, f.Severity, !f.Muted.IsZero()}] += f.Count
	}
	return counts
}
