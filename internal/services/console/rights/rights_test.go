package rights

import (
	"bytes"
	"encoding/json"
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/sql/query/decode"
)

func TestPatternsMatchAsRegularExpressions(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	word := func(letters string) string {
		b := make([]byte, random.IntN(7))
		for i := range b {
			b[i] = letters[random.IntN(len(letters))]
		}
		return string(b)
	}
	for range 2000 {
		pattern, name := word("ab.*"), word("ab.*")
		want := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*") + "$").MatchString(name)
		if Pattern(pattern).Matches(name) != want {
			t.Errorf("%q on %q: want %v", pattern, name, want)
		}
	}
}

const example = `role.ops.user.groups=ops
role.ops.manage=*
role.shop.users=ada, bob
role.shop.clusters=eu
role.shop.write=topic:shop-*
role.shop.view=cluster, subject::.eu:*
role.fraud.users=bob
role.fraud.unmask=cards
role.all.users=*
role.all.read=topic:news
mask.cards.topics=shop-*
mask.cards.fields=value.card
mask.names.clusters=us
mask.names.topics=news
mask.names.fields=key
`

func asUTF16(text string) string {
	b := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		b = append(b, byte(unit), byte(unit>>8))
	}
	return string(b)
}

func TestRolesAddUp(t *testing.T) {
	for _, text := range []string{example, "\ufeff" + strings.ReplaceAll(example, "\n", "\r\n"), asUTF16(example)} {
		p, err := ReadText(text, []string{"eu", "us"})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			user, group, cluster, topic string
			level                       Level
			masked                      bool
		}{
			{"ada", "", "eu", "shop-1", Write, true}, {"ada", "", "us", "shop-1", None, true}, {"bob", "", "eu", "shop-1", Write, false},
			{"ada", "", "eu", "shop", None, false}, {"Ada", "", "eu", "shop-1", None, true}, {"ops", "", "eu", "shop-1", None, true},
			{"eve", "ops", "us", "shop-1", Manage, true}, {"eve", "", "eu", "news", Read, false}, {"bob", "", "us", "news", Read, true},
		} {
			a := p.For(c.user, []string{c.group}, c.cluster)
			if level, masked := a.On(Topics, c.topic), a.Masker(c.topic) != nil; level != c.level || masked != c.masked {
				t.Errorf("%+v: %v, masked %v", c, level, masked)
			}
		}
		if a := p.For("ada", nil, "eu"); a.On(Subjects, ":.eu:x") != View || a.OnAll(Topics) != None || a.OnAll(Cluster) != View {
			t.Errorf("ada has %v", a.Grant)
		}
	}
}

func TestWrongFilesAreRefused(t *testing.T) {
	const role = "role.a.users=*\nrole.a.view=*\n"
	for _, c := range [][2]string{
		{"", "there is no role"},
		{role + "roles.a.read=*", "line 3: roles.a.read: unknown key"},
		{role + "role.a.user.group=x", "did you mean role.a.user.groups?"},
		{role + "role.a.everything=x", "a role has users, user.groups"},
		{role + "role.a.read=orders", "no topic:PATTERN"},
		{role + "role.a.read=topic:a topic:b", "matches no topic"},
		{role + "role.a.write=*", "no topic:PATTERN"},
		{role + "role.a.operate=topic:a", "no connector:PATTERN"},
		{role + "role.a.manage=topics:a", "is none of"},
		{role + "role.a.manage=group:", "is none of"},
		{role + "role.a.manage=", "is empty"},
		{role + "role.a.clusters=asia", `does not list "asia"`},
		{role + "role.a.unmask=cards", `no mask "cards"`},
		{role + "role.a.user.groups=team-*", "is a pattern"},
		{role + "role.b.view=*", "has no members"},
		{role + "role.b.users=ada", "gives no right"},
		{role + "mask.m.topics=a", "needs both"},
		{role + "mask.m.topics=topic:a", "matches no topic"},
		{role + "mask.m.fields=card", "is none of key"},
		{role + "mask.m.fields=value.items[0].card", "has brackets"},
		{role + "mask.m.fields=value..card", "empty name"},
		{role + "mask.m.fields=value.card value.name", "lacks a comma"},
		{role + "mask.m.fields=value.card # by law", "has a comment"},
		{role + "mask.m.fields=key\nmask.m.fields = value", "mask.m.fields is set twice"},
		{asUTF16(role + role), "role.a.users is set twice"},
	} {
		if _, err := ReadText(c[0], []string{"eu"}); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%q: %v, want %s", c[0], err, c[1])
		}
	}
}

