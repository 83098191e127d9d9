package schemalog

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
)

// A mirror copies records with the schema ids of their source. It therefore tells the target's registry what those ids mean, with one record
// in that registry's topic for each topic, id and schema:
//
//	key    {"keytype":"NOOP","mirrored":{"topic":"eu.orders","id":1,"digest":"9f86d081884c7d65"},"magic":0}
//	value  {}
//
// The registry refuses a lookup of the id for the topic's subjects while it has a schema with another digest under that id. A tombstone ends
// that. The key type is NOOP so that other registries and release 0.10.0 skip these records. Confluent's registry stops reading its topic at a
// key type that it does not know.

// mirroredKey is the key of such a record.
type mirroredKey struct {
	Type     string     `json:"keytype"`
	Mirrored MirroredID `json:"mirrored"`
	Magic    int        `json:"magic"`
}

// MirroredID says that a topic may have records whose id stands for the schema with this digest.
type MirroredID struct {
	Topic  string `json:"topic"`
	ID     int    `json:"id"`
	Digest string `json:"digest"`
}

// Key returns the key of its record.
func (m MirroredID) Key() []byte {
	key, _ := json.Marshal(mirroredKey{Type: "NOOP", Mirrored: m}) // texts and numbers cannot fail
	return key
}

// MirroredIDOf returns the MirroredID in the key of a record. It returns false for any other record.
func MirroredIDOf(key []byte) (MirroredID, bool) {
	var k mirroredKey
	err := json.Unmarshal(key, &k)
	return k.Mirrored, err == nil && k.Type == "NOOP" && k.Mirrored.Topic != ""
}

// Content returns the hash of a version's text, and the versions to which it refers.
type Content func(Version) (text [sha256.Size]byte, references []Version)

// Digest identifies the schema of a version in any registry, together with the schemas to which it refers.
func Digest(root Version, content Content) string {
	sum, visited := sha256.New(), map[Version]bool{}
	var add func(Version)
	add = func(v Version) {
		if visited[v] {
			return
		}
		visited[v] = true
		text, references := content(v)
		sum.Write(text[:])
		for _, reference := range references {
			add(reference)
		}
	}
	add(root)
	return hex.EncodeToString(sum.Sum(nil)[:8])
}

// addMirroredID takes a record if it has a MirroredID, and reports whether it has one.
func (l *Log) addMirroredID(r Record) bool {
	m, has := MirroredIDOf(r.Key)
	switch {
	case !has:
	case r.Value == nil:
		delete(l.mirrored, m)
	default:
		l.mirrored[m] = true
	}
	return has
}

// Meanings says what the ids in the records of a cluster stand for. It is a view of a Log at one moment.
type Meanings struct {
	// MaxID is the highest id that has a meaning.
	MaxID int

	log      *Log
	versions map[int]Version  // by id, in the default context
	subjects map[string][]int // the ids of each subject
	mirrored map[string]map[int][]string
}

// Meanings returns the current view.
func (l *Log) Meanings() Meanings {
	m := Meanings{log: l, versions: map[int]Version{}, subjects: map[string][]int{}, mirrored: map[string]map[int][]string{}}
	for _, s := range l.sorted() {
		if s.contextID().context == "" {
			m.versions[s.id], m.subjects[s.Subject] = s.Version, append(m.subjects[s.Subject], s.id)
			m.MaxID = max(m.MaxID, s.id)
		}
	}
	for known := range l.mirrored {
		if m.mirrored[known.Topic] == nil {
			m.mirrored[known.Topic] = map[int][]string{}
		}
		m.mirrored[known.Topic][known.ID] = append(m.mirrored[known.Topic][known.ID], known.Digest)
		m.MaxID = max(m.MaxID, known.ID)
	}
	return m
}

// IDsOf returns the ids that the registry knows for a topic: those of its subjects, and those that a mirror has copied into it.
func (m Meanings) IDsOf(topic string) []int {
	ids := slices.Concat(m.subjects[topic+"-key"], m.subjects[topic+"-value"])
	for id := range m.mirrored[topic] {
		ids = append(ids, id)
	}
	return ids
}

// digest returns the digest of the registry's own schema with an id, or "".
func (m Meanings) digest(id int) string {
	v, has := m.versions[id]
	if !has {
		return ""
	}
	return Digest(v, func(v Version) ([sha256.Size]byte, []Version) { return m.log.live[v].text, m.log.references[v] })
}

// digestsIn returns the schemas that an id may stand for in a topic. There are several if both a mirror and local clients write to it.
func (m Meanings) digestsIn(topic string, id int) []string {
	digests := slices.Clone(m.mirrored[topic][id])
	if own := m.digest(id); own != "" && (len(digests) == 0 || m.registeredFor(topic, id)) {
		digests = append(digests, own)
	}
	return digests
}

// registeredFor reports whether one of a topic's subjects has an id.
func (m Meanings) registeredFor(topic string, id int) bool {
	return slices.Contains(m.subjects[topic+"-key"], id) || slices.Contains(m.subjects[topic+"-value"], id)
}

// OnlyOfOtherTopics reports whether nothing in this registry connects an id with a topic. A subject that is not named after a topic may
// serve any.
func (m Meanings) OnlyOfOtherTopics(topic string, id int) bool {
	for subject, ids := range m.subjects {
		if !strings.HasSuffix(subject, "-key") && !strings.HasSuffix(subject, "-value") && slices.Contains(ids, id) {
			return false
		}
	}
	return !m.registeredFor(topic, id) && len(m.mirrored[topic][id]) == 0
}

// Untold returns what a target's registry must be told before the records of a topic with an id are copied into its topic remote. That
// includes an id that the target lacks, because it may give that id to another schema later. replicated says that the target's registry
// gets the source's schemas, so that a missing id is only late.
func (m Meanings) Untold(target Meanings, topic, remote string, id int, replicated bool) (untold []MirroredID) {
	if target.registeredFor(topic, id) && m.OnlyOfOtherTopics(topic, id) {
		return nil // the topic's producers use the target's registry, although their own cluster has one too
	}
	theirs := target.digest(id)
	for _, digest := range m.digestsIn(topic, id) {
		if digest != theirs && (theirs != "" || !replicated) && !slices.Contains(target.mirrored[remote][id], digest) {
			untold = append(untold, MirroredID{remote, id, digest})
		}
	}
	return untold
}

// OfAnotherRegistry reports whether only other registries than Millrace's have written to the topic. Those do not know a MirroredID.
func (l *Log) OfAnotherRegistry() bool { return l.foreign && l.leader == "" }

// HasCopies reports whether a mirror has written one of the schemas.
func (l *Log) HasCopies() bool {
	return l.has(func(s schema) bool { return l.arrivals[s].copy })
}
