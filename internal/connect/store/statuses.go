// Package store keeps what workers share: statuses, the positions of sources, and the three topics or, for a standalone worker, the memory and a
// file that replace them.
package store

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/jsoncount"
	"github.com/millrace-io/millrace/internal/system/redact"
)

// State is the state of a connector or task, such as RUNNING.
type State string

// The states, as the REST API names them.
const (
	Unassigned State = "UNASSIGNED"
	Running    State = "RUNNING"
	Paused     State = "PAUSED"
	Failed     State = "FAILED"
	Restarting State = "RESTARTING"
	Stopped    State = "STOPPED"
)

// Status is the last status that a worker has reported for a connector or task.
type Status struct {
	State      State
	Trace      string
	Worker     string // host:port of its REST API
	Generation int32
	Version    string
}

// Unit is a task, or with Task -1 the instance of a connector.
type Unit struct {
	Connector string
	Task      int
}

// Statuses holds the statuses and the active topics of all connectors. A change is passed to Write, and takes effect when Apply reads it back.
type Statuses struct {
	Write func(key string, value []byte)

	mu     sync.Mutex
	status map[Unit]Status
	topics map[string]map[string]bool // by connector
}

// NewStatuses returns an empty store that applies at once what it writes. Set Write to keep it elsewhere.
func NewStatuses() *Statuses {
	s := &Statuses{status: map[Unit]Status{}, topics: map[string]map[string]bool{}}
	s.Write = s.Apply
	return s
}

const (
	keyConnectorStatus = "status-connector-"
	keyTaskStatus      = "status-task-"
	keyTopicStatus     = "status-topic-"
	topicSeparator     = ":connector-"
)

func keyOf(u Unit) string {
	if u.Task < 0 {
		return keyConnectorStatus + u.Connector
	}
	return keyTaskStatus + u.Connector + "-" + strconv.Itoa(u.Task)
}

var (
	statusSchema = connect.StructOf("", field("state", connect.StringSchema), field("trace", connect.StringSchema.Optional()), field("worker_id", connect.StringSchema),
		field("generation", connect.Int32Schema), field("version", connect.StringSchema.Optional()))
	topicSchema = connect.StructOf("", field("name", connect.StringSchema), field("connector", connect.StringSchema), field("task", connect.Int32Schema),
		field("discoverTimestamp", connect.Int64Schema))
	usedSchema = connect.StructOf("", field("topic", topicSchema))
)

func field(name string, s *connect.Schema) connect.Field { return connect.Field{Name: name, Schema: s} }

// Put stores a status.
func (s *Statuses) Put(u Unit, st Status) {
	s.Write(keyOf(u), connect.StructValue(statusSchema, connect.StringValue(string(st.State)), optional(redact.Text(st.Trace)), connect.StringValue(st.Worker),
		connect.Int32Value(st.Generation), optional(st.Version)).AppendJSON(nil))
}

func optional(text string) connect.Value {
	if text == "" {
		return connect.Value{}
	}
	return connect.StringValue(text)
}

// PutSafe stores a status unless another worker has written one in a later generation: this one comes late.
func (s *Statuses) PutSafe(u Unit, st Status) {
	if last, found := s.Get(u); found && last.Worker != st.Worker && last.Generation > st.Generation {
		return
	}
	s.Put(u, st)
}

// Drop removes a status.
func (s *Statuses) Drop(u Unit) { s.Write(keyOf(u), nil) }

// Get returns a status.
func (s *Statuses) Get(u Unit) (Status, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st, found := s.status[u]
	return st, found
}

// Tasks returns the tasks of a connector that have a status, in order.
func (s *Statuses) Tasks(connector string) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	var tasks []int
	for u := range s.status {
		if u.Connector == connector && u.Task >= 0 {
			tasks = append(tasks, u.Task)
		}
	}
	slices.Sort(tasks)
	return tasks
}

// All returns all that has a status.
func (s *Statuses) All() []Unit {
	s.mu.Lock()
	defer s.mu.Unlock()
	units := make([]Unit, 0, len(s.status))
	for u := range s.status {
		units = append(units, u)
	}
	slices.SortFunc(units, func(a, b Unit) int {
		return cmp.Or(cmp.Compare(a.Connector, b.Connector), cmp.Compare(a.Task, b.Task))
	})
	return units
}

// AddTopic notes that a connector uses a topic (KIP-558).
func (s *Statuses) AddTopic(connector, topic string, task int, atMs int64) {
	s.mu.Lock()
	known := s.topics[connector][topic]
	s.mu.Unlock()
	if known {
		return
	}
	used := connect.StructValue(topicSchema, connect.StringValue(topic), connect.StringValue(connector), connect.Int32Value(int32(task)), connect.Int64Value(atMs))
	s.Write(keyTopicStatus+topic+topicSeparator+connector, connect.StructValue(usedSchema, used).AppendJSON(nil))
}

// Topics returns the topics that a connector uses.
func (s *Statuses) Topics(connector string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	topics := []string{}
	for topic := range s.topics[connector] {
		topics = append(topics, topic)
	}
	slices.Sort(topics)
	return topics
}

// ResetTopics forgets the topics of a connector.
func (s *Statuses) ResetTopics(connector string) {
	for _, topic := range s.Topics(connector) {
		s.Write(keyTopicStatus+topic+topicSeparator+connector, nil)
	}
}

// Apply takes over a record that was read. One that it does not know changes nothing.
func (s *Statuses) Apply(key string, value []byte) {
	if topic, found := strings.CutPrefix(key, keyTopicStatus); found {
		topic, connector, found := strings.CutLast(topic, topicSeparator)
		if !found {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if value == nil {
			delete(s.topics[connector], topic)
			if len(s.topics[connector]) == 0 {
				delete(s.topics, connector)
			}
			return
		}
		if s.topics[connector] == nil {
			s.topics[connector] = map[string]bool{}
		}
		s.topics[connector][topic] = true
		return
	}
	u := Unit{Task: -1}
	if name, found := strings.CutPrefix(key, keyConnectorStatus); found {
		u.Connector = name
	} else if name, found := strings.CutPrefix(key, keyTaskStatus); found {
		at := strings.LastIndexByte(name, '-')
		n, err := strconv.Atoi(name[at+1:])
		if at < 0 || err != nil {
			return
		}
		u = Unit{name[:at], n}
	} else {
		return
	}
	if jsoncount.CheckStored(value) != nil {
		return
	}
	v, err := connect.ParseJSON(value)
	s.mu.Lock()
	defer s.mu.Unlock()
	if value == nil {
		delete(s.status, u)
		return
	}
	if err != nil {
		return
	}
	get := func(name string) connect.Value { f, _ := v.Field(name); return f }
	s.status[u] = Status{State(get("state").Str()), get("trace").Str(), get("worker_id").Str(), int32(get("generation").Int()), get("version").Str()}
}
