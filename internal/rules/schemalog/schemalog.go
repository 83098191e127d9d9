// Package schemalog compares the topics of two schema registries, for mirrors, links and restores.
//
// Records carry only the id of their schema, so regions that exchange records need one id space, which one region at a time writes.
// Two topics conflict if an id has different schemas, or if each has a schema of its own that the other has never had.
package schemalog

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// LeaderHeader has the term of the registry instance that has written a record, as EPOCH/INSTANCE. Mirrored copies must not have it.
// Otherwise the standby's registry would begin epoch 1, treat the primary's schemas of epoch 1 as a fenced leader's, and write tombstones
// for them. The reverse flow would then delete those schemas in the primary.
const LeaderHeader = "millrace-leader"

// IsKey reports whether a record's key is that of a schema registry.
func IsKey(key []byte) bool {
	return len(key) > 0 && key[0] == '{' && bytes.Contains(key, []byte(`"keytype":`)) && bytes.Contains(key, []byte(`"magic":`))
}

// Record is a record of a registry's topic.
type Record struct {
	Offset     int64
	Key, Value []byte
	Leader     string // the value of LeaderHeader
	Copy       bool   // a mirror has written it
}

// Version names one version of a subject.
type Version struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

func (v Version) String() string { return fmt.Sprintf("%q version %d", v.Subject, v.Version) }

type key struct {
	Type string `json:"keytype"`
	Version
}

type schema struct {
	Version
	id   int
	text [sha256.Size]byte
}

// contextID is an id within its context. A subject outside the default context is :.CONTEXT:NAME.
type contextID struct {
	context string
	id      int
}

func (s schema) contextID() contextID {
	rest, qualified := strings.CutPrefix(s.Subject, ":.")
	if !qualified {
		return contextID{id: s.id}
	}
	context, _, _ := strings.Cut(rest, ":")
	return contextID{context, s.id}
}

// arrival is how a schema has first come into a topic.
type arrival struct {
	offset int64
	copy   bool
}

// Log is the state that results from the records of a registry's topic.
type Log struct {
	live        map[Version]schema
	references  map[Version][]Version
	arrivals    map[schema]arrival // also of deleted schemas, until compaction and a restart
	firstOf     map[Version]int64  // the offset of the first schema under each key
	firstSchema int64
	fenced      map[int64]bool
	mirrored    map[MirroredID]bool
	foreign     bool // a record has no leader, and is not a mirror's note about an id
	leader      string
	epoch       int64
}

// New returns the log of an empty topic.
func New() *Log {
	return &Log{live: map[Version]schema{}, arrivals: map[schema]arrival{}, firstOf: map[Version]int64{}, fenced: map[int64]bool{},
		references: map[Version][]Version{}, mirrored: map[MirroredID]bool{}, firstSchema: math.MaxInt64}
}

// parse returns the type of a record, which is "" if the record is unreadable.
func parse(r Record) (keyType string, _ schema, references []Version) {
	var k key
	var value struct {
		ID         int       `json:"id"`
		Schema     string    `json:"schema"`
		References []Version `json:"references"`
	}
	if json.Unmarshal(r.Key, &k) != nil || k.Type == "SCHEMA" && r.Value != nil && json.Unmarshal(r.Value, &value) != nil {
		return "", schema{}, nil
	}
	return k.Type, schema{k.Version, value.ID, sha256.Sum256([]byte(value.Schema))}, value.References
}

