package keystore

import (
	"maps"
	"strings"
	"testing"
)

func TestInlineStoresHoldWhatTheFilesDo(t *testing.T) {
	r, _ := reader("keystore.location", "testdata/legacy.p12", "keystore.password", "secret", "truststore.location", "testdata/mixed.jks")
	settings := must(r.InlineKey())
	maps.Copy(settings, must(r.InlineTrust()))
	inline := Reader{Get: func(key string) (string, bool) { value, set := settings[key]; return value, set }}
	if keys, trust := keysIn(inline), trustIn(inline); keys != "[node/2]" || trust != "[ca a b]" {
		t.Errorf("keys %s, trust %s", keys, trust)
	}
	r, _ = reader("keystore.location", "testdata/mixed.p12", "keystore.password", "secret")
	if _, err := r.InlineKey(); err == nil || !strings.Contains(err.Error(), "has 2 keys") {
		t.Errorf("a store of two keys gives %v", err)
	}
}
