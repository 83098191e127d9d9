package view

// The plans of a view.
const (
	PlanStored   = "stored"   // it follows its sources, and keeps its state in a topic
	PlanResident = "resident" // it follows its sources, and reads them whole at each start
	PlanRerun    = "rerun"    // each refresh runs the query again
)

// Choice says how a view computes its rows, and why.
type Choice struct {
	Plan   string `json:"plan,omitempty"`
	Reason string `json:"reason,omitempty"`
	Grows  string `json:"memoryGrowsWith,omitempty"`

	Appends     bool `json:"-"` // the query only inserts rows
	NeedsStored bool `json:"-"` // the query declares a lateness
}
