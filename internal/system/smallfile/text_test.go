package smallfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTextReadsEachEncoding(t *testing.T) {
	for data, want := range map[string]string{
		"":                                 "",
		"a":                                "a",
		"é=\ufffd\r\n":                     "é=\ufffd\r\n",
		"\xef\xbb\xbf":                     "",
		"\xef\xbb\xbfé":                    "é",
		"\xff\xfe":                         "",
		"\xff\xfe\xe9\x00\x3d\xd8\x00\xde": "é😀",
		"\xfe\xff\x00\xe9\xd8\x3d\xde\x00": "é😀",
		"\xff\xfe" + strings.Repeat("\xac\x20", 5000): strings.Repeat("€", 5000),
	} {
		if got, err := Text([]byte(data), NoComments); got != want || err != nil {
			t.Errorf("%.40q is read as %.40q, %v; want %.40q", data, got, err, want)
		}
	}
}

func TestOnlyACommentMayHaveAnInvalidByte(t *testing.T) {
	for _, c := range []struct {
		comments Comments
		data     string
		line     int // of the error, or 0
	}{
		{NoComments, "# \xe9", 1},
		{NoComments, "\xef\xbb\xbfa\r\nb\rc\n\xe9", 4},
		{NoComments, "a\x00=\x00", 1},
		{NoComments, "\xff\xfea\x00\n\x00\x3d\xd8a\x00", 2},
		{NoComments, "\xff\xfea\x00b", 1},
		{NoComments, "\xff\xfe\x00\x00a\x00\x00\x00", 1},
		{Properties, "# \xe9\na=é\r\n  ! \xe9\\\r#\xe9", 0},
		{Properties, "\xff\xfe#\x00\x3d\xd8\n\x00", 0},
		{Properties, "# \xe9\na=b # \xe9", 2},
		{Properties, "a=b\\\r\n  # \xe9", 2},
		{Properties, "a=b\\\\\n# \xe9", 0},
		{Properties, "# a\\\n\xe9=b", 2},
		{INI, "[a]\n ; \xe9\n# \xe9", 0},
		{INI, "[a]\nb = c#\xe9", 2},
		{Slashes, "{ // it's \xe9\n\"a\": /* \"\n\xe9 */ 1}", 0},
		{Slashes, "// \xe9\n\"a\\\"//\xe9\"", 2},
		{Slashes, "/* a */ \xe9 /* b */", 1},
		{JAAS, "A { // \xe9\nb required c=\"d\";/* \xe9 */};", 0},
		{JAAS, "A { b required password=c//\xe9; };", 1},
		{Pipeline, "filter { # it's \xe9\n}", 0},
		{Pipeline, "a => '\n#\xe9'", 2},
		{Pipeline, "if [a] =~ /#\xe9/ {}", 1},
		{SQL, "select '\\' -- \xe9\n/* \xe9 */", 0},
		{SQL, "select\n'it''s -- \xe9'", 2},
	} {
		text, err := Text([]byte(c.data), c.comments)
		line := 0
		if invalid, ok := errors.AsType[*EncodingError](err); ok {
			line = invalid.Line
		}
		if line != c.line || strings.ToValidUTF8(text, "") != text {
			t.Errorf("%q is read as %q, %v; want an error in line %d", c.data, text, err, c.line)
		}
	}
}

func TestTheRefusalHasFileLineAndRemedyButNoPassword(t *testing.T) {
	path := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(path, []byte("a=b\npassword=sw\xf6rdfish\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := path + ": line 2: the text is not UTF-8; save the file as UTF-8"
	if _, err := ReadText(path, Properties); err == nil || err.Error() != want {
		t.Errorf("the error is %v, want %s", err, want)
	}
}

func TestTheErrorForANULNamesIt(t *testing.T) {
	if _, err := Text([]byte("a=b\x00"), Properties); err == nil || !strings.Contains(err.Error(), "without NUL bytes") {
		t.Errorf("got %v", err)
	}
}
