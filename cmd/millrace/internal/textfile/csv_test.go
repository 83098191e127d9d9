package textfile

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
)

// collect returns all values of a reader, with a space between them.
func collect(next func() ([]byte, int, error)) (string, error) {
	var all []string
	for {
		value, _, err := next()
		if err == io.EOF {
			return strings.Join(all, " "), nil
		} else if err != nil {
			return "", err
		}
		all = append(all, string(value))
	}
}

const teaAndMilk = `{"item":"tea","price":2.50} {"item":"milk","price":1200}`

var tables = []struct {
	text    string
	options CSVOptions
	want    string // the objects; empty for an error
	says    string // in the notes, or in the error
}{
	{text: "item,price\ntea,2.50\nmilk,1200\n", want: teaAndMilk, says: "with commas between: item (string), price (number)"},
	{text: "\ufeffitem,price\r\ntea,2.50\r\n\r\n,\r\nmilk,1200\r\n\x1a", want: teaAndMilk},
	{text: "item,price\rtea,2.50\rmilk,1200", want: teaAndMilk},
	{text: "item\tprice\ntea\t2.50\nmilk\t1200\n", want: teaAndMilk, says: "tabs"},
	{text: "item|price\ntea|2.50\nmilk|1200\n", want: teaAndMilk},
	{text: "\"item\", \"price\",\n\"tea\", \"2.50\",\nmilk, 1200 ,,\n", want: teaAndMilk},
	{text: "sep=;\nitem;price\ntea;2,50\nmilk;1.200\n", want: teaAndMilk, says: "decimal comma: 2,50 in line 3 is 2.50"},
	{text: "item,price\ntea,2.50\nmilk,\"1,200\"\n", want: teaAndMilk, says: "decimal point"},
	{text: "Prices, May;\n\nitem;price\ntea;2,50\nmilk;1200\n", want: teaAndMilk, says: "skipped 1 line above the header"},
	{text: "item,price\ntea,2.50\n\ufeffitem,price\nmilk,1200\n", want: teaAndMilk, says: "equal to the header, first in line 3"},
	{text: "zip,phone,ip,id\n01067,+4930,192.168.100.200,12E3\n10115,+4940,10.100.100.100,13E3\n",
		want: `{"zip":"01067","phone":"+4930","ip":"192.168.100.200","id":"12E3"} ` +
			`{"zip":"10115","phone":"+4940","ip":"10.100.100.100","id":"13E3"}`},
	{text: "n,ok\n1,TRUE\nn/a,\n", want: `{"n":"1","ok":true} {"n":"n/a","ok":null}`,
		says: `n is a string, because line 3 has "n/a"`},
	{text: "a,b\n\"x\n\"\"y\"\" & z\",9007199254740993\n", want: `{"a":"x\n\"y\" & z","b":9007199254740993}`},
	{text: ",a,b\n0,x,y\n1,x\n", want: `{"column1":0,"a":"x","b":"y"} {"column1":1,"a":"x","b":null}`,
		says: "missing in 1 row, first in line 3"},
	{text: "a;b\n−1\u00a0234,5;1'000.5\n", want: `{"a":-1234.5,"b":1000.5}`},
	{text: "a,b\nx,1\nTotal,1\n", want: `{"a":"x","b":1} {"a":"Total","b":1}`, says: "line 3 looks like a row of totals"},
	{text: "name\nAda\nBo\n", want: `{"name":"Ada"} {"name":"Bo"}`},
	{text: "item;price, net\ntea;2,5\nmilk;3,5\n", want: `{"item":"tea","price, net":2.5} {"item":"milk","price, net":3.5}`},
	{text: "note\ngood\nfine; thanks\nbad\n", want: `{"note":"good"} {"note":"fine; thanks"} {"note":"bad"}`},
	{text: "note\ngood\nthis|that\n", want: `{"note":"good"} {"note":"this|that"}`},
	{text: "note\ngood\nslow, but fine\nbad\n", says: "line 3 has 2 cells, but the header in line 1 has 1"},
	{text: ",city\nada,Paris\n", want: `{"column1":"ada","city":"Paris"}`},
	{text: "# of items,name\nfew,tea\n", want: `{"# of items":"few","name":"tea"}`},
	{text: "# item,kind\ntea,green\nmilk,white\n", says: "line 1 may be a comment or the names of the columns"},
	{text: "# tea, milk, and more\nitem,price\ntea,2.50\nmilk,1200\n", want: teaAndMilk, says: "skipped 1 line"},
	{text: "Prices\nMay\nNet\nitem,price\ntea,2.50\nmilk,1200\n", want: teaAndMilk, says: "skipped 3 lines"},
	{text: "\"a\nb\",c\rx,y\rz,w\r", want: `{"a\nb":"x","c":"y"} {"a\nb":"z","c":"w"}`},
	{text: "\"a\rb\",c\r\nx,\"y\r\nz\"\r\n", want: `{"a\rb":"x","c":"y\nz"}`},
	{text: "a,b\rx,y\rz,w\n", want: `{"a":"x","b":"y"} {"a":"z","b":"w"}`},
	{text: "a,b\rx,\"y\nz\"\r", want: `{"a":"x","b":"y\nz"}`},
	{text: "a,b\n1.234,x\n", says: "--decimal point reads it as 1.234, and --decimal comma as 1234"},
	{text: "a\tb\n12.000\tx\n", says: "line 2: 12.000 in the column a may have a decimal mark or a thousands separator"},
	{text: "lat;price\n52.520;1,50\n", says: "line 2: 52.520 in the column lat may have a decimal mark"},
	{text: "lat;price\n52.520;1,50\n", options: CSVOptions{Decimal: '.'}, want: `{"lat":52.520,"price":"1,50"}`,
		says: "price is a string, because not all its cells are numbers with a decimal point"},
	{text: "lat;price\n52.520;1,50\n48.1;2\n", want: `{"lat":52.520,"price":1.50} {"lat":48.1,"price":2}`},
	{text: "a;b\n1.234;x\n", says: "line 2: 1.234 in the column a may have a decimal mark or a thousands separator"},
	{text: "a;b\n1.234;x\n", options: CSVOptions{Decimal: ','}, want: `{"a":1234,"b":"x"}`},
	{text: "a;b\n1,234;x\n", options: CSVOptions{Decimal: ','}, want: `{"a":1.234,"b":"x"}`},
	{text: "a;b\n1,234;x\n", options: CSVOptions{Decimal: '.'}, want: `{"a":1234,"b":"x"}`},
	{text: "a,b\n1,2\n", options: CSVOptions{Strings: []string{"a"}}, want: `{"a":"1","b":2}`},
	{text: "a,b\n1,2\n", options: CSVOptions{Strings: []string{"c"}}, says: `no column "c"`},
	{text: "tea,2.50\nmilk,1\n", says: "line 1 has the number 2.50 where the name of a column belongs"},
	{text: "a,a\n1,2\n", says: `names the column "a" twice`},
	{text: "a,b\n1,2\n1,2,3\n", says: "line 3 has 3 cells, but the header in line 1 has 2"},
	{text: "a,b\n1,2\n\"x,2\n3,4\n", says: "line 3: a quote is misplaced or not closed"},
	{text: "a,b\n1,\"" + strings.Repeat("x\n", sampleSize), says: "a row has more than 1000 bytes"},
	{text: "a,b\nK\xf6ln,2\n", says: "line 2: it is not UTF-8"},
	{text: "\xff\xfea\x00", says: "saved as UTF-16"},
	{text: "PK\x03\x04", says: "workbook"},
	{text: `{"a":1,"b":2}`, says: "it is JSON"},
}

