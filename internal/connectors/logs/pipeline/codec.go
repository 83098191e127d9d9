package pipeline

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace-io/millrace/internal/java/javadate"
)

// A codec says how the text of a record becomes an event.
type codec uint8

const (
	codecEvent   codec = iota // for the records of Millrace's log sources: a JSON object is the event, and a JSON string is its message
	codecJSON                 // Logstash's json codec
	codecElement              // for one object of an array that codecJSON has split; it gets no [event][original]
)

var originalField = fieldOf("[event][original]")

// read fills an empty event from the text of a record. With s.Plain, codecEvent takes every text as a message. With s.Legacy, which is
// ecs_compatibility disabled, the event gets no [event][original].
func (e *event) read(text string, c codec, s *Settings) {
	if !utf8.ValidString(text) { // replace invalid bytes with U+FFFD, in the event's own buffer
		b := e.bytes
		for _, r := range text {
			b = utf8.AppendRune(b, r)
		}
		text = e.keep(b)
	}
	if c != codecEvent {
		e.readObject(text, c == codecJSON && !s.Legacy, s.Zone)
		return
	}
	if r := (jsonReader{rest: text}); !s.Plain && (r.takes('{') || r.takes('"')) {
		switch v, ok := e.readJSON(text); {
		case ok && v.kind == kindObject:
			e.adopt(v.node, s.Zone) // the parsed object becomes the event
			return
		case ok:
			text = v.text
		}
	}
	e.setMessage(text)
	if !s.Legacy {
		details := e.object()
		details.node.members = append(details.node.members, member{"original", textValue(text)})
		e.data.members = append(e.data.members, member{"event", details})
	}
}

func (e *event) setMessage(text string) {
	e.data.members = append(e.data.members,
		member{timestampName, timeValue(e.arrival)}, member{"@version", textValue("1")}, member{"message", textValue(text)})
}

// readObject reads a record with at most one event, as Logstash's codec json does. A blank text and an empty array have none.
func (e *event) readObject(text string, withOriginal bool, zone *time.Location) {
	v, ok := e.readJSON(text)
	if ok && v.kind == kindArray {
		switch items := v.node.members; {
		case len(items) == 0:
			e.dropped = true
			return
		case len(items) == 1:
			v = items[0].value
		case !slices.ContainsFunc(items, func(m member) bool { return m.kind != kindObject }):
			// The caller has already split every array of 2 to maxParts objects with elementsOf, so this one has too many.
			e.raise("the record is an array of %d events, and at most %d can be split", len(items), maxParts)
			return
		}
	}
	if ok && v.kind == kindObject {
		e.adopt(v.node, zone)
		if withOriginal && e.get(originalField).kind == kindMissing {
			e.set(originalField, textValue(text))
		}
		if e.fault == nil { // Logstash, too, fails if the field event is no object
			return
		}
		e.fault, e.data, e.metadata = nil, e.node(), e.node()
	}
	e.dropped = strings.TrimSpace(text) == ""
	e.setMessage(text)
	e.tag("_jsonparsefailure")
}

// maxParts bounds the events of one record, which are all in memory at once.
const maxParts = 10_000

// elementsOf returns the objects of a JSON array that has 2 to maxParts of them and nothing else. For any other text it returns nil.
func elementsOf(text []byte) (objects []json.RawMessage) {
	if r := (jsonReader{rest: view(text)}); !r.takes('[') || !json.Valid(text) {
		return nil
	}
	in := json.NewDecoder(bytes.NewReader(text))
	_, _ = in.Token() // the bracket
	for in.More() {
		var element json.RawMessage
		if in.Decode(&element) != nil || element[0] != '{' || len(objects) == maxParts {
			return nil
		}
		objects = append(objects, element)
	}
	if len(objects) < 2 {
		return nil
	}
	return objects
}

// adopt makes an object the event, and repairs the reserved fields as Logstash does.
func (e *event) adopt(object *node, zone *time.Location) {
	e.data = object
	if object.find("@version") < 0 {
		object.put("@version", textValue("1"))
	}
	if i := object.find(metadataName); i >= 0 {
		metadata := object.members[i].value
		if object.removeAt(i); !metadata.isNil() {
			e.set(&field{name: metadataName, scope: allMetadata}, metadata)
		}
	}
	if tags := object.get(tagsName); !areTags(tags) {
		object.put("_tags", e.array(tags))
		object.put(tagsName, e.array(textValue("_tagsparsefailure")))
	}
	if given := object.get(timestampName); given.isNil() {
		object.put(timestampName, timeValue(e.arrival))
	} else if !e.setTimestamp(given, zone) {
		object.put("_"+timestampName, given)
	}
}

// setTimestamp sets @timestamp from ISO 8601, or from seconds since 1970 as Fluent Bit writes them. For any other value it uses the time of
// arrival and adds a tag.
func (e *event) setTimestamp(given value, zone *time.Location) (ok bool) {
	const lastSecond = 253402300799 // of the year 9999
	var t time.Time
	if given.kind == kindText {
		t, ok = javadate.ParseInstant(given.text, zone)
	} else if seconds := given.float(); given.isNumber() && seconds >= 0 && seconds <= lastSecond {
		t, ok = time.UnixMicro(int64(seconds*1e6+0.5)), true
	}
	if !ok {
		t = e.arrival
		e.tag("_timestampparsefailure")
	}
	e.data.put(timestampName, timeValue(t))
	return ok
}