// Add takes the next record. Like the registry, it skips those of a leader whose term has ended.
func (l *Log) Add(r Record) {
	number, _, _ := strings.Cut(r.Leader, "/")
	if epoch, err := strconv.ParseInt(number, 10, 64); err == nil && r.Leader != l.leader {
		if epoch <= l.epoch {
			l.fenced[r.Offset] = true
			return
		}
		l.leader, l.epoch = r.Leader, epoch
	}
	if l.addMirroredID(r) {
		return
	}
	keyType, s, references := parse(r)
	l.foreign = l.foreign || r.Leader == ""
	if keyType != "SCHEMA" {
		return
	}
	if r.Value == nil {
		delete(l.live, s.Version)
		delete(l.references, s.Version)
		return
	}
	l.live[s.Version], l.references[s.Version] = s, references
	l.firstSchema = min(l.firstSchema, r.Offset)
	if _, known := l.arrivals[s]; !known {
		l.arrivals[s] = arrival{r.Offset, r.Copy}
	}
	if _, known := l.firstOf[s.Version]; !known {
		l.firstOf[s.Version] = r.Offset
	}
}

func (l *Log) sorted() []schema {
	return slices.SortedFunc(maps.Values(l.live), func(a, b schema) int {
		return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version.Version, b.Version.Version))
	})
}

func (l *Log) byID() map[contextID]schema {
	all := map[contextID]schema{}
	for _, s := range l.sorted() {
		all[s.contextID()] = s
	}
	return all
}

// Clash is an id with a different schema in each of two registries.
type Clash struct {
	ID             int
	Source, Target Version
}

// Clashes returns the ids under which the target would decode the source's records with a wrong schema.
func (l *Log) Clashes(target *Log) (all []Clash) {
	theirs := target.byID()
	for _, s := range l.sorted() {
		if other, has := theirs[s.contextID()]; has && other.text != s.text {
			all = append(all, Clash{s.id, s.Version, other.Version})
			delete(theirs, s.contextID())
		}
	}
	return all
}

// Missing returns the versions that the target does not have.
func (l *Log) Missing(target *Log) (all []Version) {
	for _, s := range l.sorted() {
		if target.live[s.Version] != s {
			all = append(all, s.Version)
		}
	}
	return all
}

// Added returns the versions that were registered here, and that the other topic has never had.
func (l *Log) Added(other *Log) (all []Version) {
	for _, s := range l.sorted() {
		if _, had := other.arrivals[s]; !had && !l.arrivals[s].copy {
			all = append(all, s.Version)
		}
	}
	return all
}

// Conflicts reports whether the topics belong to two registries that must not be merged.
func (l *Log) Conflicts(target *Log) bool {
	return len(l.Clashes(target)) > 0 || len(l.Added(target)) > 0 && len(target.Added(l)) > 0
}

// Admits reports whether a record of this log may be copied to a target with which it does not conflict.
func (l *Log) Admits(r Record, target *Log) bool {
	keyType, s, _ := parse(r)
	switch _, mirrored := MirroredIDOf(r.Key); {
	case l.fenced[r.Offset], mirrored: // the latter is about a topic of its own cluster
		return false
	case keyType == "SCHEMA" && r.Value != nil: // one that was deleted since may have been the cause of a conflict
		return l.live[s.Version] == s
	case keyType == "SCHEMA":
		victim, has := target.live[s.Version]
		return !has || l.meant(r, victim, target)
	case keyType == "DELETE_SUBJECT":
		return !target.has(func(victim schema) bool { return victim.Subject == s.Subject && !l.meant(r, victim, target) })
	}
	// What a registry was told while it had no schemas, such as a compatibility level, must not reconfigure a registry that is in use.
	return r.Offset > l.firstSchema || !target.has(func(s schema) bool { return !target.arrivals[s].copy })
}

func (l *Log) has(matches func(schema) bool) bool {
	for _, s := range l.live {
		if matches(s) {
			return true
		}
	}
	return false
}

// meant reports whether a deletion in this log was about a schema of the target, and not about another under the same key.
func (l *Log) meant(deletion Record, victim schema, target *Log) bool {
	if first, known := l.firstOf[victim.Version]; !known || first > deletion.Offset { // compaction has removed the deleted schema
		return target.arrivals[victim].copy
	}
	had, known := l.arrivals[victim]
	return known && had.offset < deletion.Offset
}
