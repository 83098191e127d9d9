// Package herder decides what a worker of Kafka Connect runs. It is pure: an event goes into Step, and effects come out, for the worker to
// carry out. Its state changes only by records of the config topic that are read back, by assignments of the group, and by what the worker
// reports of its tasks.
package herder

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/jsoncount"
)

// State is the target state of a connector, which the user sets.
type State string

// The target states.
const (
	Started State = "STARTED"
	Paused  State = "PAUSED"
	Stopped State = "STOPPED"
)

// Record is a record of the config topic. Value nil: a tombstone.
type Record struct {
	Key   string
	Value []byte
}

// Props are the configuration of a connector or task, as written: placeholders of providers are not resolved.
type Props = map[string]string

// Connector is what the config topic says about a connector.
type Connector struct {
	Name   string
	Props  Props // nil: only other records were read
	Target State
	Tasks  []Props // of the last commit

	applied Props         // the configuration that Tasks were made of
	partial map[int]Props // of tasks, without a commit yet
	torn    bool          // compaction has removed tasks, or workers may disagree about them after it: they must be rewritten
	early   []Props       // tasks whose commit precedes every remaining configuration record; see configure
	held    bool          // it was edited while paused, and the tasks still have the old configuration
	version int           // grows with each configuration
	round   int           // grows with each commit of tasks
	replans int           // of this configuration on this worker; see checkPlan
	// barrier is the offset after the last commit record that may have moved work between tasks. Only an assignment with this config offset or a
	// later one starts the tasks.
	barrier int64
	Fenced  int  // task count when producers were fenced last; -1: never
	Fence   bool // tasks were configured since then, so the former producers may still run

	// stored is the number of task keys in the topic. Without it: 1. a connector has three tasks, 2. it is stopped and has none,
	// 3. it is deleted, and the three configurations stay.
	stored int
}

// Configs is the state that the records of the config topic give, in the order of the topic.
type Configs struct {
	Connectors map[string]*Connector
	Offset     int64 // after the last record; workers compare it in their group
	Session    SessionKey
	Loggers    map[string]string
	shape      int // grows when the group must rebalance: the set of units has changed, or there is a barrier
}

// SessionKey signs requests between workers (KIP-507).
type SessionKey struct {
	Key       string // base64
	Algorithm string
	Created   int64 // Unix milliseconds
}

// NewConfigs returns the state of an empty topic.
func NewConfigs() *Configs {
	return &Configs{Connectors: map[string]*Connector{}, Loggers: map[string]string{}}
}

// Restart is a request to restart a connector and its tasks, which the topic carries to all workers.
type Restart struct {
	Connector                string
	IncludeTasks, OnlyFailed bool
}

// The prefixes of keys, longer ones first where one begins with the other.
const (
	keyTarget    = "target-state-"
	keyConnector = "connector-"
	keyTask      = "task-"
	keyCommit    = "commit-"
	keyFencing   = "tasks-fencing-"
	keySession   = "session-key"
	keyRestart   = "restart-connector-"
	keyLogger    = "logger-cluster-"
)

// maxFenced bounds a stored count of tasks. The leader fences one transactional id for each, and the brokers keep these ids.
const maxFenced = 100_000

// Apply folds the next record in. It returns a restart if the record asks for one. Records that it does not know change nothing; an error
// is for the log.
func (c *Configs) Apply(offset int64, r Record) (*Restart, error) {
	c.Offset = offset + 1
	var v connect.Value
	if r.Value != nil {
		err := jsoncount.CheckStored(r.Value)
		if err == nil {
			v, err = connect.ParseJSON(r.Value)
		}
		if err != nil {
			return nil, fmt.Errorf("the config record %s at offset %d: %w", r.Key, offset, err)
		}
	}
	field := func(name string) connect.Value {
		f, _ := v.Field(name)
		return f
	}
	switch {
	case r.Key == keySession:
		c.Session = SessionKey{field("key").Str(), field("algorithm").Str(), field("creation-timestamp").Int()}
	case strings.HasPrefix(r.Key, keyTarget):
		k := c.at(r.Key[len(keyTarget):])
		if r.Value == nil {
			k.Target = Started
			c.drop(k)
			break
		}
		state := State(field("state.v2").Str())
		if state == "" {
			state = State(field("state").Str())
		}
		if state != Started && state != Paused && state != Stopped {
			return nil, fmt.Errorf("the config record %s at offset %d has the unknown state %q", r.Key, offset, state)
		}
		k.Target = state
	case strings.HasPrefix(r.Key, keyRestart):
		if r.Value != nil {
			return &Restart{r.Key[len(keyRestart):], field("include-tasks").Bool(), field("only-failed").Bool()}, nil
		}
	case strings.HasPrefix(r.Key, keyConnector):
		k := c.at(r.Key[len(keyConnector):])
		if (k.Props == nil) != (r.Value == nil) {
			c.shape++
		}
		if r.Value == nil {
			k.Props, k.Tasks, k.applied, k.partial, k.early = nil, nil, nil, nil, nil
			c.drop(k)
			break
		}
		k.configure(propsOf(field("properties")))
	case strings.HasPrefix(r.Key, keyFencing):
		if n := field("task-count").Int(); n > maxFenced {
			return nil, fmt.Errorf("the config record %s at offset %d has the impossible count of %d tasks", r.Key, offset, n)
		}
		k := c.at(r.Key[len(keyFencing):])
		k.Fenced, k.Fence = -1, false
		if r.Value != nil {
			k.Fenced = int(field("task-count").Int())
		}
	case strings.HasPrefix(r.Key, keyTask):
		name, number, ok := splitNumberSuffix(r.Key[len(keyTask):])
		if !ok {
			return nil, fmt.Errorf("the config record %s at offset %d names no task", r.Key, offset)
		}
		if r.Value != nil {
			k := c.at(name)
			if k.partial == nil {
				k.partial = map[int]Props{}
			}
			k.stored = max(k.stored, min(number, maxFenced)+1)
			k.partial[number] = propsOf(field("properties"))
		}
	case strings.HasPrefix(r.Key, keyCommit):
		if r.Value != nil {
			c.commit(c.at(r.Key[len(keyCommit):]), int(field("tasks").Int()))
		}
	case strings.HasPrefix(r.Key, keyLogger):
		if r.Value != nil {
			c.Loggers[r.Key[len(keyLogger):]] = field("level").Str()
		}
	}
	return nil, nil
}

