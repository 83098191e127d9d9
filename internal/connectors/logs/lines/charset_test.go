package lines

import (
	"strings"
	"testing"

	"github.com/millrace-io/millrace/connect"
)

func TestCharsetsOfOtherScripts(t *testing.T) {
	for _, c := range []struct{ name, encoded, want string }{
		{"Windows-1251", "\xcc\xe8\xf0", "Мир"},
		{"koi8-r", "\xed\xc9\xd2", "Мир"},
		{"CP1250", "\xa3\xf3d\x9f", "Łódź"},
		{"ISO-8859-15", "\xa4", "€"},
		{"GBK", "\xd6\xd0\xce\xc4", "中文"},
		{"GB18030", "\x94\x39\xfc\x36", "😀"},
		{"BIG5", "\xa4\xa4\xa4\xe5", "中文"},
		{"Shift_JIS", "\x95\x5c\x8e\xa6", "表示"},
		{"EUC-JP", "\xc6\xfc\xcb\xdc", "日本"},
		{"EUC-KR", "\xc7\xd1\xb1\xdb", "한글"},
	} {
		f := format(t, "charset", c.name, "max.event.bytes", "4096")
		if got, want := brief(read(f, c.encoded+"\r\na", 1)), `{"message":"`+c.want+`"} {"message":"a"}`; got != want {
			t.Errorf("%s: %s, want %s", c.name, got, want)
		}
		var joined strings.Builder
		for _, r := range read(f, "a"+strings.Repeat(c.encoded, 5000), 1000) {
			event, _ := connect.ParseJSON([]byte(r.Value.Str()))
			message, _ := event.Field("message")
			joined.WriteString(message.Str())
		}
		if joined.String() != "a"+strings.Repeat(c.want, 5000) {
			t.Errorf("%s: a long line is cut within a character", c.name)
		}
	}
}

func TestALineEndsAfterAnyByteInEachCharset(t *testing.T) {
	var text []byte
	for b := 0x80; b <= 0xff; b++ {
		text = append(text, 'a', byte(b), '\n')
	}
	for _, row := range tabled {
		for name := range strings.FieldsSeq(row.names) {
			f := format(t, "charset", name)
			if f.charset < inTable || tabled[f.charset-inTable].names != row.names {
				t.Errorf("%s is another charset", name)
			}
			if records := read(f, string(text), len(text)); len(records) != 128 || strings.Count(brief(records), `"message":"a"`) > 0 {
				t.Errorf("%s: a byte vanishes: %s", name, brief(records))
			}
		}
	}
}
