package oauth

import (
	"strings"
	"testing"
	"time"
)

// discovered returns a provider that already knows its endpoints, so it sends no request.
func discovered(r Registration) *Provider {
	known := &discovery{Authorization: "https://a.invalid/in", EndSession: "https://a.invalid/out"}
	return &Provider{Registration: r, known: known, fresh: time.Now().Add(time.Hour)}
}

func TestALongTokenStaysOutOfTheAddressOfTheSignOut(t *testing.T) {
	for size, hinted := range map[int]bool{1000: true, 2000: false} {
		address := discovered(Registration{ID: "c"}).End(t.Context(), Proof{Token: strings.Repeat("a", size)}, "/")
		if strings.Contains(address, "id_token_hint") != hinted || !strings.Contains(address, "client_id=c") {
			t.Errorf("a token of %d bytes: %.100s", size, address)
		}
	}
}

func TestGoogleIsAskedForARefreshTokenInItsOwnWay(t *testing.T) {
	for issuer, google := range map[string]bool{"https://accounts.google.com": true, "https://a.invalid": false} {
		p := discovered(Registration{Issuer: issuer, Scopes: []string{"openid", "offline_access"}})
		address, err := p.Begin(t.Context(), Attempt{}, false)
		parameter := strings.Contains(address, "access_type=offline")
		if err != nil || parameter != google || strings.Contains(address, "offline_access") == google {
			t.Errorf("%s: %s, %v", issuer, address, err)
		}
	}
}