func TestTablesAsSpreadsheetsSaveThem(t *testing.T) {
	for _, c := range tables {
		c.options.MaxRow = 1000
		table, err := OpenCSV(strings.NewReader(c.text), c.options)
		if err != nil {
			if c.want != "" || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%.80q: %v", c.text, err)
			}
			continue
		}
		got, err := collect(table.Next)
		if notes := strings.Join(table.Notes, "\n"); err != nil || got != c.want || !strings.Contains(notes, c.says) {
			t.Errorf("%.80q: %v\ngot  %s\nwant %s\n%s", c.text, err, got, c.want, notes)
		}
	}
}

// Neither the separator nor another column decides whether 1.234 is about one or about a thousand.
func TestOnlyItsOwnColumnSettlesANumber(t *testing.T) {
	for separator := range separatorNames {
		for _, ambiguous := range []string{"1.234", "1,234", "-52.520", "999,000"} {
			for _, neighbour := range []string{"x", "7", "0.5", "0,5", "1,234.5", "1.234,5", "1,234,567"} {
				text := fmt.Sprintf("a%cb\n7%[1]c%[3]q\n%[2]q%[1]c%[3]q\n", separator, ambiguous, neighbour)
				_, err := OpenCSV(strings.NewReader(text), CSVOptions{MaxRow: 1000})
				if err == nil || !strings.Contains(err.Error(), "line 3: "+ambiguous) || !strings.Contains(err.Error(), "--decimal") {
					t.Errorf("%q: got %v, want a refusal that names the number and --decimal", text, err)
				}
			}
		}
	}
}

