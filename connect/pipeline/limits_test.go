package pipeline

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/work"
)

func numbered(n int, format string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i+1)
	}
	return b.String()
}

func TestACostlyEventIsAnErrorAndTheNextOneIsNot(t *testing.T) {
	long, items := strings.Repeat("a", 5000), `{"list":[`+strings.Repeat(`"a",`, 999)+`"a"],`
	for name, c := range map[string]struct{ filters, text, budget string }{
		"gaps in an array": {`json { source => "message" }`,
			string(connect.AppendJSONString(nil, `{"a":[]`+numbered(100, `,"[a][%d000]":1`)+`}`)), "memory"},
		"a text that doubles":   {strings.Repeat(`mutate { replace => { "message" => "%{message}%{message}" } }`, 12), long, "memory"},
		"an array that doubles": {strings.Repeat(`mutate { merge => { "list" => "list" } }`, 10), items + `"b":1}`, "memory"},
		"copies of one text":    {numbered(400, `mutate { copy => { "message" => "c%d" } }`), long, "memory"},
		"the rest in gsub":      {`mutate { gsub => [ "message", "a", "\` + "`" + `" ] }`, long, "memory"},
		"a separator":           {`mutate { join => { "list" => "` + long + `" } }`, items + `"b":1}`, "memory"},
		"a word of a dictionary": {`translate { source => "message" exact => false dictionary => { "a" => "` + long + `" } }`,
			long, "memory"},
		"a word for each item": {`translate { source => "list" iterate_on => "list" dictionary => { "a" => "` + long + `" } }`,
			items + `"b":1}`, "memory"},
		"large numbers": {`mutate { convert => { "n" => "integer" } remove_field => "n" }`,
			`{"n":[` + strings.Repeat(`"1e999",`, 2000) + `1]}`, "memory"},
		"an expression of the event": {`mutate { gsub => [ "a", "%{b}", "" ] }`, `{"a":"a","b":"(?:ab|c){5000}"}`, "memory"},
		"a deep stack":               {`if [message] =~ /^(?:(a)|(a)b|[ac])*$/ { drop {} }`, strings.Repeat("a", 60_000), "memory"},
		"open brackets":              {`kv {}`, strings.Repeat("a=( ", 2000), "steps"},
		"a search to the end":        {`mutate { gsub => [ "message", "a*b|a", "" ] }`, long, "steps"},
		"duplicates":                 {`kv { allow_duplicate_values => false }`, numbered(3000, "a=%d "), "steps"},
		"networks of the event": {`cidr { address_field => "list" network => "%{n}" }`,
			items + `"n":"` + strings.Repeat("::,", 5000) + `"}`, "steps"},
	} {
		t.Run(name, func(t *testing.T) {
			p := mustCompile(t, "filter {"+c.filters+"}", Settings{})
			if p.bytes, p.work = 1<<20, 1; c.budget == "memory" {
				p.work = eventSteps
			}
			r := p.Run([]byte(c.text), time.Unix(0, 0), Origin{})
			if spent, _ := errors.AsType[*work.Exhausted](r.Err); spent == nil || spent.What != c.budget || r.Routed || r.Dropped {
				t.Fatalf("the error is %v; want the end of the budget of %s", r.Err, c.budget)
			}
			if r = p.Run([]byte(`{"message":"a=b","list":[]}`), time.Unix(0, 0), Origin{}); r.Err != nil {
				t.Errorf("the next event: %v", r.Err)
			}
		})
	}
}

func TestALargeDictionaryOfExpressionsTakesALongLine(t *testing.T) {
	words := numbered(1000, `"(?i).*error.*code%d.*" => "x" `)
	p := mustCompile(t, `filter { translate { source => "message" regex => true dictionary => {`+words+`} } }`, Settings{Plain: true})
	if r := p.Run([]byte(numbered(500, "error code of %d ")), time.Unix(0, 0), Origin{}); r.Err != nil {
		t.Error(r.Err)
	}
}

// Each filter has a large ordinary input here. Ten times the input may cost about ten times the memory and the steps.
func TestFiltersGrowLinearly(t *testing.T) {
	inputs := map[string]struct{ options, part string }{
		"cidr":        {`address => "%{message}" network => "10.0.0.0/8"`, "%d."},
		"csv":         {``, `"a""%d",`},
		"date":        {`match => [ "message", "ISO8601" ]`, "%d"},
		"de_dot":      {`nested => true recursive => true`, "%d."},
		"dissect":     {`mapping => { "message" => "%{a} %{+a} %{b}" }`, "%d "},
		"drop":        {``, "%d"},
		"fingerprint": {`concatenate_all_fields => true`, "%d"},
		"grok":        {`match => { "message" => "%{COMBINEDAPACHELOG}" }`, `%d - "`},
		"json":        {`source => "message" target => "a"`, `{"a":[%d]} `},
		"kv":          {``, `k%d="a b" `},
		"mutate":      {`gsub => [ "message", "\d", "x" ] uppercase => "message" split => { "message" => "," }`, "ä%d,"},
		"prune":       {`blacklist_values => { "message" => "\d+x" }`, "%d x"},
		"syslog_pri":  {`syslog_pri_field_name => "message"`, "%d"},
		"translate":   {`source => "message" exact => false dictionary => { "1" => "one" }`, "%d"},
		"urldecode":   {``, "%%2%d"},
		"useragent":   {`source => "message"`, "Chrome/%d "},
		"uuid":        {`target => "id"`, "%d"},
	}
	for _, f := range slices.DeleteFunc(slices.Clone(filters), func(f *filter) bool { return f == &geoipFilter }) { // it reads one address
		in, has := inputs[f.name]
		if !has {
			t.Errorf("the table lacks the filter %s", f.name)
			continue
		}
		p := mustCompile(t, "filter { "+f.name+" { "+in.options+" } }", Settings{Plain: true})
		cost := func(n int) (bytes, steps int64) {
			r := p.run([]byte(strings.Repeat(numbered(9, in.part), n)), time.Unix(0, 0), Origin{})
			defer r.event.account.Reset()
			if r.Err != nil {
				t.Errorf("%s: %v", f.name, r.Err)
			}
			return r.event.account.Used(), r.event.account.Stepped()
		}
		bytes, steps := cost(20)
		if moreBytes, moreSteps := cost(200); moreBytes > 40*bytes || moreSteps > 15*steps+100 {
			t.Errorf("%s: from %d to %d bytes, and from %d to %d steps", f.name, bytes, moreBytes, steps, moreSteps)
		}
	}
}

func TestALargeEventBorrowsFromTheProcessUntilItsDocumentIsWritten(t *testing.T) {
	lent := &loans{}
	tr := &transform{Pipeline: mustCompile(t, `filter { mutate { uppercase => "message" } }`, Settings{})}
	pool := work.NewPool(64<<20, lent)
	tr.result.event.account.Pool = pool
	for _, size := range []int{100, 1 << 20} {
		if keep, err := tr.Apply(&connect.Record{Value: connect.String(strings.Repeat("a", size))}); !keep {
			t.Fatal(err)
		}
		kept := max(cap(tr.document), cap(tr.result.event.bytes))
		if (lent.total > 2<<20) != (size > 100) || pool.Used() != 0 || kept > keptBytes {
			t.Errorf("a record of %d bytes borrowed %d, and has not returned %d", size, lent.total, pool.Used())
		}
	}
}

type loans struct{ total int64 }

func (l *loans) TryAcquire(n int64) bool { l.total += n; return true }
func (l *loans) Release(int64)           {}
