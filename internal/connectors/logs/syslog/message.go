package syslog

import (
	"strconv"
	"strings"
	"time"

	"github.com/leodido/go-syslog/v4/rfc5424"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// schema has the names of Confluent's connector, as far as syslog has the field.
var schema = func() *connect.Schema {
	text, number := connect.StringSchema.Optional(), connect.Int32Schema.Optional()
	return connect.StructOf("io.confluent.syslog.Message",
		connect.Field{Name: "type", Schema: connect.StringSchema}, // RFC3164, RFC5424, or UNKNOWN for what is neither
		connect.Field{Name: "timestamp", Schema: connect.TimestampSchema.Optional()},
		connect.Field{Name: "facility", Schema: number},
		connect.Field{Name: "level", Schema: number},
		connect.Field{Name: "host", Schema: text},
		connect.Field{Name: "appName", Schema: text},
		connect.Field{Name: "processId", Schema: text},
		connect.Field{Name: "messageId", Schema: text},
		connect.Field{Name: "structuredData", Schema: connect.MapOf(connect.StringSchema, connect.MapOf(connect.StringSchema, connect.StringSchema)).Optional()},
		connect.Field{Name: "message", Schema: text},
		connect.Field{Name: "remoteAddress", Schema: text},
		connect.Field{Name: "rawMessage", Schema: connect.StringSchema},
	)
}()

// fields are the parts of a message. An empty string is a part that the message does not have.
type fields struct {
	kind                   string
	at                     time.Time
	host, app, process, id string
	data                   connect.Value
	text                   string
}

// parser parses syslog messages as real devices send them. Whatever it does not recognize as a header stays in the text. Each connection has a
// parser, so it does not hold on to the library's parser, which would keep its last message in memory.
type parser struct{ zone *time.Location }

func newParser(zone *time.Location) *parser { return &parser{zone} }

// parse turns a message into a value of the schema.
func (p *parser) parse(raw []byte, sender string, now time.Time) connect.Datum {
	all := string(raw)
	f := fields{kind: "UNKNOWN", text: all}
	var facility, level, at connect.Value
	if priority, rest, found := splitPriority(smallfile.TrimMark(all)); found {
		facility, level = connect.Int32Value(priority/8), connect.Int32Value(priority%8)
		if parsed, ok := p.parse5424(rest, now); ok {
			f = parsed
		} else if parsed, ok := p.parse3164(rest, now); ok {
			f = parsed
		} else if parsed, ok := p.parseUndated(rest, now); ok {
			f = parsed
		}
	}
	if !f.at.IsZero() {
		at = connect.Int64Value(f.at.UnixMilli())
	}
	return connect.Struct(schema, connect.StringValue(f.kind), at, facility, level, text(f.host), text(f.app), text(f.process), text(f.id), f.data, text(f.text),
		connect.StringValue(sender), connect.StringValue(all))
}

// splitPriority reads <13> at the start of a message.
func splitPriority(s string) (priority int32, rest string, found bool) {
	number, rest, closed := strings.Cut(s, ">")
	if !closed || len(number) < 2 || len(number) > 4 || number[0] != '<' {
		return 0, "", false
	}
	n, err := strconv.ParseUint(number[1:], 10, 8)
	return int32(n), rest, err == nil && n <= 191
}

// parse5424 reads what follows the priority:
//
//	1 TIME HOST APP PROCESS ID [structured data] text
//
// It splits the header itself, because the library stops at the first field that exceeds a limit of the RFC.
func (p *parser) parse5424(s string, now time.Time) (f fields, ok bool) {
	version, s, _ := strings.Cut(s, " ")
	if n, err := strconv.ParseUint(version, 10, 8); err != nil || n == 0 {
		return f, false
	}
	stamp, s, _ := strings.Cut(s, " ")
	if stamp != "-" {
		if f.at, stamp, ok = splitTime(stamp, p.zone, now); !ok || stamp != "" {
			return f, false
		}
	}
	for _, field := range []*string{&f.host, &f.app, &f.process, &f.id} {
		if *field, s, _ = strings.Cut(s, " "); *field == "-" {
			*field = ""
		}
	}
	f.kind, f.text = "RFC5424", s
	if s == "-" || strings.HasPrefix(s, "- ") {
		f.text = s[min(2, len(s)):]
	} else if m, err := rfc5424.NewParser().Parse([]byte("<0>1 - - - - - " + s)); err == nil {
		if m, ok := m.(*rfc5424.SyslogMessage); ok && m.StructuredData != nil {
			if f.data, f.text = structured(*m.StructuredData), ""; m.Message != nil {
				f.text = *m.Message
			}
		}
	}
	f.text = smallfile.TrimMark(f.text)
	return f, true
}

func structured(all map[string]map[string]string) connect.Value {
	plain := make(map[string]any, len(all))
	for id, params := range all {
		inner := make(map[string]any, len(params))
		for name, value := range params {
			inner[name] = value
		}
		plain[id] = inner
	}
	return connect.ValueOf(plain)
}

func text(s string) connect.Value {
	if s == "" {
		return connect.Value{}
	}
	return connect.StringValue(s)
}