var arrays = []struct{ text, want, says string }{
	{text: `[{"item":"tea","price":2.50},{"item":"milk","price":1200}]`, want: teaAndMilk},
	{text: "\ufeff// prices\r\n[\r\n {\r\n  \"item\": \"tea\", /* green, ] */\r\n  \"price\": 2.50\r\n },\r\n" +
		" {\"item\":\"milk\",\"price\":1200},\r\n]\r\n\r\n", want: teaAndMilk},
	{text: `["a \"],// b\\", [1, [2]], null]`, want: `"a \"],// b\\" [1,[2]] null`},
	{text: "[ ]"},
	{text: "[1 2]", says: "line 1: invalid character '2'"},
	{text: "[\n{},\n{\n\"a\":1,\n}]", says: "line 5: there is a comma after the last entry"},
	{text: "[{},\n{}", says: "line 2: the file ends before the array is closed"},
	{text: "[\n\"a]\n", says: "line 2: a string is not closed"},
	{text: "[1,,2]", says: "line 1: "},
	{text: "[1]\n[2]\n", says: "line 2: something follows the array"},
	{text: `{"items":[]}`, says: ErrNoArray.Error()},
	{text: "[\"K\xf6ln\"]", says: "not UTF-8"},
	{text: `["` + strings.Repeat("x", 3000) + `"]`, says: "more than 1000 bytes"},
}

func TestArraysAsEditorsSaveThem(t *testing.T) {
	for _, c := range arrays {
		array, err := OpenArray(strings.NewReader(c.text), 1000)
		if err != nil {
			if c.says == "" || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%.80q: %v", c.text, err)
			}
		} else if got, err := collect(array.Next); err != nil || got != c.want || c.says != "" {
			t.Errorf("%.80q: got %s, %v", c.text, got, err)
		}
	}
}

// A table that opens can be read to its end, and each row is JSON.
func FuzzCSV(f *testing.F) {
	for _, c := range tables {
		f.Add(c.text[:min(len(c.text), 200)])
	}
	f.Add("")
	f.Fuzz(func(t *testing.T, text string) {
		table, err := OpenCSV(strings.NewReader(text), CSVOptions{MaxRow: 1 << 20})
		if err != nil {
			return
		}
		for {
			object, _, err := table.Next()
			if err == io.EOF {
				return
			} else if err != nil || !json.Valid(object) {
				t.Fatalf("%s: %v", object, err)
			}
		}
	})
}

// An array that encoding/json reads has the same elements here.
func FuzzArray(f *testing.F) {
	for _, c := range arrays {
		f.Add(c.text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		array, err := OpenArray(strings.NewReader(text), len(text))
		var elements []json.RawMessage
		if json.Unmarshal([]byte(text), &elements) != nil || elements == nil || strings.ToValidUTF8(text, "") != text {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		var want []string
		for _, e := range elements {
			element, _ := compact(e, 1)
			want = append(want, string(element))
		}
		if got, err := collect(array.Next); err != nil || got != strings.Join(want, " ") {
			t.Fatalf("got %s, %v; want %s", got, err, want)
		}
	})
}
