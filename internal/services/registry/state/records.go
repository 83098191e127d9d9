package state

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/registry/format"
)

// Record is one record of the topic _schemas. Keys and values are JSON, byte for byte as Confluent's registry writes
// them, since compaction compares the bytes of keys:
//
//	{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}  {"subject":"s","version":1,"id":1,…,"schema":"…","deleted":false}
//	{"keytype":"CONFIG","subject":"s","magic":0}              {"subject":"s","compatibilityLevel":"FULL"}; without a subject: for all
//	{"keytype":"MODE","subject":"s","magic":0}                {"subject":"s","mode":"READONLY"}
//	{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}      {"subject":"s","version":3}: all up to there are deleted
//	{"keytype":"CLEAR_SUBJECT","subject":"s","magic":0}       {"subject":"s"}: what was deleted is gone
//	{"keytype":"CONTEXT","tenant":"default","context":".x","magic":0}  {"tenant":"default","context":".x"}
//	{"keytype":"NOOP","mirrored":{…},"magic":0}               {}: Millrace's own, which a mirror writes; see schemalog.MirroredID
//	{"keytype":"NOOP","magic":0}                              null, and in a header the highest ids that were given
//
// A null value is a tombstone, which deletes what was written under the key.
type Record struct {
	Key, Value []byte
	// MaxIDs are the highest ids ever given, by context, as JSON; only in a NOOP. Deletion and compaction can remove
	// the schema with the highest id, which must not be given again.
	MaxIDs []byte
	// Leader is the term in which the record was written. It is zero for a record of another registry implementation.
	Leader Leader
	// Timestamp is that of a record that was read, in milliseconds since 1970.
	Timestamp int64
}

// Leader is one term of an instance. It begins with a NOOP that has a higher epoch than all before it, and ends with the next such record.
// Machine.Apply skips the later records of an instance that has missed the change. So the order of the log, and not a clock, decides
// between two instances that both believe they are the leader.
type Leader struct {
	Epoch    int64
	Instance string
}

// String returns the form that is stored in a record header: EPOCH/INSTANCE.
func (l Leader) String() string { return strconv.FormatInt(l.Epoch, 10) + "/" + l.Instance }

// ParseLeader is the inverse of Leader.String.
func ParseLeader(text string) (l Leader, err error) {
	epoch, instance, found := strings.Cut(text, "/")
	if l.Epoch, err = strconv.ParseInt(epoch, 10, 64); err != nil || !found {
		return Leader{}, fmt.Errorf("%q names no leader", text)
	}
	l.Instance = instance
	return l, nil
}

// recordKey is any key, as it is read.
type recordKey struct {
	KeyType string `json:"keytype"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
	Context string `json:"context"`
}

func keyOf(kind, subject string, version int) []byte {
	b := append(format.AppendString([]byte(`{"keytype":`), kind), `,`...)
	if subject != "" {
		b = append(format.AppendString(append(b, `"subject":`...), subject), ',')
	}
	if kind == "SCHEMA" {
		return append(strconv.AppendInt(append(b, `"version":`...), int64(version), 10), `,"magic":1}`...)
	}
	return append(b, `"magic":0}`...)
}

// schemaValue is the value of a schema's record.
type schemaValue struct {
	Subject    string             `json:"subject"`
	Version    int                `json:"version"`
	ID         int                `json:"id"`
	MD5        string             `json:"md5,omitempty"`
	SchemaType format.Type        `json:"schemaType,omitempty"`
	References []format.Reference `json:"references,omitempty"`
	Metadata   *format.Metadata   `json:"metadata,omitempty"`
	RuleSet    *format.RuleSet    `json:"ruleSet,omitempty"`
	Schema     string             `json:"schema"`
	Deleted    bool               `json:"deleted"`
}

// Record returns what stores the version.
func (v *Version) Record() Record {
	return Record{Key: keyOf("SCHEMA", v.Subject, v.Version), Value: marshal(schemaValue{
		v.Subject, v.Version, v.ID, base64.StdEncoding.EncodeToString(v.Hash[:]), v.Type, v.References, v.Metadata, v.RuleSet, v.Text, v.Deleted,
	})}
}

// ForgetVersion returns what removes a version for good.
func ForgetVersion(subject string, version int) Record {
	return Record{Key: keyOf("SCHEMA", subject, version)}
}

// DeleteSubject returns what marks all versions up to one as deleted.
func DeleteSubject(subject string, upTo int) Record {
	return Record{Key: keyOf("DELETE_SUBJECT", subject, 0), Value: marshal(struct {
		Subject string `json:"subject"`
		Version int    `json:"version"`
	}{subject, upTo})}
}

// ClearSubject returns what forgets the deleted versions of a subject, or of all subjects in a context.
func ClearSubject(subject string) Record {
	return Record{Key: keyOf("CLEAR_SUBJECT", subject, 0), Value: marshal(struct {
		Subject string `json:"subject,omitempty"`
	}{subject})}
}

// SetConfig returns what stores the configuration of a subject, a context, or of all ("").
func SetConfig(subject string, c *Config) Record {
	r := Record{Key: keyOf("CONFIG", subject, 0)}
	if c != nil {
		r.Value = marshal(struct {
			Subject string `json:"subject,omitempty"`
			*Config
		}{subject, c})
	}
	return r
}

// SetMode returns what stores a mode likewise; "" takes it back.
func SetMode(subject, mode string) Record {
	r := Record{Key: keyOf("MODE", subject, 0)}
	if mode != "" {
		r.Value = marshal(struct {
			Subject string `json:"subject,omitempty"`
			Mode    string `json:"mode"`
		}{subject, mode})
	}
	return r
}

// SetContext returns what makes a context known, or forgets it.
func SetContext(context string, exists bool) Record {
	name := format.AppendString([]byte(`"tenant":"default","context":`), context)
	r := Record{Key: fmt.Appendf(nil, `{"keytype":"CONTEXT",%s,"magic":0}`, name)}
	if exists {
		r.Value = fmt.Appendf(nil, `{%s}`, name)
	}
	return r
}

// Noop returns the record that begins a term, and that keeps the highest ids when schemas are about to go.
func (s *Snapshot) Noop() Record {
	return Record{Key: keyOf("NOOP", "", 0), MaxIDs: marshal(s.maxIDs)}
}

// marshal writes JSON with the escapes of Jackson.
func marshal(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err) // all of it are strings and numbers
	}
	n, err := format.ParseJSON(b.String())
	if err != nil {
		panic(err)
	}
	return n.Append(make([]byte, 0, b.Len()))
}