func TestEachPatternThatMatchesNoTopicIsReportedOnce(t *testing.T) {
	p, err := ReadText("role.a.users=ada\nrole.a.view=*\nmask.m.topics=orders,paymnets,shop-*\nmask.m.fields=key", []string{"eu"})
	if err != nil {
		t.Fatal(err)
	}
	topics := []string{"orders", "payments", "shop-eu"}
	if got := p.UnmatchedTopics("eu", topics); len(got) != 1 || got[0] != (Unmatched{Mask: "m", Text: "paymnets"}) {
		t.Errorf("the unmatched patterns are %v, want paymnets", got)
	}
	if got := p.UnmatchedTopics("eu", topics); got != nil {
		t.Errorf("a second call has returned %v", got)
	}
}

func maskerOf(list string) (*Masker, error) {
	var fields []field
	for text := range strings.SplitSeq(list, ",") {
		f, err := newField(text)
		if err != nil {
			return nil, err
		}
		fields = append(fields, f)
	}
	return newMasker(fields), nil
}

// In these cases H is "[hidden]".
var masked = []struct{ fields, value, want string }{
	{"value.card", `{"id": 1e400, "card": "41\"11", "x": {"card": 1}}`, `{"id": 1e400, "card": H, "x": {"card": 1}}`},
	{"value.card", `{"card":{"a":[1,"}"]},"CARD":null,"c\u0061rd":2,"card":true}`, `{"card":H,"CARD":H,"c\u0061rd":H,"card":H}`},
	{"value.items.card", ` [{"items":[{"card":1},[{"card":2,"n":3}],4]}] `, ` [{"items":[{"card":H},[{"card":H,"n":3}],4]}] `},
	{"value.**.mail", `{"mail":1,"a":{"b":[{"mail":2}],"email":3}}`, `{"mail":H,"a":{"b":[{"mail":H}],"email":3}}`},
	{"value.*.*name,value.Größe", `{"a":{"lastName":1},"name":2,"GRÖßE":3}`, `{"a":{"lastName":H},"name":2,"GRÖßE":H}`},
	{"value.card.number", `{"card.number":1,"card.number.x":2,"card.kind":3}`, `{"card.number":H,"card.number.x":H,"card.kind":3}`},
	{"value.after.card", `{"after":" {\"card\":1}","note":"{}"}`, `{"after":H,"note":"{}"}`},
	{"value.**.mail", `{"a":"\"{\\\"mail\\\":1}\"","b":"\"[sic]"}`, `{"a":H,"b":"\"[sic]"}`},
	{"value.card", `{"id":1}`, `{"id":1}`},
	{"key.card", `card=4111`, `card=4111`},
	{"value.card", `{"card":4111`, Hidden},
	{"value.card", `{"id":1}{"card":4111}`, Hidden},
	{"value.card", `card=4111`, Hidden},
	{"value.card", `"{\"card\":4111}"`, Hidden},
	{"value.card", `4111`, Hidden},
	{"value.card", "\x00\x00\x00\x00\x01\x084111", Hidden},
	{"value.card", ``, Hidden},
	{"value", `{"id":1}`, Hidden},
}

