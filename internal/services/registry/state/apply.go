package state

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/millrace-io/millrace/internal/system/jsoncount"
	"github.com/millrace-io/millrace/registry/format"
)

// Machine applies records in the order of the log. Only one goroutine may use it; the snapshots are for all.
type Machine struct {
	now *Snapshot
	// odd maps a key as this registry writes it to the equivalent keys with other bytes. An older registry wrote those, or Redpanda's,
	// whose keys have more fields. Each needs a tombstone of its own, or its value returns after compaction.
	odd    map[string][][]byte
	leader Leader
	// Passed counts the records that were skipped as unknown or unreadable, by the type of their key.
	Passed map[string]int
}

// NewMachine returns the machine of an empty topic.
func NewMachine() *Machine {
	return &Machine{now: newSnapshot(), odd: make(map[string][][]byte), Passed: make(map[string]int)}
}

// On returns a machine that continues from a copy of a snapshot, to try out the effect of records.
func On(s *Snapshot) *Machine {
	m := NewMachine()
	m.now = s.clone()
	return m
}

// Snapshot returns the current state.
func (m *Machine) Snapshot() *Snapshot { return m.now.clone() }

// Leader returns the current leader term.
func (m *Machine) Leader() Leader { return m.leader }

// ErrFenced is the error of a record whose writer was no longer the leader. The current leader overwrites that record's key.
var ErrFenced = errors.New("another instance leads since")

// admit reports whether a record belongs to the current term, or begins a new one.
func (m *Machine) admit(l Leader) bool {
	switch {
	case l == Leader{} || l == m.leader:
		return true
	case l.Epoch > m.leader.Epoch: // what began the term may have been compacted away
		m.leader = l
		return true
	}
	return false
}

// Current returns a record with the current state for the key of r, which can overwrite r.
func (m *Machine) Current(r Record) Record {
	var key recordKey
	json.Unmarshal(r.Key, &key)
	switch key.KeyType {
	case "SCHEMA":
		if v := m.now.Version(key.Subject, key.Version); v != nil {
			r = v.Record()
		} else {
			r = Record{Key: r.Key}
		}
	case "CONFIG":
		r = SetConfig(key.Subject, m.now.Config(key.Subject))
	case "MODE":
		r = SetMode(key.Subject, m.now.Mode(key.Subject))
	case "DELETE_SUBJECT": // a late one would delete the subject as soon as compaction has removed the start of the term that fenced it
		upTo := 0
		for v := range m.now.Versions(key.Subject) {
			if !v.Deleted {
				break
			}
			upTo = v.Version
		}
		if r = (Record{Key: r.Key}); upTo > 0 {
			r = DeleteSubject(key.Subject, upTo)
		}
	case "CLEAR_SUBJECT": // a late one would forget what is deleted now
		if r = (Record{Key: r.Key}); len(m.cleared(key.Subject)) == 0 {
			r = ClearSubject(key.Subject)
		}
	case "CONTEXT":
		_, known := m.now.contexts.Get(key.Context)
		r = SetContext(key.Context, known)
	default: // a NOOP keeps the highest ids
		r = m.now.Noop()
	}
	return r
}

// Aliases returns the other keys under which something was written that is now written under this one.
func (m *Machine) Aliases(key []byte) [][]byte { return m.odd[string(key)] }

// Apply folds in a record. An error says why it was passed over; the log goes on after it.
func (m *Machine) Apply(r Record) error {
	var key recordKey
	if err := json.Unmarshal(r.Key, &key); err != nil {
		m.Passed["unreadable"]++
		return fmt.Errorf("a key is no JSON: %w", err)
	}
	if !m.admit(r.Leader) {
		return fmt.Errorf("the record %s: %w", r.Key, ErrFenced)
	}
	err := checkSize(r)
	if err != nil {
		m.passOver(key, r.Value, err)
		return fmt.Errorf("the record %.200s: %w", r.Key, err)
	}
	switch key.KeyType {
	case "SCHEMA":
		err = m.schema(key, r)
	case "CONFIG":
		err = m.config(key, r.Value)
	case "MODE":
		err = m.mode(key, r.Value)
	case "CONTEXT":
		if r.Value == nil {
			m.now.contexts.Delete(key.Context)
		} else {
			m.now.contexts.ReplaceOrInsert(key.Context)
		}
	case "DELETE_SUBJECT":
		err = m.deleteSubject(r.Value)
	case "CLEAR_SUBJECT":
		if r.Value != nil {
			for _, v := range m.cleared(key.Subject) {
				m.forget(v)
			}
		}
	case "NOOP":
		m.mirroredID(r)
		err = m.raiseMaxIDs(r.MaxIDs)
	default:
		m.Passed[key.KeyType]++
		return nil
	}
	if err != nil {
		m.passOver(key, r.Value, err)
		return fmt.Errorf("the record %s: %w", r.Key, err)
	}
	m.remember(key, r)
	return nil
}