// configure applies a connector's configuration record.
//
// Storing an unchanged configuration writes no new tasks, so after compaction their commit precedes the only configuration record.
// The tasks of a deleted connector of the same name look alike. A worker that replays the topic therefore adopts such tasks only if
// they have all settings of the configuration. Tasks that it would not adopt are written again.
func (k *Connector) configure(props Props) {
	if len(k.early) > 0 && k.Target != Stopped && inherit(k.early, props) {
		k.Tasks, k.applied = k.early, props
		k.torn = true
	}
	k.early = nil
	changed := !maps.Equal(k.applied, props)
	k.torn = k.torn || changed || !inherit(k.Tasks, props) // even if the edit is undone: another worker may have replayed only the edit
	k.held = changed && (k.held || k.Target == Paused)
	k.Props = props
	k.replans = 0
	k.version++
}

// inherit reports whether every task has all settings of a connector.
func inherit(tasks []Props, connector Props) bool {
	for _, task := range tasks {
		for key, value := range connector {
			if got, has := task[key]; !has || got != value {
				return false
			}
		}
	}
	return true
}

// targetOf returns the target state of a unit. After "pause, edit, resume" the old tasks stay paused until the new ones replace them,
// or they would process the backlog with the old configuration.
func (k *Connector) targetOf(u Unit) State {
	if u.Task >= 0 && k.held && k.Target == Started {
		return Paused
	}
	return k.Target
}

// commit takes over the tasks that were written before it. Others than the first n are left from a time with more tasks. One of the first
// is missing where the leader died while it wrote newer ones, and compaction removed what they replaced.
func (c *Configs) commit(k *Connector, n int) {
	var tasks []Props
	for i := range min(n, len(k.partial)) { // the record may have any number
		if props, found := k.partial[i]; found {
			tasks = append(tasks, props)
		}
	}
	k.partial = nil
	if k.torn = len(tasks) != n; k.torn {
		tasks = nil
	}
	if k.Props == nil {
		k.early, k.Fence = tasks, true
		return
	}
	k.held = false
	moves := len(k.Tasks) > 0 && max(len(k.Tasks), len(tasks)) > 1
	if moves {
		k.barrier = c.Offset
	}
	if moves || len(tasks) != len(k.Tasks) {
		c.shape++
	}
	k.Tasks, k.applied, k.Fence = tasks, k.Props, true
	k.round++
}

func (c *Configs) at(name string) *Connector {
	k := c.Connectors[name]
	if k == nil {
		k = &Connector{Name: name, Target: Started, Fenced: -1}
		c.Connectors[name] = k
	}
	return k
}

// drop forgets a connector of which nothing is left. The count of its producers stays, so that a successor with its name fences them.
func (c *Configs) drop(k *Connector) {
	if k.Props == nil && k.Target == Started && k.Fenced <= 0 {
		delete(c.Connectors, k.Name)
	}
}

// splitNumberSuffix splits "name-3"; names may have dashes.
func splitNumberSuffix(s string) (name string, number int, ok bool) {
	name, suffix, found := strings.CutLast(s, "-")
	if !found {
		return "", 0, false
	}
	number, err := strconv.Atoi(suffix)
	return name, number, err == nil && number >= 0
}

func propsOf(v connect.Value) Props {
	props := Props{}
	for _, e := range v.Entries() {
		if !e.Value.IsNull() {
			props[e.Key.Str()] = e.Value.Text()
		}
	}
	return props
}

