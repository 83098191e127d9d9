package pipeline

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/dev/testrun"
	"github.com/millrace-io/millrace/internal/system/work"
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
	testrun.NeedsWhole(t)
	testrun.Sequential(t)
	words := numbered(1000, `"(?i).*error.*code%d.*" => "x" `)
	p := mustCompile(t, `filter { translate { source => "message" regex => true dictionary => {`+words+`} } }`, Settings{Plain: true})
	if r := p.Run([]byte(numbered(500, "error code of %d ")), time.Unix(0, 0), Origin{}); r.Err != nil {
		t.Error(r.Err)
	}
}

// filterInputs has options and a part of a large ordinary input for each filter.
var filterInputs = map[string]struct{ options, part string }{
	"geoip":       {`source => "message" target => "at"`, "%d:"},
	"cidr":        {`address => "%{message}" network => "10.0.0.0/8"`, "%d."},
	"csv":         {``, `"a""%d",`},
	"date":        {`match => [ "message", "ISO8601" ]`, "%d"},
	"de_dot":      {`nested => true recursive => true`, `"a.%[1]d.b":{"c.%[1]d":1},`},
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

// Ten times the input may cost about ten times the memory and the steps.
func TestFiltersGrowLinearly(t *testing.T) {
	database := filepath.Join(t.TempDir(), "city.mmdb")
	writeFile(t, database, cityDatabase("Here"))
	grows := func(name, filter string, s Settings, text func(n int) string) {
		p := mustCompile(t, "filter { "+filter+" }", s)
		defer p.Close()
		var charged []int64 // the bytes and the steps of each run
		testrun.Linear(t, name, 200, func(n int) func() {
			record := []byte(text(n))
			return func() {
				r := p.run(record, codecEvent, time.Unix(0, 0), Origin{})
				defer r.event.account.Reset()
				if charged = append(charged, r.event.account.Used(), r.event.account.Stepped()); r.Err != nil {
					t.Errorf("%s: %v", name, r.Err)
				}
			}
		})
		if charged[2] > 40*charged[0] || charged[3] > 15*charged[1]+100 {
			t.Errorf("%s: from %d to %d bytes, and from %d to %d steps", name, charged[0], charged[2], charged[1], charged[3])
		}
	}
	members := func(n int) string { return "{" + numbered(n, filterInputs["de_dot"].part) + `"z":1}` }
	for _, f := range filters {
		in, has := filterInputs[f.name]
		text := func(n int) string { return strings.Repeat(numbered(9, in.part), n/10) }
		if f == &deDotFilter { // it reads the names of fields
			text = members
		}
		if !has {
			t.Errorf("the table lacks the filter %s", f.name)
			continue
		}
		grows(f.name, f.name+" { "+in.options+" }", Settings{Plain: f != &deDotFilter, GeoIPDatabase: database}, text)
	}
	for _, part := range []string{"a=( ", `a=[ b=< c=\" `} {
		grows("kv with "+part, "kv {}", Settings{Plain: true}, func(n int) string { return strings.Repeat(part, n) })
	}
	grows("the codec event", "", Settings{}, members)
	grows("the codec plain", "", Settings{Plain: true}, func(n int) string { return strings.Repeat("\xff", n) })
}

func TestTheFilesAndExpressionsOfAPipelineAreBounded(t *testing.T) {
	pools, dir := work.Process(), t.TempDir()
	pools.Pipelines = work.NewPool(1<<20, nil)
	defer work.SetProcess(pools)()
	translate := func(options string) string {
		return `translate { source => "a" dictionary_path => "FILE" ` + options + " }"
	}
	for file, c := range map[string]struct {
		filter, start, part, end string
		many                     int
	}{
		"words.csv":   {translate(""), "", "%d,a\n", "", 12_000},
		"words.json":  {translate(""), "{", `"%d":1,`, `"a":1}`, 12_000},
		"words.yml":   {translate(""), "", "a%d: 1\n", "", 3000},
		"aliases.yml": {translate(""), "a: &a [" + strings.Repeat("1,", 200) + "1]\n", "a%d: *a\n", "", 100},
		"long.csv":    {translate(""), "", "%0100000d,a\n", "", 11},
		"regex.csv":   {translate("regex => true"), "", "(?:ab|c){50}%d,a\n", "", 100},
		"within.csv":  {translate("exact => false"), "", "word%d,a\n", "", 12_000},
		"twice.csv":   {translate("") + translate(""), "", "%d,a\n", "", 6000},
		"networks":    {`cidr { address => "::1" network_path => "FILE" }`, "", "::%x\n", "", 20_000},
		"patterns":    {`grok { patterns_dir => "FILE" match => { "a" => "%{P1}" } }`, "", "P%d a\n", "", 6000},
		"expression":  {`grok { patterns_dir => "FILE" match => { "a" => ["%{P}", "%{P}"] } }`, "P ", "(?:ab|c){50}%d", "", 50},
		"agents.yml": {`useragent { source => "a" regexes => "FILE" }`, "os_parsers: []\ndevice_parsers: []\nuser_agent_parsers:\n",
			"- regex: '(?:ab|c){50}%d'\n", "", 100},
	} {
		tree, err := Parse("", "filter {"+strings.ReplaceAll(c.filter, "FILE", file)+"}")
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range []int{1, c.many} {
			writeFile(t, filepath.Join(dir, file), c.start+numbered(n, c.part)+c.end)
			_, err := Compile(tree, Settings{Dir: dir})
			if n == 1 && err != nil || n > 1 && (err == nil || !strings.Contains(err.Error(), "of memory; raise --memory")) {
				t.Errorf("%s with %d parts: %.300v", file, n, err)
			}
		}
	}
}

func TestCommasWithinTheTextsOfYAMLAreNoEntries(t *testing.T) {
	pools, dir := work.Process(), t.TempDir()
	pools.Pipelines = work.NewPool(1<<20, nil)
	defer work.SetProcess(pools)()
	writeFile(t, filepath.Join(dir, "words.yml"), numbered(1000, "a%d: a, b, c, d, e, f\n"))
	mustCompile(t, `filter { translate { source => "k" dictionary_path => "words.yml" } }`, Settings{Dir: dir})
}

func TestADictionaryThatOutgrowsTheLimitStaysAsItWas(t *testing.T) {
	pools, dir := work.Process(), t.TempDir()
	pools.Pipelines = work.NewPool(1<<20, nil)
	defer work.SetProcess(pools)()
	synctest.Test(t, func(t *testing.T) {
		path := filepath.Join(dir, "words.csv")
		writeFile(t, path, numbered(7000, "%d,a\n"))
		p := mustCompile(t, `filter { translate { source => "k" dictionary_path => "words.csv" } }`, Settings{Dir: dir})
		for _, c := range []struct {
			n          int
			word, want string
		}{{7001, "b", "b"}, {20_000, "c", "b"}, {7002, "d", "d"}} {
			writeFile(t, path, numbered(c.n, "%d,"+c.word+"\n"))
			time.Sleep(5 * time.Minute)
			if got := fieldsOf(p, `{"k":"1"}`, "%{k}"); got != c.want {
				t.Errorf("with %d words: %s, want %s", c.n, got, c.want)
			}
		}
	})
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
