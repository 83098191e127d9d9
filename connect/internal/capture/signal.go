package capture

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pglogrepl"
)

// signal is a new row of signal.data.collection: its first three columns.
type signal struct{ id, kind, data string }

func signalOf(row *pglogrepl.TupleData) signal {
	var texts [3]string
	for i := range min(len(texts), len(row.Columns)) {
		texts[i] = string(row.Columns[i].Data)
	}
	return signal{texts[0], texts[1], texts[2]}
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

// obey changes the state as a signal asks, or not at all.
func (s *state) obey(sig signal, tables listing) error {
	switch sig.kind {
	case "log", "snapshot-window-open", "snapshot-window-close": // Debezium writes the last two for itself
		return nil
	case "pause-snapshot", "resume-snapshot":
		s.Paused = sig.kind == "pause-snapshot" && len(s.Incremental) > 0
		return nil
	case "execute-snapshot", "stop-snapshot":
	default:
		return errors.New("its type is not execute-snapshot, stop-snapshot, pause-snapshot, resume-snapshot or log")
	}
	var r request
	decoder := json.NewDecoder(strings.NewReader(cmp.Or(sig.data, "{}")))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&r); err != nil {
		return fmt.Errorf("its data must be JSON with data-collections, and may have type and additional-conditions: %w", err)
	}
	jobs, err := r.jobs(tables)
	before := *s
	switch kind := strings.ToLower(cmp.Or(r.Type, "incremental")); {
	case err != nil:
		return err
	case sig.kind == "stop-snapshot":
		s.Incremental = slices.DeleteFunc(s.Incremental, func(j job) bool {
			return len(r.Tables) == 0 || slices.ContainsFunc(jobs, func(named job) bool { return named.Table == j.Table })
		})
		s.Paused = s.Paused && len(s.Incremental) > 0
	case len(jobs) == 0:
		return errors.New("its data-collections match no captured table")
	case kind == "incremental":
		s.Incremental = enqueue(s.Incremental, jobs...)
	case kind == "blocking":
		for _, j := range jobs { // as in Debezium, the filter is a whole query here
			s.Snapshot = enqueue(s.Snapshot, job{Table: j.Table, Query: j.Filter})
		}
	default:
		return errors.New("the type of a snapshot must be incremental or blocking")
	}
	if sig.kind == "execute-snapshot" && !s.fits() {
		*s = before
		return errors.New("its tables and filters do not fit into the offset; ask for fewer tables at a time")
	}
	return nil
}

// enqueue appends the jobs that do not wait already.
func enqueue(queue []job, jobs ...job) []job {
	for _, j := range jobs {
		same := func(q job) bool {
			return q.Table == j.Table && q.Filter == j.Filter && q.Query == j.Query && q.Rows == 0
		}
		if !slices.ContainsFunc(queue, same) {
			queue = append(queue, j)
		}
	}
	return queue
}

func (r request) jobs(tables listing) (jobs []job, err error) {
	filters := map[uint32]string{}
	for _, condition := range r.Conditions {
		named, err := tables.matching(condition.Table)
		if err != nil {
			return nil, err
		}
		for _, t := range named {
			filters[t.oid] = condition.Filter
		}
	}
	named, err := tables.matching(strings.Join(r.Tables, ","))
	for _, t := range named {
		jobs = append(jobs, job{Table: t.oid, Filter: filters[t.oid]})
	}
	return jobs, err
}
