package sql

import (
	"encoding/json"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The topic mixed has numbers and times in the forms in which producers write them. PostgreSQL has what they mean, in typed columns.
// An answer must be that of PostgreSQL, or be refused, or have a note.

// mixedTable gives each field its meaning. The array items has one element, and tags = 'a' is meant of the only element of tags.
const mixedTable = `
create type holder as (n numeric, typo numeric);
create table mixed as select (v->>'id')::int as id, key::numeric, header::numeric, (v->>'num')::numeric as num,
	(v->>'digits')::numeric as digits, (v->>'either')::numeric as either, (v->>'sent')::timestamptz as sent, (v->>'got')::timestamptz as got,
	(v->>'us')::timestamptz as us, to_timestamp((v->>'ms')::numeric / 1000) as ms, to_timestamp((v->>'secs')::numeric) as secs,
	case jsonb_typeof(v->'moment') when 'number' then to_timestamp((v->>'moment')::numeric / 1000) else (v->>'moment')::timestamptz end
		as moment, v->>'word' as word, v->'tags'->>0 as tags,
	row(v->'nested'->>'n', v->'nested'->>'n')::holder as nested, row(v->'items'->0->>'n', null)::holder as items, rowtime
	from mixed_records;`

var mixedRules = grammar{
	"S": {"select id from mixed where <B>",
		"select count(*) from mixed where <B> and <B>",
		"select id from mixed order by <N> desc, id",
		"select id from mixed where <B> order by <D>, id limit 5",
		"select min(<N>)::numeric, max(<D>)::timestamptz from mixed",
		"select sum(<N>), count(distinct <N>) from mixed where <B>",
		"select count(distinct (<D>)::timestamptz), max(word) from mixed",
		"select min(id), count(*) from mixed group by <N>",
		"select min(id), count(*) from mixed group by (<D>)::timestamptz",
		"select id, extract(day from <D>), extract(epoch from <D> - <D>) from mixed",
		"select a.id, b.id from mixed a join mixed b on a.<I> = b.<I>",
		"select a.id, b.id from mixed a join mixed b on a.<W> = b.<W>",
		"select id from mixed where <N> <O> any (select <N> from mixed where id < 3)",
		"select id from mixed where <D> not in (select <D> from mixed where id < 3)",
		"select id from mixed a where exists (select 1 from mixed b where b.<I> = a.<I> and b.id < 3)",
		"select id, rank() over (partition by <N> order by <D>) from mixed",
		"select count(*) from (select <N> from mixed union select <N> from mixed) u"},
	"I": {"key", "num", "digits", "either"},
	"W": {"sent", "got", "ms", "rowtime", "moment", "us"},
	"N": {"key", "header", "num", "num", "digits", "either", "(nested).n", "(nested).typo", "(items).n", "",
		"<N>", "<N>", "<N>", "<N>", "coalesce(<N>, <N>)", "greatest(<N>, <N>)", "nullif(<N>, <N>)", "(<N> + 1)", "(<N>)::numeric",
		"case when <B> then <N> end"},
	"D": {"sent", "got", "sent", "got", "rowtime", "ms", "us", "moment", "",
		"<D>", "<D>", "<D>", "<D>", "coalesce(<D>, <D>)", "least(<D>, <D>)", "(<D> + interval '1 hour')",
		"date_trunc('day', <D>)", "(<D>)::timestamptz"},
	"C": {"9", "10.5", "'9'", "'-3'", "'100'"},
	"E": {"'2026-01-05'", "'2026-01-05 06:00'", "'2026-01-05T07:00:00+01:00'", "'2026-01-05T06:00:00Z'", "timestamptz '2026-01-05 06:00'",
		"'2026-1-5'", "'2026/01/05'", "'01/05/2026'", "'2026-01-05 6:00 PM'", "'Jan 5 2026'", "'epoch'"},
	"O": {"=", "<>", "<", "<=", ">", ">="},
	"B": {"word < 'b'", "word = ''", "tags = 'a'", "secs > '2026-01-05'", "secs <= rowtime", "",
		"<N> <O> <N>", "<N> <O> <C>", "<C> <O> <N>", "<D> <O> <D>", "<D> <O> <E>", "<E> <O> <D>", "<N> between <C> and <C>",
		"<D> between <E> and <E>", "<N> in (<C>, <C>, <C>, <C>)", "<D> in (<E>, <E>, <E>, <E>)",
		"<N> is distinct from <N>", "<D> is distinct from <E>", "(<B> or <B>)"},
}

// mixedRecord returns a random record. Few values are possible, so that equal ones meet in different forms.
func mixedRecord(t *testing.T, dice *rand.Rand, id int) *kgo.Record {
	number := func() string { return oneOf(dice, "-3", "0", "9", "10", "10.5", "25", "100") }
	moment := func() time.Time {
		hours, fraction := oneOf(dice, -130, -1, 0, 6, 7, 18, 30), oneOf(dice, 0, 0, 250*time.Millisecond)
		return time.Date(2026, 1, 5, hours, 0, 0, 0, time.UTC).Add(fraction)
	}
	written := func() string {
		if at := moment(); dice.IntN(2) == 0 {
			zone := time.FixedZone("", oneOf(dice, 0, 3600, -8*3600, 19800))
			return at.In(zone).Format(oneOf(dice, time.RFC3339Nano, "2006-01-02 15:04:05.000-07:00", "2006-01-02T15:04:05.000-0700"))
		}
		return moment().Format(oneOf(dice, time.RFC3339Nano, "2006-01-02T15:04:05.000000Z", "2006-01-02 15:04:05.999", time.DateOnly))
	}
	v := map[string]any{
		"num": json.Number(oneOf(dice, number(), number(), "9.00", "1e2")), "digits": number(),
		"either": oneOf[any](dice, number(), json.Number(number())),
		"sent":   written(), "got": written(), "us": moment().Format("01/02/2006"), "ms": moment().UnixMilli(), "secs": moment().Unix(),
		"moment": oneOf[any](dice, written(), moment().UnixMilli()), "word": oneOf(dice, "a", "b", "B", ""),
		"tags":   []string{oneOf(dice, "a", "b")},
		"nested": map[string]any{"n": json.Number(number())}, "items": []any{map[string]any{"n": json.Number(number())}},
	}
	for _, field := range []string{"num", "digits", "either", "sent", "got", "us", "ms", "moment", "word", "nested", "items"} {
		if dice.IntN(8) == 0 {
			delete(v, field)
		}
	}
	v["id"] = id
	return &kgo.Record{Topic: "mixed", Key: []byte(number()), Value: must(json.Marshal(v))(t), Timestamp: moment(),
		Headers: []kgo.RecordHeader{{Key: "n", Value: []byte(number())}}}
}

// excuses reports whether a note can explain a difference. PostgreSQL, too, has one value for the forms of a time, and
// reads a time without a zone as UTC in this test.
func excuses(note string) bool {
	return !strings.Contains(note, "count as one value") && !strings.Contains(note, "read as UTC")
}

func compareMixed(t *testing.T, j judge) {
	ctx, dice, forever := t.Context(), rand.New(rand.NewPCG(uint64(setting(t, "SQL_SEED", 1)), 2)), "-1"
	must(kadm.NewClient(j.cfg.Client).CreateTopics(ctx, 1, 1, map[string]*string{"retention.ms": &forever}, "mixed"))(t)
	must(j.db.Exec(ctx, "create table mixed_records (key text, header text, v jsonb, rowtime timestamptz)"))(t)
	var records []*kgo.Record
	for id := range 30 {
		r := mixedRecord(t, dice, id)
		records = append(records, r)
		must(j.db.Exec(ctx, "insert into mixed_records values ($1, $2, $3, $4)",
			string(r.Key), string(r.Headers[0].Value), r.Value, r.Timestamp))(t)
	}
	must(0, j.cfg.Client.ProduceSync(ctx, records...).FirstErr())(t)
	must(j.db.Exec(ctx, mixedTable))(t)

	g, count, verdicts := generator{dice, mixedRules}, setting(t, "SQL_STATEMENTS", 300), make(map[string]int)
	for range count {
		statement := g.statement(2)
		theirs, err := j.db.PgConn().Exec(ctx, statement).ReadAll()
		if err != nil { // such as '10.5' in a list of integers
			verdicts["refused by PostgreSQL"]++
			continue
		}
		statement = strings.ReplaceAll(statement, "header", "headers.n")
		switch ours, refused, err := j.ask(t, statement); {
		case refused:
			verdicts["refused"]++
		case err != nil:
			t.Fatalf("%s: %v", statement, err)
		case difference(statement, ours, theirs[0]) == "":
			verdicts["equal"]++
		case slices.ContainsFunc(ours.Notes, excuses):
			verdicts["noted"]++
		default:
			t.Errorf("%s\nhas no note, but %s", statement, difference(statement, ours, theirs[0]))
		}
	}
	if t.Log(verdicts); verdicts["equal"] < count/3 {
		t.Error("too few answers are equal")
	}
}
