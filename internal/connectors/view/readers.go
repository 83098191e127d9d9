package view

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Role is what a topic is to a view.
type Role string

// The roles.
const (
	SourceRole  Role = "source"
	OutputRole  Role = "output"
	StateRole   Role = "state"
	RejectsRole Role = "rejects"
)

// Dependent is a view that reads or writes a topic. Its methods say in sentences what a removal of the topic's records means for the view.
type Dependent struct {
	*View
	Topic string
	Role  Role
}

// Dependents returns those of some views that read or write a topic, in the order of their names.
func Dependents(topic string, views []*View) (all []Dependent) {
	for _, v := range views {
		if role := v.roleOf(topic); role != "" {
			all = append(all, Dependent{v, topic, role})
		}
	}
	slices.SortFunc(all, func(a, b Dependent) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func (v *View) roleOf(topic string) Role {
	switch {
	case slices.Contains(v.Topics, topic):
		return SourceRole
	case topic == v.Name:
		return OutputRole
	case v.Stored && topic == v.StateTopic():
		return StateRole
	case topic == v.Rejects:
		return RejectsRole
	}
	return ""
}

// Written returns the topics that the view writes. Each may have values of its sources.
func (s Spec) Written() []string {
	topics := []string{s.Name}
	if s.Stored {
		topics = append(topics, s.StateTopic())
	}
	if s.Rejects != "" {
		topics = append(topics, s.Rejects)
	}
	return topics
}

// keptIn names the topics in which the view has values of its sources.
func (v *View) keptIn() string {
	topics := v.Written()
	if len(topics) == 1 {
		return "its topic"
	}
	last := len(topics) - 1
	return "the topics " + strings.Join(topics[:last], ", ") + " and " + topics[last]
}

// OnDeletion says what happens if the topic is deleted.
func (d Dependent) OnDeletion() string {
	switch {
	case d.Role == SourceRole:
		return fmt.Sprintf("The view %s reads %s. It will be blocked, and keeps values of these records in %s.", d.Name, d.Topic, d.keptIn())
	case d.Role == StateRole:
		return fmt.Sprintf("The view %s has its state in %s. It will be blocked, and loses the totals whose input has expired.", d.Name, d.Topic)
	case d.Role == OutputRole && d.Stored:
		return fmt.Sprintf("The view %s writes %s. It will be blocked, and cannot write the rows again whose input has expired.", d.Name, d.Topic)
	case d.Role == OutputRole:
		return fmt.Sprintf("The view %s writes %s, and will create it again. To be rid of the topic, delete the view first.", d.Name, d.Topic)
	}
	return d.OnTrim()
}

// OnTrim says what happens if the first records of the topic are deleted.
func (d Dependent) OnTrim() string {
	switch {
	case d.Role == SourceRole && d.Stored && !slices.Contains(d.outline.Tables, d.Topic):
		return fmt.Sprintf("The view %s reads %s, and keeps values of these records in %s. It will be blocked if it has not read them yet.",
			d.Name, d.Topic, d.keptIn())
	case d.Role == SourceRole:
		return fmt.Sprintf("The view %s reads %s. If it needs these records, it will be blocked, and keeps their values in %s.",
			d.Name, d.Topic, d.keptIn())
	case d.Role == RejectsRole:
		return fmt.Sprintf("The view %s copies the records that it rejects to %s. Nothing else says which those were.", d.Name, d.Topic)
	case d.Role == OutputRole && d.Append:
		return fmt.Sprintf("The view %s appends to %s, and will not write these rows again.", d.Name, d.Topic)
	case d.Role == OutputRole && !d.Stored:
		return fmt.Sprintf("The view %s writes %s, and will write its rows again.", d.Name, d.Topic)
	}
	return d.OnDeletion()
}

// OnErasure says where the view still has the values of keys that are erased from the topic, or returns "".
func (d Dependent) OnErasure() string {
	switch {
	case d.Role == SourceRole:
		return fmt.Sprintf("The view %s reads %s, and keeps values in %s.", d.Name, d.Topic, d.keptIn())
	case d.Role == OutputRole && d.Stored:
		return fmt.Sprintf("The view %s keeps values in %s too; `millrace view rebuild %[1]s --forget VALUE` removes them.", d.Name, d.StateTopic())
	case d.Role == OutputRole:
		return fmt.Sprintf("The view %s writes a row again for as long as its sources have the values.", d.Name)
	}
	return ""
}

// Permissions says which ACLs the clients of the view's connector need.
func (v *View) Permissions() string {
	written := strings.Join(v.Written(), ", ")
	text := fmt.Sprintf("The view's consumer needs Read and DescribeConfigs on the topics %s, and Create on %s. Its producer needs Write on %[2]s",
		strings.Join(slices.Concat(v.Topics, v.Written()), ", "), written)
	if v.Stored {
		text += fmt.Sprintf(", and on the transactional ids with the prefix %s", v.TransactionalPrefix())
	}
	return text + "."
}

// RowsQuery returns a statement that selects the rows of the view's topic: in the order of their keys, unless they are appended.
func (v *View) RowsQuery() string {
	if v.Append {
		return fmt.Sprintf("select %s from stream(%q)", v.qualifiedColumns(), v.Name)
	}
	var order []string
	for _, name := range v.Key {
		order = append(order, fmt.Sprint(slices.Index(namesOf(v.Columns), name)+1))
	}
	return fmt.Sprintf("select %s from table(%q) order by %s", v.qualifiedColumns(), v.Name, strings.Join(order, ", "))
}

// qualifiedColumns lists the columns as fields of the value, because one may be called key or value.
func (v *View) qualifiedColumns() string {
	var columns []string
	for _, c := range v.Columns {
		columns = append(columns, fmt.Sprintf("value.%q", c.Name))
	}
	return strings.Join(columns, ", ")
}
