package login

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	provider "github.com/millrace-io/millrace/internal/network/oauth"
)

// newKeySet returns the set at an address. The ssl.* options of the login module, if there is one, apply to connections to it.
func newKeySet(from *url.URL, refresh time.Duration, module string) (*provider.KeySet, error) {
	var options map[string]string
	if from.Scheme != "file" && strings.Contains(module, "ssl.") {
		var err error
		if _, options, err = loginModule(module); err != nil {
			return nil, err
		}
	}
	c, err := provider.TLS(options)
	transport := c.Transport(&http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true})
	return provider.NewKeySet(from, refresh, &http.Client{Transport: transport}), err
}