// Names returns the connectors that have a configuration, in order.
func (c *Configs) Names() []string {
	var names []string
	for name, k := range c.Connectors {
		if k.Props != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// Get returns a connector that has a configuration, or nil.
func (c *Configs) Get(name string) *Connector {
	if k := c.Connectors[name]; k != nil && k.Props != nil {
		return k
	}
	return nil
}

// Units returns all that is configured to run, in order.
func (c *Configs) Units() []Unit {
	var units []Unit
	for _, name := range c.Names() {
		units = append(units, Unit{name, -1})
		for i := range c.Connectors[name].Tasks {
			units = append(units, Unit{name, i})
		}
	}
	return units
}

// The records that change the state.

func propsRecord(key string, props Props) Record {
	return Record{key, connect.StructValue(propertiesSchema, propsValue(props)).AppendJSON(nil)}
}

func propsValue(props Props) connect.Value {
	entries := make([]connect.Entry, 0, len(props))
	for _, key := range slices.Sorted(maps.Keys(props)) {
		entries = append(entries, connect.Entry{Key: connect.StringValue(key), Value: connect.StringValue(props[key])})
	}
	return connect.MapValue(entries...)
}

var (
	propertiesSchema = connect.StructOf("", connect.Field{Name: "properties", Schema: connect.MapOf(connect.StringSchema, connect.StringSchema.Optional())})
	targetSchema     = connect.StructOf("", connect.Field{Name: "state", Schema: connect.StringSchema}, connect.Field{Name: "state.v2", Schema: connect.StringSchema})
	commitSchema     = connect.StructOf("", connect.Field{Name: "tasks", Schema: connect.Int32Schema})
	fencingSchema    = connect.StructOf("", connect.Field{Name: "task-count", Schema: connect.Int32Schema})
	restartSchema    = connect.StructOf("", connect.Field{Name: "include-tasks", Schema: connect.BoolSchema}, connect.Field{Name: "only-failed", Schema: connect.BoolSchema})
	sessionSchema    = connect.StructOf("", connect.Field{Name: "key", Schema: connect.StringSchema}, connect.Field{Name: "algorithm", Schema: connect.StringSchema},
		connect.Field{Name: "creation-timestamp", Schema: connect.Int64Schema})
	loggerSchema = connect.StructOf("", connect.Field{Name: "level", Schema: connect.StringSchema})
)

// ConnectorRecord configures a connector.
func ConnectorRecord(name string, props Props) Record { return propsRecord(keyConnector+name, props) }

// TargetRecord says what a connector is to do. Workers before Kafka 3.5 read "state" only, and pause what is to stop.
func TargetRecord(name string, s State) Record {
	old := s
	if s == Stopped {
		old = Paused
	}
	return Record{keyTarget + name, connect.StructValue(targetSchema, connect.StringValue(string(old)), connect.StringValue(string(s))).AppendJSON(nil)}
}

// DeleteRecords remove a connector.
func DeleteRecords(name string) []Record {
	return []Record{{keyConnector + name, nil}, {keyTarget + name, nil}}
}

// taskTombstones let compaction remove the task configurations of a deleted connector, which may have secrets.
func (k *Connector) taskTombstones() (all []Record) {
	for i := range k.stored {
		all = append(all, Record{keyTask + k.Name + "-" + strconv.Itoa(i), nil})
	}
	return all
}

// TaskRecords configure the tasks of a connector. The last one makes the others valid.
func TaskRecords(name string, tasks []Props) []Record {
	out := make([]Record, 0, len(tasks)+1)
	for i, props := range tasks {
		out = append(out, propsRecord(keyTask+name+"-"+strconv.Itoa(i), props))
	}
	return append(out, Record{keyCommit + name, connect.StructValue(commitSchema, connect.Int32Value(int32(len(tasks)))).AppendJSON(nil)})
}

// FencingRecord notes for how many tasks producers were fenced.
func FencingRecord(name string, tasks int) Record {
	return Record{keyFencing + name, connect.StructValue(fencingSchema, connect.Int32Value(int32(tasks))).AppendJSON(nil)}
}

// RestartRecord asks all workers to restart what they run of a connector.
func RestartRecord(r Restart) Record {
	return Record{keyRestart + r.Connector, connect.StructValue(restartSchema, connect.BoolValue(r.IncludeTasks), connect.BoolValue(r.OnlyFailed)).AppendJSON(nil)}
}

// SessionRecord shares the key for requests between workers.
func SessionRecord(k SessionKey) Record {
	return Record{keySession, connect.StructValue(sessionSchema, connect.StringValue(k.Key), connect.StringValue(k.Algorithm), connect.Int64Value(k.Created)).AppendJSON(nil)}
}

// LoggerRecord sets the level of a logger on all workers.
func LoggerRecord(logger, level string) Record {
	return Record{keyLogger + logger, connect.StructValue(loggerSchema, connect.StringValue(level)).AppendJSON(nil)}
}
