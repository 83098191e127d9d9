package offline

import "testing"

// Each result is that of Java's new String(bytes, UTF_8).
func TestInvalidUTF8IsReadAsInJava(t *testing.T) {
	for name, c := range map[string]struct{ bytes, want string }{
		"valid":                   {"aé€😀", "aé€😀"},
		"continuations alone":     {"\x80\xbfa", "\ufffd\ufffda"},
		"cut off":                 {"\xe2\x82a\xf0\x9f\x98", "\ufffda\ufffd"},
		"overlong":                {"\xc0\x80\xe0\x80\x80", "\ufffd\ufffd\ufffd\ufffd\ufffd"},
		"above U+10FFFF":          {"\xf4\x90\x80\x80", "\ufffd\ufffd\ufffd\ufffd"},
		"a surrogate":             {"\xed\xa0\x80a", "\ufffda"},
		"a pair of surrogates":    {"\xed\xa0\xbd\xed\xb8\x80", "\ufffd\ufffd"},
		"a surrogate, cut off":    {"\xed\xb0a", "\ufffda"},
		"a surrogate, at the end": {"a\xed\xbf", "a\ufffd"},
	} {
		if got := javaString([]byte(c.bytes)); got != c.want {
			t.Errorf("%s: got %+q, want %+q", name, got, c.want)
		}
	}
}