func TestMasks(t *testing.T) {
	for _, c := range masked {
		m, err := maskerOf(c.fields)
		if err != nil {
			t.Fatal(err)
		}
		value := []byte(c.value)
		if got := m.Value(value); string(got) != strings.ReplaceAll(c.want, "H", `"`+Hidden+`"`) || string(value) != c.value || m.Value(nil) != nil {
			t.Errorf("%s of %s is %s", c.fields, c.value, got)
		}
	}
	m, _ := maskerOf("key,headers.x-user.*,value.**.card")
	if string(m.Key([]byte("ada"))) != Hidden || !m.Header([]byte("X-User.Name")) || m.Header([]byte("trace")) {
		t.Error("the key and the headers are not masked by their fields")
	}
	value := []byte(`{"id":1,"Items":[{"card":"4111","n":2}]}`)
	if n := testing.AllocsPerRun(100, func() { m.Value(value) }); n > 0 && !testrun.Race { // there sync.Pool drops at random
		t.Errorf("a record takes %v allocations", n)
	}
}

// leadsTo reports whether a path ends at the names, or on the way to them.
func leadsTo(p path, names []string) bool {
	switch {
	case len(p) == 0:
		return true
	case p[0] == anyDepth:
		return leadsTo(p[1:], names) || len(names) > 0 && leadsTo(p, names[1:])
	}
	return len(names) > 0 && p[0].Matches(names[0]) && leadsTo(p[1:], names[1:])
}

// agree compares a masked tree with the original: what a path leads to is hidden, and the rest is kept, but for JSON within strings.
func agree(paths []path, names []string, was, is any) bool {
	for _, p := range paths {
		if leadsTo(p, names) {
			return is == Hidden
		}
	}
	switch was := was.(type) {
	case map[string]any:
		is, _ := is.(map[string]any)
		for name := range was {
			if !agree(paths, append(names, strings.Split(strings.ToLower(name), ".")...), was[name], is[name]) {
				return false
			}
		}
		return len(is) == len(was)
	case []any:
		is, _ := is.([]any)
		for i := range min(len(was), len(is)) {
			if !agree(paths, names, was[i], is[i]) {
				return false
			}
		}
		return len(is) == len(was)
	case string:
		return is == was || is == Hidden && quotesJSON([]byte(was))
	}
	return reflect.DeepEqual(was, is)
}

func FuzzMask(f *testing.F) {
	for _, c := range masked {
		f.Add(c.fields, []byte(c.value))
	}
	f.Add(example, []byte("{}"))
	f.Add("value.a", []byte(`{"schema":{"a":1},"payload":{"a":1,"b":2}}`))
	tree := func(text []byte) (v any) {
		d := json.NewDecoder(bytes.NewReader(text))
		d.UseNumber()
		d.Decode(&v)
		return v
	}
	f.Fuzz(func(t *testing.T, fields string, value []byte) {
		ReadText(fields, nil)
		m, err := maskerOf(fields)
		if err != nil || !m.InValue() || value == nil || strings.Count(fields, "**") > 3 { // leadsTo is exponential in these
			return
		}
		got, paths := m.Value(value), slices.Clone(m.value.paths)
		if _, _, enveloped := decode.Payload(value); enveloped {
			for _, p := range m.value.paths {
				paths = append(paths, slices.Concat(path{"payload"}, p))
			}
		}
		if string(got) != Hidden && (!json.Valid(value) || !json.Valid(got) || !agree(paths, nil, tree(value), tree(got))) {
			t.Errorf("%s of %q is %q", fields, value, got)
		}
	})
}

func BenchmarkMask(b *testing.B) {
	m, _ := maskerOf("value.customer.card,value.**.email")
	value := []byte(`{"orderId":4711,"region":"eu","total":12.5,"customer":{"name":"Ada Lovelace","email":"ada@example.com",` +
		`"card":"4111111111111111"},"items":[{"sku":"tea","n":2},{"sku":"honey","n":1}]}`)
	b.SetBytes(int64(len(value)))
	for b.Loop() {
		m.Value(value)
	}
}
