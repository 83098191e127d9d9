// Package client translates the properties of Kafka's clients into options of kgo, the client that all programs here use. Each property either
// takes effect, is refused with an error that names it, or is reported by Check.
package client

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/client/transport"
	"github.com/millrace-io/millrace/internal/client/unpack"
	"github.com/millrace-io/millrace/internal/system/retry"
)

// DefaultBootstrap is the default of bootstrap.servers: where `millrace up` listens.
const DefaultBootstrap = "127.0.0.1:9092"

// Properties are those of a Kafka client, such as bootstrap.servers and security.protocol.
type Properties map[string]string

// Parse reads the text of a properties file, and overrides its properties with those in above. It resolves references to config providers
// (KIP-421).
func Parse(text string, above map[string]string) (Properties, error) {
	p, err := config.ParseProperties(strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(above)) {
		p.Set(key, above[key])
	}
	if p, err = p.Expand(); err != nil {
		return nil, err
	}
	expanded := p.Map()
	delete(expanded, config.ProvidersKey) // it has done its work
	return expanded, nil
}

// Bootstrap returns the addresses of bootstrap.servers as host:port.
func (p Properties) Bootstrap() ([]string, error) {
	value := p["bootstrap.servers"]
	if value == "" {
		value = DefaultBootstrap
	}
	var servers []string
	for server := range strings.SplitSeq(value, ",") {
		server = strings.TrimSpace(server)
		if server == "" {
			continue
		}
		if _, after, named := strings.Cut(server, "://"); named { // Kafka takes PROTOCOL://host:port as well
			server = after
		}
		host, port, err := net.SplitHostPort(server)
		if n, portErr := strconv.Atoi(port); err != nil || portErr != nil || n < 1 || n > 65535 {
			return nil, fmt.Errorf("the bootstrap server %q is not HOST:PORT, such as %s", server, DefaultBootstrap)
		}
		if host == "" { // as in Kafka
			server = "localhost:" + port
		}
		servers = append(servers, server)
	}
	if len(servers) == 0 {
		return nil, fmt.Errorf("bootstrap.servers is %q; it is a list of HOST:PORT", value)
	}
	return servers, nil
}

// Options translates the properties that every client has. Those of producers and consumers have functions of their own, whose options come
// after these.
func (p Properties) Options() ([]kgo.Opt, error) {
	servers, err := p.Bootstrap()
	if err != nil {
		return nil, err
	}
	options, err := p.OptionsWithoutServers()
	if err != nil {
		return nil, err
	}
	return append(options, kgo.SeedBrokers(servers...)), nil
}

// OptionsWithoutServers is Options without bootstrap.servers.
func (p Properties) OptionsWithoutServers() ([]kgo.Opt, error) {
	v := values{Properties: p}
	backoff, longest := v.duration("retry.backoff.ms", 100*time.Millisecond), v.duration("retry.backoff.max.ms", time.Second)
	options := []kgo.Opt{
		kgo.ClientID(p.or("client.id", "millrace")),
		kgo.SoftwareNameAndVersion("millrace", "1"),
		// A topic that was created a moment ago is looked for again soon.
		kgo.MetadataMinAge(100 * time.Millisecond),
		kgo.RetryBackoffFn(retry.Between(backoff, longest).After),
	}
	if rack := p["client.rack"]; rack != "" {
		options = append(options, kgo.Rack(rack))
	}
	if !v.yes("enable.metrics.push", true) {
		options = append(options, kgo.DisableClientMetrics())
	}
	for _, k := range []struct {
		key              string
		minimum, maximum time.Duration // what kgo takes; the nearest of them acts for a value beyond
		option           func(time.Duration) kgo.Opt
	}{
		{"request.timeout.ms", 100 * time.Millisecond, 15 * time.Minute, transport.RequestTimeout},
		{"metadata.max.age.ms", 100 * time.Millisecond, time.Hour, kgo.MetadataMaxAge},
		{"connections.max.idle.ms", 100 * time.Millisecond, 15 * time.Minute, kgo.ConnIdleTimeout},
		{"default.api.timeout.ms", 0, forever, kgo.RetryTimeout},
	} {
		if d := v.duration(k.key, 0); d > 0 {
			options = append(options, k.option(min(max(d, k.minimum), k.maximum)))
		}
	}
	if v.err != nil {
		return nil, v.err
	}
	security, err := p.security()
	if err != nil {
		return nil, err
	}
	limit, err := unpack.Limit(p)
	return append(append(options, security...), unpack.Option(limit)), err
}

// Over returns the properties, and defaults for those that are not set.
func (p Properties) Over(defaults Properties) Properties {
	all := maps.Clone(defaults)
	maps.Copy(all, p)
	return all
}

// APITimeout returns default.api.timeout.ms: how long Kafka's administrative clients wait for a response.
func (p Properties) APITimeout() time.Duration {
	if d, given, err := p.Milliseconds("default.api.timeout.ms"); given && err == nil {
		return d
	}
	return time.Minute
}

// Milliseconds reads a property that is a duration.
func (p Properties) Milliseconds(key string) (d time.Duration, given bool, err error) {
	value, given := p[key]
	if !given {
		return 0, false, nil
	}
	ms, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
	if err != nil || ms < 0 || ms > int64(1<<63-1)/int64(time.Millisecond) {
		return 0, true, fmt.Errorf("%s is %q; it is a number of milliseconds", key, value)
	}
	return time.Duration(ms) * time.Millisecond, true, nil
}

func (p Properties) or(key, otherwise string) string {
	if v := p[key]; v != "" {
		return v
	}
	return otherwise
}
