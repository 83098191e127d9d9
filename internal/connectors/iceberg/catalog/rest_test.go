package catalog

import (
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/iceberg/metadata"
)

// scripted is a server that answers each request with the next response, such as `404 {}`, and notes what it was sent.
type scripted struct {
	url string

	mu        sync.Mutex
	responses []string
	requests  []*http.Request
	bodies    []string
}

// script returns a catalog with these properties. In them and in the responses, URL stands for the server's, and METADATA for a table's.
func script(t *testing.T, properties string, responses ...string) (Catalog, *scripted) {
	s := &scripted{responses: responses}
	table := string(must(must(metadata.New("s3://lake/t", definition(nil), time.Now())).Marshal()))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.requests, s.bodies = append(s.requests, r), append(s.bodies, string(must(io.ReadAll(r.Body))))
		var status int
		fmt.Sscan(s.responses[0], &status)
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(status)
		strings.NewReplacer("URL", s.url, "METADATA", table).WriteString(w, s.responses[0][3:])
		s.responses = s.responses[1:]
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	c := must(Open(propertiesOf(strings.ReplaceAll("uri=URL "+properties, "URL", s.url)), nil))
	t.Cleanup(c.Close)
	return c, s
}

// transcript returns a line for each request, with the value of a header.
func (s *scripted) transcript(header string) (lines string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.requests {
		lines += "\n" + strings.TrimSpace(r.Method+" "+r.RequestURI+" "+r.Header.Get(header))
	}
	return lines
}

const ok, loaded = "200 {}", `200 {"metadata":METADATA}`

func TestCreateFollowsTheCatalogsConfigurationAndCreatesNamespaces(t *testing.T) {
	c, s := script(t, "warehouse=arn:a/b prefix=ours header.X-Realm=shop", `200 {"overrides":{"uri":"URL/api/","prefix":"arn%3Aa"}}`,
		"404", "404", "409", ok, loaded)
	must(c.Create(t.Context(), "eu.a b.c+d", definition(nil)))
	const want = `
GET /v1/config?warehouse=arn%3Aa%2Fb shop
POST /api/v1/arn%3Aa/namespaces/eu%1Fa%20b/tables shop
POST /api/v1/arn%3Aa/namespaces shop
POST /api/v1/arn%3Aa/namespaces shop
POST /api/v1/arn%3Aa/namespaces shop
POST /api/v1/arn%3Aa/namespaces/eu%1Fa%20b/tables shop`
	if got := s.transcript("X-Realm"); got != want || s.bodies[3] != `{"namespace":["eu"],"properties":{}}` {
		t.Errorf("the requests are %s\nwith %q", got, s.bodies)
	}
}

func TestATokenIsRequestedAgainWhenTheCatalogRefusesIt(t *testing.T) {
	c, s := script(t, "credential=name:pass:word audience=lake header.X-Key=header-key",
		`200 {"access_token":"first"}`, ok, "419", `200 {"access_token":"second"}`, loaded,
		"401", `200 {"access_token":"the-third"}`, `401 {"error":{"message":"the-third header-key"}}`, `400 {"error":"invalid_client"}`, "503")
	must(c.Load(t.Context(), "db.t"))
	for _, want := range []string{"401 Unauthorized [hidden] [hidden]", "invalid_client", "503"} {
		if _, err := c.Load(t.Context(), "db.t"); err == nil || !strings.Contains(err.Error(), want) || Temporary(err) != (want == "503") {
			t.Errorf("%v (temporary: %t), want %q", err, Temporary(err), want)
		}
	}
	const want = `
POST /v1/oauth/tokens
GET /v1/config Bearer first
GET /v1/namespaces/db/tables/t Bearer first
POST /v1/oauth/tokens
GET /v1/namespaces/db/tables/t Bearer second`
	const form = "audience=lake&client_id=name&client_secret=pass%3Aword&grant_type=client_credentials&scope=catalog"
	if got := s.transcript("Authorization"); !strings.HasPrefix(got, want) || s.bodies[0] != form {
		t.Errorf("the requests are %s\nwith the form %s", got, s.bodies[0])
	}
}

