package capture

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
)

// SignalList has signals for a connector without a table for them.
var SignalList = connect.Optional("signal.list", "",
	"Signals as a JSON array of objects with id, type and data. The task carries out those whose id is higher than all that it has taken. "+
		"millrace capture copy sets it. Debezium lacks this key.",
	connect.Check(func(text string) error { _, err := parseSignals(text); return err }))

// Signal asks for a snapshot, or steers one.
type Signal struct{ ID, Kind, Data string }

type listedSignal struct {
	ID   int64           `json:"id"`
	Kind string          `json:"type"`
	Data json.RawMessage `json:"data"`
}

func decodeStrictly[T any](text string) (value T, err error) {
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	err = decoder.Decode(&value)
	return value, err
}

func parseSignals(text string) ([]listedSignal, error) {
	all, err := decodeStrictly[[]listedSignal](cmp.Or(strings.TrimSpace(text), "[]"))
	if err != nil {
		return nil, fmt.Errorf("expected a JSON array of objects with id, type and data: %w", err)
	}
	var last int64
	for _, s := range all {
		if s.ID <= last {
			return nil, errors.New("the ids must be positive, and rise")
		}
		last = s.ID
	}
	return all, nil
}

// TakeListed returns the signals of signal.list that are new, and notes them as taken.
func (c *Snapshots[ID]) TakeListed(config connect.Config) (fresh []Signal) {
	all, _ := parseSignals(SignalList.Get(config)) // checked with the key
	for _, s := range all {
		if s.ID > c.LastSignal {
			c.LastSignal, fresh = s.ID, append(fresh, Signal{strconv.FormatInt(s.ID, 10), s.Kind, string(s.Data)})
		}
	}
	return fresh
}

// ReportSignal reports to the user whether a signal was executed, and returns the same. err is the result of ExecuteSignal.
func (t *Task) ReportSignal(sig Signal, err error) (executed bool) {
	if err != nil {
		t.Refuse("The signal %.100q was not carried out: %v", sig.ID, err)
		return false
	}
	t.Refusal = ""
	t.Host.Event("a signal has come", "id", sig.ID, "type", sig.Kind, "data", fmt.Sprintf("%.500s", sig.Data))
	return true
}

// request is the data of a signal about snapshots.
type request struct {
	Tables     []string `json:"data-collections"`
	Type       string   `json:"type"`
	Conditions []struct {
		Table  string `json:"data-collection"`
		Filter string `json:"filter"`
	} `json:"additional-conditions"`
}

// Scope is what a signal needs to know of the task.
type Scope[ID comparable] struct {
	Matching func(expressions string) ([]ID, error) // the tables that can be copied, and that a list of regular expressions matches
	Fits     func() bool                            // whether the jobs fit into the offset
	Initial  bool                                   // the jobs of Snapshot are those of the first snapshot, which no signal stops
}

// ExecuteSignal changes the jobs as a signal requests. After an error they are unchanged.
func (c *Snapshots[ID]) ExecuteSignal(sig Signal, scope Scope[ID]) error {
	switch sig.Kind {
	case "log", "snapshot-window-open", "snapshot-window-close": // Debezium writes the last two for itself
		return nil
	case "pause-snapshot", "resume-snapshot":
		c.Paused = sig.Kind == "pause-snapshot" && len(c.Incremental) > 0
		return nil
	case "execute-snapshot", "stop-snapshot", "dismiss-findings":
	default:
		return errors.New("its type is not execute-snapshot, stop-snapshot, pause-snapshot, resume-snapshot, dismiss-findings or log")
	}
	r, err := decodeStrictly[request](cmp.Or(sig.Data, "{}"))
	if err != nil {
		return fmt.Errorf("its data must be JSON with data-collections, and may have type and additional-conditions: %w", err)
	}
	jobs, err := scope.jobs(r)
	before := *c
	switch kind := strings.ToLower(cmp.Or(r.Type, "incremental")); {
	case err != nil:
		return err
	case sig.Kind == "stop-snapshot":
		named := func(j Job[ID]) bool {
			return len(r.Tables) == 0 || slices.ContainsFunc(jobs, func(named Job[ID]) bool { return named.Table == j.Table })
		}
		if !scope.Initial {
			c.Snapshot = slices.DeleteFunc(c.Snapshot, named)
		}
		c.Incremental = slices.DeleteFunc(c.Incremental, named)
		c.Paused = c.Paused && len(c.Incremental) > 0
		return nil
	case len(jobs) == 0:
		return errors.New("its data-collections match no captured table")
	case sig.Kind == "dismiss-findings":
		for _, j := range jobs {
			c.ClearDivergences(j.Table)
		}
		return nil
	case kind == "incremental":
		c.Incremental = Enqueue(c.Incremental, jobs...)
	case kind == "blocking":
		for _, j := range jobs { // as in Debezium, the filter is a whole query here
			c.Snapshot = Enqueue(c.Snapshot, Job[ID]{Table: j.Table, Query: j.Filter})
		}
	default:
		return errors.New("the type of a snapshot must be incremental or blocking")
	}
	if !scope.Fits() {
		*c = before
		return errors.New("its tables and filters do not fit into the offset; ask for fewer tables at a time")
	}
	return nil
}

// Names reports whether the data-collections of a signal match a table.
func (s Scope[ID]) Names(sig Signal, table ID) bool {
	r, _ := decodeStrictly[request](sig.Data) // ExecuteSignal reports both errors
	named, _ := s.Matching(strings.Join(r.Tables, ","))
	return slices.Contains(named, table)
}

func (s Scope[ID]) jobs(r request) (jobs []Job[ID], err error) {
	filters := map[ID]string{}
	for _, condition := range r.Conditions {
		named, err := s.Matching(condition.Table)
		if err != nil {
			return nil, err
		}
		for _, id := range named {
			filters[id] = condition.Filter
		}
	}
	named, err := s.Matching(strings.Join(r.Tables, ","))
	for _, id := range named {
		jobs = append(jobs, Job[ID]{Table: id, Filter: filters[id]})
	}
	return jobs, err
}
