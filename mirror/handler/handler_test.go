package handler

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// through passes a record of topic t with key k and the header region=eu, and describes what comes out.
func through(h *Handler, topic string) string {
	r := &kgo.Record{Topic: topic, Key: []byte("k"), Headers: []kgo.RecordHeader{{Key: "region", Value: []byte("eu")}}}
	var out []string
	h.Do(r, func(r *kgo.Record) {
		text := r.Topic + " " + string(r.Key)
		for _, h := range r.Headers {
			text += " " + h.Key + "=" + string(h.Value)
		}
		out = append(out, text)
	})
	return strings.Join(out, ", ")
}

func init() {
	Register("twice", func(args string) (Func, error) {
		return func(r *kgo.Record, write func(*kgo.Record)) {
			write(r)
			write(&kgo.Record{Topic: r.Topic, Key: []byte(args)})
		}, nil
	})
}

func TestHandlers(t *testing.T) {
	for _, c := range []struct{ names, args, topic, want, topics string }{
		{"", "", "t", "t k region=eu", "t"},
		{javaDefault, "", "t", "t k region=eu", "t"},
		{"rename", "a=b (.*)-eu=$1", "t-eu", "t k region=eu", "t"},
		{"rename", "a=b", "ab", "ab k region=eu", "ab"},
		{"filter", "header.region=eu key!=x.*", "t", "t k region=eu", "t"},
		{"filter", "header.region=e", "t", "", "t"},
		{"filter", "header.other!=.*", "t", "t k region=eu", "t"},
		{"filter", "value=.*", "t", "", "t"},
		{"header", "from = a b=c", "t", "t k region=eu from=a b=c", "t"},
		{"route", "topic=t header.region=eu {topic}-eu", "t", "t-eu k region=eu", "t t-eu"},
		{"route", "key=x other", "t", "t k region=eu", "t other"},
		{"rename, header, route", "t=u; x=y; header.x=y z", "t", "z k region=eu x=y", "u z"},
		{"twice, rename", "2; t=u", "t", "u k region=eu, u 2", "u"},
	} {
		h, err := Parse(c.names, c.args)
		if err != nil {
			t.Errorf("%s %s: %v", c.names, c.args, err)
			continue
		}
		if got, topics := through(h, c.topic), strings.Join(h.Topics(c.topic), " "); got != c.want || topics != c.topics {
			t.Errorf("%s %s: %q to %q, want %q to %q", c.names, c.args, got, topics, c.want, c.topics)
		}
	}
}

func TestMistakesInHandlers(t *testing.T) {
	for _, c := range [][3]string{
		{"com.example.Mine", "", "classes of Java don't run here"},
		{"rename", "", "FROM=TO"}, {"rename", "a", "FROM=TO"}, {"rename", "(=b", "missing closing"},
		{"filter", "", "PART=REGEX"}, {"filter", "size=3", "PART=REGEX"}, {"header", "x", "NAME=VALUE"}, {"route", "x", "CONDITION"}, {"route", "key=( x", "missing closing"},
		{"rename, header", "a=b", "names 2 handlers"}, {"", "x", "without message.handler"},
	} {
		if _, err := Parse(c[0], c[1]); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s %s: %v, want %s", c[0], c[1], err, c[2])
		}
	}
}