// MaxRecord is how large a record is that the registry writes: a schema of format.MaxText, escaped.
const MaxRecord = 12 << 20

// checkSize refuses a record that takes too much memory to decode. It admits all that a release has written, whatever the number of
// values: lists and maps of texts take memory in proportion to their bytes, and a written rule or reference has over 24 bytes.
func checkSize(r Record) error {
	structs, _ := jsoncount.Of(r.Value, "tags", "properties", "sensitive", "params")
	if len(r.Value) <= MaxRecord && structs <= jsoncount.MaxStored {
		return jsoncount.CheckStored(r.MaxIDs)
	}
	return jsoncount.CheckStored(r.Value, r.MaxIDs)
}

// passOver counts a record that cannot be read. The id of its schema stays taken: messages may carry that id, and another schema
// under it would decode them wrongly. So does its version: after another record with its key, compaction would remove it.
func (m *Machine) passOver(key recordKey, value []byte, cause error) {
	m.Passed["unreadable"]++
	if key.KeyType != "SCHEMA" {
		return
	}
	var only struct {
		ID int `json:"id"`
	}
	if json.Unmarshal(value, &only) == nil {
		m.raise(Context(key.Subject), only.ID)
	}
	var status struct {
		Deleted bool `json:"deleted"`
	}
	_ = json.Unmarshal(value, &status) // a version counts as active unless its record says otherwise
	m.now.skipped.ReplaceOrInsert(&Skipped{Subject: key.Subject, Version: key.Version, ID: only.ID, Deleted: status.Deleted, Cause: cause})
}

// remember keeps the bytes of keys that we would write in another way.
func (m *Machine) remember(key recordKey, r Record) {
	if key.KeyType != "SCHEMA" && key.KeyType != "CONFIG" && key.KeyType != "MODE" {
		return
	}
	ours := string(keyOf(key.KeyType, key.Subject, key.Version))
	if ours == string(r.Key) {
		return
	}
	known := m.odd[ours]
	at := slices.IndexFunc(known, func(k []byte) bool { return string(k) == string(r.Key) })
	switch {
	case at < 0 && r.Value != nil:
		m.odd[ours] = append(known, r.Key)
	case at >= 0 && r.Value == nil:
		m.odd[ours] = slices.Delete(known, at, at+1)
	}
}

func (m *Machine) schema(key recordKey, r Record) error {
	old := m.now.Version(key.Subject, key.Version)
	m.now.skipped.Delete(&Skipped{Subject: key.Subject, Version: key.Version})
	if r.Value == nil {
		if old != nil {
			m.forget(old)
		}
		return nil
	}
	var value schemaValue
	if err := json.Unmarshal(r.Value, &value); err != nil {
		return err
	}
	v := &Version{
		Schema:  format.Schema{Type: value.SchemaType, Text: value.Schema, References: value.References, Metadata: value.Metadata, RuleSet: value.RuleSet},
		Subject: key.Subject, Version: key.Version, ID: value.ID, Deleted: value.Deleted, Timestamp: r.Timestamp,
	}
	if v.Type == "" {
		v.Type = format.Avro // older registries leave it out
	}
	if sum, err := base64.StdEncoding.DecodeString(value.MD5); err == nil && len(sum) == len(v.Hash) {
		copy(v.Hash[:], sum)
	} else {
		v.Hash = v.Schema.Hash()
	}
	context := Context(v.Subject)
	if other := m.now.ByID(context, v.ID); other != nil && other.Text != v.Text && other != old {
		return fmt.Errorf("its id %d has another schema already, that of %s version %d", v.ID, other.Subject, other.Version)
	}
	if old != nil && old.ID != v.ID {
		m.forget(old)
	}
	m.now.versions.ReplaceOrInsert(v)
	m.now.ids.ReplaceOrInsert(use{context, v.ID, v.Subject, v.Version})
	m.now.hashes.ReplaceOrInsert(hashed{context, v.Hash, v.ID})
	for _, r := range v.References {
		m.now.references.ReplaceOrInsert(reference{ResolveReference(v.Subject, r.Subject), r.Version, ContextID{context, v.ID}})
	}
	m.raise(context, v.ID)
	return nil
}

