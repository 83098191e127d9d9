package rights

import (
	"strings"
	"testing"
)

func TestAStarMatchesANameWithDots(t *testing.T) {
	for path, text := range map[string]string{
		"value.users.*.ssn":    `{"users":{"bob":{"ssn":"S"},"ann@example.com":{"ssn":"S","age":3}}}`,
		"value.*.token":        `{"10.0.0.1":{"token":"S","up":true}}`,
		"value.*password":      `{"db.password":"S","db.user":"u"}`,
		"value.**.hosts.*.key": `{"a.hosts":{"db.example.com":[{"key":"S"}]},"key":1}`,
	} {
		f, err := newField(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := newMasker([]field{f}).Value([]byte(text)); string(got) != strings.ReplaceAll(text, "S", Hidden) {
			t.Errorf("%s: %s", path, got)
		}
	}
}
