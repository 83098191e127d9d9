package clusterhealth

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/rules/finding"
)

// The roster (the list of enrolled services) and the mutes (silenced findings) are stored as dynamic configurations of the resource
// metadata.NotesBroker. Earlier releases preserve those and never read them, a backup does not copy them, and the hand-over to Apache Kafka
// leaves them out.
//
//	service.KIND/NAME     Entry as JSON
//	mute.CODE SUBJECT     finding.Mute as JSON
const servicePrefix, mutePrefix = "service.", "mute."

const (
	// maxServices is the limit of each kind of service, so that the users of one kind cannot keep another out.
	maxServices = 64
	maxMutes    = 256
	// maxValue keeps a setting well below the 32,767 bytes that a string of the protocol may have.
	maxValue = 16 << 10
)

// Entry is a service in the roster.
type Entry struct {
	Topic   string    `json:"topic,omitempty"`  // the topic of its first report; later reports need the permission on it
	Stopped time.Time `json:"stopped,omitzero"` // when its last process stopped cleanly; zero while it should run
}

// Notes are the roster and the mutes of one image. They are not changed once read.
type Notes struct {
	Services map[string]Entry
	Mutes    []finding.Mute // by code and subject, including expired ones
}

// ReadNotes reads the settings of metadata.NotesBroker. It skips values that it cannot read.
func ReadNotes(settings map[string]string) Notes {
	n := Notes{Services: make(map[string]Entry)}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		var entry Entry
		var mute finding.Mute
		if name, ok := strings.CutPrefix(key, servicePrefix); ok && json.Unmarshal([]byte(settings[key]), &entry) == nil {
			n.Services[name] = entry
		}
		if strings.HasPrefix(key, mutePrefix) && json.Unmarshal([]byte(settings[key]), &mute) == nil {
			n.Mutes = append(n.Mutes, mute)
		}
	}
	return n
}

// InForce returns the mutes that have not expired.
func (n Notes) InForce(now time.Time) []finding.Mute {
	return slices.DeleteFunc(slices.Clone(n.Mutes), func(m finding.Mute) bool { return !now.Before(m.Until) })
}

// Changes are settings to write; nil deletes one.
type Changes = map[string]*string

func muteKey(m finding.Mute) string { return mutePrefix + string(m.Code) + " " + m.Subject }

func value[T Entry | finding.Mute](v T) *string {
	b, _ := json.Marshal(v) // the times are this node's
	return new(string(b))
}

// Mute stores a mute in place of one with the same code and subject. It removes the mutes that have expired.
func (n Notes) Mute(m finding.Mute, by string, now time.Time) (Changes, error) {
	changes := make(Changes)
	others := 0
	for _, old := range n.Mutes {
		switch {
		case !now.Before(old.Until):
			changes[muteKey(old)] = nil
		case muteKey(old) != muteKey(m):
			others++
		}
	}
	if others >= maxMutes {
		return nil, kafka.PolicyViolation.Errorf("the cluster has %d mutes already; end some, or mute a code without a subject", maxMutes)
	}
	m.Until = now.Add(m.For).UTC()
	m.By = by
	stored := value(m)
	if len(*stored) > maxValue {
		return nil, kafka.PolicyViolation.Errorf("the subjects of the mute take more than %d bytes; mute them one by one", maxValue)
	}
	changes[muteKey(m)] = stored
	return changes, nil
}

// Unmute ends a mute. If which has an end, a mute that was set again since then stays.
func (n Notes) Unmute(which finding.Mute, now time.Time) (Changes, error) {
	for _, m := range n.InForce(now) {
		if muteKey(m) == muteKey(which) && (which.Until.IsZero() || which.Until.Equal(m.Until)) {
			return Changes{muteKey(m): nil}, nil
		}
	}
	return nil, kafka.ResourceNotFound.Errorf("no mute has the code %.64q and the subject %q", which.Code, which.Subject)
}

// Forget removes a service from the roster.
func (n Notes) Forget(service string) (Changes, error) {
	if _, ok := n.Services[service]; ok {
		return Changes{servicePrefix + service: nil}, nil
	}
	if len(n.Services) == 0 {
		return nil, kafka.ResourceNotFound.Errorf("the cluster knows no service %q, and no other", service)
	}
	return nil, kafka.ResourceNotFound.Errorf("the cluster knows no service %q; it knows %s", service, kafka.SomeOf(slices.Sorted(maps.Keys(n.Services))))
}

// Enrol returns what a report changes in the roster, which is nothing for most. The argument runs says whether some process of the
// service runs after the report.
func (n Notes) Enrol(r *finding.ServiceReport, runs bool, now time.Time) (Changes, error) {
	entry, known := n.Services[r.Service]
	switch {
	case r.Phase == finding.Running && !known:
		if kind := finding.ServiceKind(r.Service); n.count(kind) >= maxServices {
			return nil, kafka.PolicyViolation.Errorf("the cluster knows %d services of the kind %s already; "+
				"`millrace cluster forget` removes those that are gone", maxServices, kind)
		}
		entry.Topic = r.Topic
	case r.Phase == finding.Running && !entry.Stopped.IsZero():
		entry.Stopped = time.Time{}
	case r.Phase == finding.Stopping && known && !runs && entry.Stopped.IsZero():
		entry.Stopped = now.UTC()
	default:
		return nil, nil
	}
	return Changes{servicePrefix + r.Service: value(entry)}, nil
}

func (n Notes) count(kind string) (services int) {
	for name := range n.Services {
		if finding.ServiceKind(name) == kind {
			services++
		}
	}
	return services
}
