package convert

import (
	"bytes"
	"sync/atomic"
	"weak"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/values/weight"
)

// Nearly every envelope has the schema of the one before it, and a payload whose members are the schema's fields in their order, because
// a JsonConverter has written it. Such a record is read in one pass. Any other, and any with an error, takes the general way.

// lastSchema is the schema of the last envelope. The pointer is weak, so that only the bounded caches keep a schema in memory.
type lastSchema struct {
	schema atomic.Pointer[weak.Pointer[connect.Schema]]
}

// remember keeps a schema if the envelope has spelled it as Kafka does.
func (l *lastSchema) remember(s *connect.Schema, text []byte) {
	if string(text) == s.JSON() {
		l.schema.Store(new(weak.Make(s)))
	}
}

// split returns the last schema if an envelope begins with it, and the text at the position of the payload. Otherwise it returns nil.
func (l *lastSchema) split(data []byte) (s *connect.Schema, payload []byte) {
	if last := l.schema.Load(); last != nil {
		s = last.Value()
	}
	if s == nil {
		return nil, nil
	}
	for _, part := range [...]string{`{"schema":`, s.JSON(), `,"payload":`} {
		if len(data) < len(part) || string(data[:len(part)]) != part {
			return nil, nil
		}
		data = data[len(part):]
	}
	if payload, closed := bytes.CutSuffix(data, []byte("}")); closed {
		return s, payload
	}
	return nil, nil
}

// usualPayload is the fast path of fit. It returns false if the text needs the general path.
func (m *meter) usualPayload(s *connect.Schema, text []byte, replaceNull bool) (connect.Value, bool) {
	before := m.Used()
	r := connect.NewJSONReader(text)
	if v, ok := m.usualValue(&r, s, replaceNull); ok && r.AtEnd() {
		return v, true
	}
	m.Give(int(m.Used() - before))
	return connect.Value{}, false
}

func (m *meter) usualValue(r *connect.JSONReader, s *connect.Schema, replaceNull bool) (v connect.Value, ok bool) {
	if s.Type() != connect.TypeStruct || s.Name() == oneOf || !r.BeginObject() {
		v, err := r.Value()
		if err == nil {
			v, err = m.fit("", s, v, replaceNull)
		}
		return v, err == nil
	}
	if !m.Step(valueSteps) || !m.Take(weight.OfFields(s)) {
		return v, false
	}
	fields := make([]connect.Value, len(s.Fields()))
	for i, f := range s.Fields() {
		if !r.Member(f.Name, i == 0) {
			return v, false
		}
		if fields[i], ok = m.usualValue(r, f.Schema, replaceNull); !ok {
			return v, false
		}
	}
	return connect.StructValue(s, fields...), r.EndObject()
}