// forget removes a version for good. What was known of its id goes with the last version that has it.
func (m *Machine) forget(v *Version) {
	context := Context(v.Subject)
	m.now.versions.Delete(v)
	if u, found := m.now.ids.Get(use{context: context, id: v.ID, subject: v.Subject}); found && u.version == v.Version {
		m.now.ids.Delete(u)
	}
	for other := range m.now.Versions(v.Subject) { // one that was deleted and came again has two versions with an id
		if other.ID == v.ID {
			m.now.ids.ReplaceOrInsert(use{context, v.ID, v.Subject, other.Version})
		}
	}
	if m.now.ByID(context, v.ID) != nil {
		return
	}
	m.now.hashes.Delete(hashed{context: context, hash: v.Hash})
	for _, r := range v.References {
		m.now.references.Delete(reference{ResolveReference(v.Subject, r.Subject), r.Version, ContextID{context, v.ID}})
	}
}

func (m *Machine) raise(context string, id int) {
	if id > m.now.maxIDs[context] {
		raised := maps.Clone(m.now.maxIDs)
		raised[context] = id
		m.now.maxIDs = raised
	}
}

func (m *Machine) raiseMaxIDs(text []byte) error {
	if len(text) == 0 {
		return nil
	}
	var ids map[string]int
	if err := json.Unmarshal(text, &ids); err != nil {
		return fmt.Errorf("the highest ids: %w", err)
	}
	for context, id := range ids {
		m.raise(context, id)
	}
	return nil
}

func (m *Machine) config(key recordKey, value []byte) error {
	if value == nil {
		m.now.configs.Delete(entry[*Config]{key: key.Subject})
		return nil
	}
	c := new(Config)
	if err := json.Unmarshal(value, c); err != nil {
		return err
	}
	m.now.configs.ReplaceOrInsert(entry[*Config]{key.Subject, c})
	return nil
}

func (m *Machine) mode(key recordKey, value []byte) error {
	if value == nil {
		m.now.modes.Delete(entry[string]{key: key.Subject})
		return nil
	}
	var mode struct {
		Mode string `json:"mode"`
	}
	if err := json.Unmarshal(value, &mode); err != nil {
		return err
	}
	m.now.modes.ReplaceOrInsert(entry[string]{key.Subject, mode.Mode})
	return nil
}

func (m *Machine) deleteSubject(value []byte) error {
	var upTo struct {
		Subject string `json:"subject"`
		Version int    `json:"version"`
	}
	if value == nil {
		return nil
	}
	if err := json.Unmarshal(value, &upTo); err != nil {
		return err
	}
	for _, v := range slices.Collect(m.now.Versions(upTo.Subject)) {
		if v.Version <= upTo.Version && !v.Deleted {
			deleted := *v
			deleted.Deleted = true
			m.now.versions.ReplaceOrInsert(&deleted)
		}
	}
	return nil
}

// cleared lists what a CLEAR_SUBJECT forgets: the deleted versions of a subject, or of all subjects in a context.
func (m *Machine) cleared(subject string) (versions []*Version) {
	context, name := Split(subject)
	for v := range m.now.All(subject) {
		if v.Deleted && (v.Subject == subject || name == "" && Context(v.Subject) == context) {
			versions = append(versions, v)
		}
	}
	return versions
}
