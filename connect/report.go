package connect

// Report is the present state of a task, or of what a connector holds in another system. `millrace connect explain`, the console and
// the worker's metrics show it.
type Report struct {
	Progress []string // sentences about work that goes as it should
	Findings []string // sentences about what needs attention
	Leaves   []string // sentences about what remains in the other system when the connector is deleted
	Gauges   []Gauge
	// Conditions are findings that have a code of their own. For Findings, the cluster learns only that there are some.
	Conditions []Condition
	// Blocked says that the task runs, but writes nothing for a reason that is among Findings. Its status then shows that on all workers.
	Blocked bool
}

// Condition is a finding with one of the codes connector.* and capture.* of docs/reference/findings.md. Its text goes to the
// cluster, so it must have no keys, values or secrets.
type Condition struct{ Code, Text string }

// Gauge is a number of a [Report]. Its metric is kafka_connect_NAME.
type Gauge struct {
	Name, Help string
	Value      int64
}

// Report replaces the task's last report. The caller must not change r afterwards.
func (t *TaskContext) Report(r Report) {
	if h, ok := t.host.(interface{ Report(Report) }); ok {
		h.Report(r)
	}
}
