package query

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace-io/millrace/internal/sql/plan"
	"github.com/millrace-io/millrace/internal/sql/syntax"
)

// Outline is what a statement says without reading any record.
type Outline struct {
	Columns []string // nil if they, or the meaning of a name, depend on the schemas of the topics
	Topics  []string // sorted
	Tables  []string // those of them that it reads as tables whose history must be complete
	Clock   bool     // the answer depends on the time
}

// Check returns the outline of a statement that a strict query accepts. It asks no cluster, so
// Prepare may still refuse the statement for the names and the types in the schemas.
func Check(statement string) (Outline, error) {
	s, err := syntax.Parse(statement)
	if err != nil {
		return Outline{}, err
	}
	return check(s)
}

func check(s *syntax.Select) (o Outline, _ error) {
	if s.Explain || s.Describe {
		return o, failure(errors.New("the statement must be a select"))
	}
	o.add(s)
	slices.Sort(o.Topics)
	o.Topics = slices.Compact(o.Topics)
	p, err := plan.ResolveStrict(s, nil, time.Now())
	if errors.Is(err, plan.ErrNeedsSchemas) {
		return o, nil
	}
	if err != nil {
		return o, err
	}
	o.Columns = p.Columns
	return o, nil
}

// add adds a select and all selects within it.
func (o *Outline) add(s *syntax.Select) {
	inner := slices.Concat(s.Union, s.Subqueries())
	for _, t := range s.From {
		if t.Select != nil {
			inner = append(inner, t.Select)
		} else {
			o.Topics = append(o.Topics, t.Topic)
		}
		if t.Latest && !t.PartialHistory {
			o.Tables = append(o.Tables, t.Topic)
		}
	}
	for _, e := range s.Exprs() {
		e.Walk(func(e *syntax.Expr) bool {
			o.Clock = o.Clock || e.Kind == syntax.Call && (e.Text == "now" || e.Text == "age" && len(e.Args) == 1)
			return true
		})
	}
	for _, s := range inner {
		o.add(s)
	}
}

// Source says how a query has read a topic.
type Source struct {
	Topic     string
	ID        kadm.TopicID
	Latest    bool            // as a table
	Partial   bool            // with (history = 'partial')
	Since     time.Time       // the statement needs no older record; zero if it has no such bound
	MinOffset int64           // the statement needs no record with a lower offset
	Start     map[int32]int64 // by partition, the log start offset
	From      map[int32]int64 // by partition, the first offset within these bounds, or the end of the log
	// Truncated has the partitions whose first records are deleted, and in which no record that is left lies before the bounds of the
	// statement. The answer of a table says by itself whether it lacks rows.
	Truncated []int32
	// Overtaken says that a table has records beyond Config.Until, and was compacted. One of them may have replaced a row that the answer lacks.
	Overtaken bool
}

func (in *input) source() Source {
	s := Source{Topic: in.name, ID: in.topic.Detail.ID, Latest: in.Latest, Partial: in.partial, Truncated: in.truncated, Overtaken: in.overtaken,
		MinOffset: in.Bounds.Offset.First, Start: in.starts, From: make(map[int32]int64)}
	for _, r := range in.ranges {
		s.From[r.Partition] = r.From
	}
	if first := in.Bounds.Time.First; first > 0 {
		s.Since = time.UnixMilli(first)
	}
	return s
}
