package capture

import "testing"

func TestANewConnectorKeepsNullsOnAnyWorker(t *testing.T) {
	for _, c := range []struct{ registry, setting, want string }{
		{"", "replace.null.with.default", "false"},
		{"http://registry", "ignore.default.for.nullables", "true"},
	} {
		props := newConnector("Source", "shop", c.registry)
		for _, converter := range []string{"key.converter.", "value.converter."} {
			if got := props[converter+c.setting]; got != c.want {
				t.Errorf("%s%s is %q, want %q", converter, c.setting, got, c.want)
			}
		}
	}
}