func TestRequestsAreSignedForAWS(t *testing.T) {
	c, s := script(t, "rest.sigv4-enabled=true rest.signing-name=glue client.region=eu-west-1 rest.access-key-id=key rest.secret-access-key=secret "+
		"rest.session-token=session token=bearer", ok, loaded)
	must(c.Create(t.Context(), "db.t", definition(nil)))
	h := s.requests[1].Header
	signature := regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=key/\d+/eu-west-1/glue/aws4_request, ` +
		`SignedHeaders=.*;x-amz-security-token.*, Signature=\w{64}$`)
	if !signature.MatchString(h.Get("Authorization")) || h.Get("Original-Authorization") != "Bearer bearer" ||
		h.Get("X-Amz-Content-Sha256") != fmt.Sprintf("%x", sha256.Sum256([]byte(s.bodies[1]))) {
		t.Errorf("the headers are %v", h)
	}
}

func TestFilesAreWrittenWithTheCredentialsThatTheCatalogHandsOut(t *testing.T) {
	vended := func(key string, end time.Time) string {
		return fmt.Sprintf(`200 {"metadata":METADATA,"storage-credentials":[{"prefix":"s3://lake/t","config":{"s3.access-key-id":%q,
			"s3.secret-access-key":"s","s3.session-token":"of-%[1]s","s3.session-token-expires-at-ms":"%d"}}],
			"config":{"s3.access-key-id":"table","s3.secret-access-key":"s"}}`, key, end.UnixMilli())
	}
	c, s := script(t, "s3.endpoint=URL s3.access-key-id=user s3.secret-access-key=s s3.session-token=of-user",
		ok, vended("first", time.Now()), vended("second", time.Now().Add(time.Hour)), "200", "200")
	store := must(c.Load(t.Context(), "db.t")).Store
	must(0, errors.Join(store.Write(t.Context(), "s3://lake/t/a", nil), store.Write(t.Context(), "s3://lake/u/a", nil)))
	const want = `
GET /v1/config
GET /v1/namespaces/db/tables/t
GET /v1/namespaces/db/tables/t
PUT /lake/t/a of-second
PUT /lake/u/a`
	if got := s.transcript("X-Amz-Security-Token"); got != want || !strings.Contains(s.requests[4].Header.Get("Authorization"), "=table/") ||
		s.requests[1].Header.Get("X-Iceberg-Access-Delegation") != "vended-credentials" {
		t.Errorf("the requests are %s\nand the last has %v", got, s.requests[4].Header)
	}
}

func TestOnlySomeResponsesAreClearRefusals(t *testing.T) {
	for response, want := range map[string]string{
		"409": "refused temporary", "429": "refused temporary", "400": "refused", "403": "refused", "408": "temporary", "500": "temporary",
		"504": "temporary", "307": "", "200 <html>": "",
	} {
		c, s := script(t, "", ok, loaded, response)
		_, err := c.Commit(t.Context(), "db.t", must(c.Load(t.Context(), "db.t")), setting("a"))
		if err == nil || errors.Is(err, ErrRefused) != strings.Contains(want, "refused") || Temporary(err) != strings.Contains(want, "temporary") {
			t.Errorf("%s: %v, want %q", response, err, want)
		}
		if len(s.requests) != 3 {
			t.Errorf("%s: the commit was repeated: %s", response, s.transcript(""))
		}
	}
}

func TestACommitRequiresWhatItDependsOn(t *testing.T) {
	base := &metadata.Table{UUID: "u", Refs: map[string]metadata.Ref{"main": {SnapshotID: 5, Type: "branch", MinSnapshots: new(int64(2))}}}
	for want, c := range map[string]metadata.Change{
		`{"type":"assert-ref-snapshot-id","ref":"new","snapshot-id":null}]`: {
			Snapshot: &metadata.Snapshot{ID: 6}, Branch: "new",
		},
		`{"action":"set-snapshot-ref","ref-name":"main","snapshot-id":6,"type":"branch","min-snapshots-to-keep":2}`: {
			Snapshot: &metadata.Snapshot{ID: 6}, Branch: "main",
		},
		`"ref":"main","snapshot-id":5}],"updates":[{"action":"remove-snapshots","snapshot-ids":[4]}]`: {RemoveSnapshots: []int64{4}},
		`"current-schema-id":0},{"type":"assert-last-assigned-field-id","last-assigned-field-id":0}]`: {Schema: definition(nil).Schema},
	} {
		got := string(must(json.Marshal(commitRequestOf(address{}, base, c))))
		if !strings.Contains(got, `"requirements":[{"type":"assert-table-uuid","uuid":"u"},`) || !strings.Contains(got, want) {
			t.Errorf("the request %s lacks %s", got, want)
		}
	}
}
