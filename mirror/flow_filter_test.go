package mirror

import (
	"strings"
	"testing"
)

func TestAPatternThatTakesTooMuchMemoryIsRefused(t *testing.T) {
	for _, c := range []struct{ key, form, handler string }{
		{"topics", "(?P<name>a)@", ""},
		{"message.handler.args", "@=b", "rename"},
		{"message.handler.args", "key=@", "filter"},
	} {
		for _, n := range []int{1, 400} {
			_, err := Parse(map[string]string{"clusters": "A,B", "A.bootstrap.servers": "a:1", "B.bootstrap.servers": "b:1",
				"A->B.enabled": "true", "message.handler": c.handler, c.key: strings.ReplaceAll(c.form, "@", strings.Repeat("a{1000}", n))})
			if (err != nil) != (n > 1) {
				t.Errorf("%s=%s with %d repeats: %.200v", c.key, c.form, n, err)
			}
		}
	}
}

func TestTheKeysOfALinkAreNeverCopied(t *testing.T) {
	l, err := Parse(map[string]string{"clusters": "A,B", "bootstrap.servers": "a:1", "A->B.enabled": "true",
		"config.properties.exclude": "segment.ms"})
	if err != nil {
		t.Fatal(err)
	}
	flows, _ := l.Flows()
	copiesKey, _ := flows[0].copiedKeys()
	for key, want := range map[string]bool{"link": false, "link.paused": false, "segment.ms": false, "retention.ms": true,
		"deletion.protection.enable": false, "contract.mode": false, "contract.subject": false} {
		if copiesKey(key) != want {
			t.Errorf("%s is copied: %t", key, !want)
		}
	}
}
