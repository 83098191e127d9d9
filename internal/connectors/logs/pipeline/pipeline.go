package pipeline

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// Settings are what Logstash takes from logstash.yml and from its machine. The zero value has the defaults.
type Settings struct {
	Legacy        bool           // ecs_compatibility is disabled; else it is v8
	Plain         bool           // every text is a message; else a JSON object is an event
	Escapes       bool           // config.support_escapes
	Zone          *time.Location // for timestamps without a time zone; nil: UTC
	Dir           string         // for relative paths; empty: the working directory
	Within        []string       // the worker's file.connectors.directories
	GeoIPDatabase string         // for a geoip filter that names none
	Output        int            // which output of the text applies, from 1

	codec  codec // how a text is read, unless Plain is set
	ofTask bool  // the pipeline takes its memory from the pool of the process
}

// Pipeline is a compiled pipeline. Only Counts may be called while another method runs.
type Pipeline struct {
	settings  Settings
	body      []statement // the filters, then the chosen output
	steps     []*step
	routes    bool // the text has an output
	closers   []func()
	compiled  allowance
	memoryErr error // set if the process's pool lacked the memory for this pipeline

	bytes, work int64 // the memory and the steps that an event of any size may take

	result          Result
	events, dropped atomic.Int64
}

// Origin says where a record was read. Together with the arrival time it seeds the values that are random in Logstash, such as UUIDs, so that
// reading a record again gives the same document.
type Origin struct {
	Topic     string
	Partition int32
	Offset    int64
}

// Result is what became of one record. It and its texts are valid until the next Run, and while the record's text does not change.
type Result struct {
	Dropped  bool      // by the drop filter
	Err      error     // the record belongs in the dead-letter queue
	Failures []Failure // of the filters that tagged the event
	Routed   bool      // the event reaches the chosen output, or the text has no output

	Index                         string // or the topic of a kafka output
	ID, Action, Pipeline, Routing string // of an elasticsearch or opensearch output
	Key                           string // of a kafka output

	event   event
	running *step // nil between filters
}

// Failure names a filter that could not do its work on an event.
type Failure struct {
	Position
	Plugin, Reason string
}

func (f Failure) String() string { return fmt.Sprintf("%s at %s %s", f.Plugin, f.line(), f.Reason) }

// Check returns all problems of the filters and of the chosen output. It reads the files that they name.
func Check(t *Tree, s Settings) []Problem {
	p, problems := compile(t, s)
	p.release()
	return problems
}

// Compile prepares the filters and the chosen output, and skips the inputs. Its error joins a [*Problem] for each refusal.
func Compile(t *Tree, s Settings) (*Pipeline, error) {
	p, problems := compile(t, s)
	var refusals []error
	for i := range problems {
		if problems[i].Refused {
			refusals = append(refusals, &problems[i])
		}
	}
	if refusals == nil && p.memoryErr != nil {
		refusals = []error{p.memoryErr}
	}
	if refusals != nil {
		p.release()
		return nil, errors.Join(refusals...)
	}
	return p, nil
}

// Run makes an event of a text, and runs the pipeline over it. arrival is the default of @timestamp, and the present for the date filter.
// An event that exceeds its limits of memory or steps has an error. A large event waits while others use up the memory of the process.
func (p *Pipeline) Run(text []byte, arrival time.Time, origin Origin) *Result {
	r := p.run(text, p.settings.codec, arrival, origin)
	r.event.account.Reset()
	return r
}

// run leaves the event charged. The caller resets its account.
func (p *Pipeline) run(text []byte, c codec, arrival time.Time, origin Origin) *Result {
	r, e := &p.result, &p.result.event
	r.Failures, r.Routed, r.running = r.Failures[:0], !p.routes, nil
	r.Index, r.ID, r.Action, r.Pipeline, r.Routing, r.Key = "", "", "", "", "", ""
	e.account.Bytes, e.account.Steps = p.bytes+bytesPerByte*int64(len(text)), p.work+stepsPerByte*int64(len(text))
	e.account.Reset()
	e.reset(arrival, origin)
	p.filter(view(text), c)
	e.large = e.account.Used() > keptBytes
	if r.Dropped, r.Err = e.dropped, e.fault; r.Dropped || r.Err != nil {
		r.Routed = false
	}
	if p.events.Add(1); r.Dropped {
		p.dropped.Add(1)
	}
	return r
}

func (p *Pipeline) filter(text string, c codec) {
	r, e := &p.result, &p.result.event
	defer r.stopOverdrawn()
	e.take(len(text))
	e.read(text, c, &p.settings)
	runAll(p.body, r)
	if e.account.Used() > smallEvent && !e.dropped && e.fault == nil {
		e.take(e.weigh(e.data, 0)) // for the document
	}
}

// AppendJSON appends the document. With withMetadata it has @metadata, unless that is empty.
func (r *Result) AppendJSON(dst []byte, withMetadata bool) []byte {
	e := &r.event
	dst = appendJSONMembers(append(dst, '{'), e.data)
	if withMetadata && len(e.metadata.members) > 0 {
		if len(e.data.members) > 0 {
			dst = append(dst, ',')
		}
		dst = append(appendJSONMembers(append(dst, `"`+metadataName+`":{`...), e.metadata), '}')
	}
	return append(dst, '}')
}

// Counts returns "events" and "dropped". For each filter that can fail it has "grok at web.conf:3", the events that reached the filter,
// and "grok at web.conf:3 failed".
func (p *Pipeline) Counts() map[string]int64 {
	counts := map[string]int64{"events": p.events.Load(), "dropped": p.dropped.Load()}
	for _, s := range p.steps {
		if s.canFail {
			name := s.name + " at " + s.at.line()
			counts[name+" failed"] += s.failed.Load()
			counts[name] += s.seen.Load()
		}
	}
	return counts
}

// Close releases the databases.
func (p *Pipeline) Close() error {
	p.release()
	return nil
}

func (p *Pipeline) release() {
	for _, release := range p.closers {
		release()
	}
	p.closers = nil
	p.compiled.leave()
}

// statement is a filter, an output or an if.
type statement func(r *Result)

func runAll(body []statement, r *Result) {
	for _, run := range body {
		if r.event.dropped || r.event.fault != nil {
			return
		}
		run(r)
	}
}

// step is one filter of a pipeline.
type step struct {
	name    string
	at      Position
	filter  run
	common  *common
	canFail bool

	rescues bool     // a fault is a failure of this filter, not an error of the record
	tags    []string // for that failure

	seen, failed atomic.Int64
}

func (s *step) run(r *Result) {
	e := &r.event
	e.failure, e.tagged, r.running = "", false, s
	if s.filter(e) && s.common != nil {
		s.common.apply(e)
	}
	if r.running = nil; e.fault != nil && s.rescues {
		e.fail("failed: "+e.fault.Error(), s.tags)
		e.fault = nil
	} else if e.fault != nil {
		e.fault = fmt.Errorf("%s at %s: %w", s.name, s.at.line(), e.fault)
	}
	if s.seen.Add(1); e.failure != "" {
		s.failed.Add(1)
	}
	if e.tagged {
		r.Failures = append(r.Failures, Failure{s.at, s.name, e.failure})
	}
}
