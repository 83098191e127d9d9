// Package schemacheck asks a schema registry whether the schema ids of produced records are registered.
package schemacheck

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/keystore"
	"github.com/millrace-io/millrace/server/internal/api"
)

// The settings for the registry's URL, credentials and trust store, under the names that Confluent Server uses.
const (
	registryKey      = "confluent.schema.registry.url"
	registryLoginKey = "confluent.basic.auth.user.info"
	registryTrust    = "confluent." // before ssl.truststore.*
)

// BrokerKeys returns the broker's settings as a client of the schema registry.
func BrokerKeys() []config.Key {
	return []config.Key{
		{Name: registryKey, Extension: true, Type: config.List, Default: config.Value(""), Importance: config.Medium,
			Doc: "The URLs of the schema registry that the broker uses for topics with schema validation."},
		{Name: registryLoginKey, Extension: true, Type: config.Password, Importance: config.Medium,
			Doc: "The broker's credentials for the schema registry, as NAME:PASSWORD."},
		{Name: registryTrust + "ssl.truststore.location", Extension: true, Type: config.String, Importance: config.Medium,
			Doc: "The trust store for an https:// registry; by default the system's certificates."},
		{Name: registryTrust + "ssl.truststore.type", Extension: true, Type: config.String, Default: config.Value("JKS"), Importance: config.Medium,
			Doc: "The format of the trust store: PEM, PKCS12 or JKS."},
		{Name: registryTrust + "ssl.truststore.password", Extension: true, Type: config.Password, Importance: config.Medium,
			Doc: "The password of the trust store."},
	}
}

// Check asks a schema registry whether ids are registered. It is an api.SchemaCheck.
type Check struct {
	urls   []string
	client http.Client
	login  string // NAME:PASSWORD; "" for none
	broken error  // why no request can be sent

	mu      sync.Mutex
	known   map[schemaUse]bool
	unknown map[schemaUse]time.Time // until when an id counts as not registered
}

type schemaUse struct {
	subject string // of the topic; "" with a strategy that looks at the schema
	topic   string
	id      int32
}

// How long the broker remembers and waits.
const (
	maxSchemas     = 100_000 // ids that are remembered
	unknownSchemas = time.Second
	schemaTimeout  = 5 * time.Second
)

// New reads the settings. If the trust store cannot be used, every check returns that error.
func New(lookup func(key string) (value string, set bool)) *Check {
	s := &Check{known: make(map[schemaUse]bool), unknown: make(map[schemaUse]time.Time)}
	s.login, _ = lookup(registryLoginKey)
	secure, err := keystore.Reader{Get: func(key string) (string, bool) {
		if !slices.ContainsFunc(BrokerKeys(), func(k config.Key) bool { return k.Name == registryTrust+key }) { // PEM text in place of a file
			return "", false
		}
		return lookup(registryTrust + key)
	}}.Client()
	if err != nil {
		s.broken = fmt.Errorf("%s%w", registryTrust, err)
	}
	s.client = http.Client{Timeout: schemaTimeout, Transport: secure.Transport(&http.Transport{IdleConnTimeout: time.Minute})}
	urls, _ := lookup(registryKey)
	for u := range strings.SplitSeq(urls, ",") {
		if u = strings.TrimSpace(u); u != "" {
			s.urls = append(s.urls, strings.TrimSuffix(u, "/"))
		}
	}
	return s
}

// Registered implements api.SchemaCheck.
func (s *Check) Registered(topic string, key bool, strategy string, id int32) (bool, error) {
	strategy = strategy[strings.LastIndexByte(strategy, '.')+1:]
	use := schemaUse{id: id, topic: topic}
	if strategy == "" || strategy == api.TopicNameStrategy {
		use.topic, use.subject = "", topic+map[bool]string{true: "-key", false: "-value"}[key]
	} else if strategy == api.RecordNameStrategy {
		use.topic = ""
	}
	s.mu.Lock()
	known, refused := s.known[use], time.Now().Before(s.unknown[use])
	s.mu.Unlock()
	if known || refused {
		return known, nil
	}
	registered, err := s.query(use)
	if err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.known)+len(s.unknown) >= maxSchemas {
		clear(s.known)
		clear(s.unknown)
	}
	if registered {
		s.known[use] = true
		delete(s.unknown, use)
	} else {
		s.unknown[use] = time.Now().Add(unknownSchemas)
	}
	return registered, nil
}

// query looks for the subject among those of the id.
func (s *Check) query(use schemaUse) (bool, error) {
	var subjects []string
	found, err := s.get(fmt.Sprintf("/schemas/ids/%d/subjects", use.id), &subjects)
	if err != nil || !found {
		return false, err
	}
	subject := use.subject
	if subject == "" {
		var schema struct {
			Schema string `json:"schema"`
			Type   string `json:"schemaType"`
		}
		if found, err := s.get(fmt.Sprintf("/schemas/ids/%d", use.id), &schema); err != nil || !found {
			return false, err
		}
		if subject = recordName(schema.Type, schema.Schema); use.topic != "" {
			subject = use.topic + "-" + subject
		}
	}
	return slices.Contains(subjects, subject), nil
}

// get asks one registry after the other. It returns false for what there is not.
func (s *Check) get(path string, into any) (found bool, err error) {
	if len(s.urls) == 0 {
		return false, errors.New("the broker has no " + registryKey)
	}
	if s.broken != nil {
		return false, s.broken
	}
	var all []error
	for _, base := range s.urls {
		request, err := http.NewRequest(http.MethodGet, base+path, nil)
		if err != nil {
			return false, fmt.Errorf("%s has an entry that is not a URL", registryKey) // which may hold a password
		}
		if name, password, given := strings.Cut(s.login, ":"); given {
			request.SetBasicAuth(name, password)
		}
		response, err := s.client.Do(request)
		if err != nil {
			if failed, ok := errors.AsType[*url.Error](err); ok {
				err = failed.Err // the URL may hold a password
			}
			all = append(all, err)
			continue
		}
		body, err := io.ReadAll(io.LimitReader(response.Body, 16<<20))
		response.Body.Close()
		switch {
		case err != nil:
		case response.StatusCode == http.StatusNotFound:
			return false, nil
		case response.StatusCode != http.StatusOK:
			err = fmt.Errorf("it answers %s", response.Status)
		default:
			if err = json.Unmarshal(body, into); err == nil {
				return true, nil
			}
		}
		all = append(all, err)
	}
	return false, errors.Join(all...)
}

// Close closes the idle connections to the registry.
func (s *Check) Close() { s.client.CloseIdleConnections() }

var (
	protoPackage = regexp.MustCompile(`(?m)^\s*package\s+([\w.]+)\s*;`)
	protoMessage = regexp.MustCompile(`(?m)^\s*message\s+(\w+)`)
)

// recordName is the full name of what a schema describes: of an Avro type, of the first Protobuf message, or the title
// of a JSON Schema.
func recordName(kind, schema string) string {
	var named struct{ Name, Namespace, Title string }
	switch kind {
	case "PROTOBUF":
		name := ""
		if m := protoMessage.FindStringSubmatch(schema); m != nil {
			name = m[1]
		}
		if p := protoPackage.FindStringSubmatch(schema); p != nil {
			name = p[1] + "." + name
		}
		return name
	case "JSON":
		json.Unmarshal([]byte(schema), &named)
		return named.Title
	}
	json.Unmarshal([]byte(schema), &named)
	if named.Namespace != "" && !strings.Contains(named.Name, ".") {
		return named.Namespace + "." + named.Name
	}
	return named.Name
}
