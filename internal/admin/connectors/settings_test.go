package connectors

import (
	"maps"
	"testing"
)

func TestEveryHiddenValueIsRefused(t *testing.T) {
	for _, c := range []struct{ key, value string }{
		{"db.password", "swordfish"},
		{"transforms.r.regex", "(.*)"},
		{"transforms.r.replacement", "$1"},
		{"transforms.p.pipeline", `filter { mutate { remove_field => "[hidden]" } }`},
		{"query", "select [hidden] from t"},
		{"connection.url", "https://ada:swordfish@db"},
		{"connection.url", "https://ada:sword/fish@db"},
		{"connection.url", "https://a, https://b/hooks/swordfish"},
		{"connection.url", "https://db?filter[hidden]=1"},
		{"connection.url", "jdbc:postgresql://db/shop?password=swordfish"},
		{"connection.url", "jdbc:sqlserver://db;password=swordfish"},
	} {
		config := map[string]string{c.key: c.value}
		if err := RefuseHidden(config); err != nil {
			t.Errorf("%v: %v", config, err)
		}
		if shown := WithoutSecrets(config, nil); RefuseHidden(shown) == nil {
			t.Errorf("%v would replace %v", shown, config)
		}
	}
	if err := RefuseHidden(map[string]string{"transforms.m.type": "MaskField$Value", "transforms.m.replacement": "[hidden]"}); err != nil {
		t.Error(err)
	}
}

func TestASaltIsHiddenAndNeverReplacedByItsPlaceholder(t *testing.T) {
	stored := map[string]string{"column.mask.hash.SHA-256.with.salt.pepper": "shop.customers.(email|name)"}
	shown := WithoutSecrets(stored, nil)
	HideSalts(shown)
	if want := map[string]string{"column.mask.hash.SHA-256.with.salt.[hidden]": "shop.customers.(email|name)"}; !maps.Equal(shown, want) {
		t.Errorf("got %v, want %v", shown, want)
	}
	if RefuseHidden(shown) == nil {
		t.Errorf("%v would replace %v", shown, stored)
	}
	if err := RestoreSalts(shown, stored); err != nil || !maps.Equal(shown, stored) {
		t.Errorf("got %v and %v, want %v", shown, err, stored)
	}
}
