package tiered

import (
	"encoding/xml"
	"io"
	"net/http"
	"testing"

	"github.com/millrace-io/millrace/conformance/moto"
)

// bucket is a bucket on loopback.
type bucket struct{ server, name string }

// startBucket starts a store with an empty bucket.
func startBucket(t *testing.T) *bucket {
	t.Helper()
	b := &bucket{moto.Start(t), "segments"}
	b.do(t, http.MethodPut, "")
	return b
}

// do sends a request about the bucket, and returns what is answered.
func (b *bucket) do(t *testing.T, method, path string) []byte {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, b.server+"/"+b.name+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "AWS4-HMAC-SHA256 Credential=me/20300101/us-east-1/s3/aws4_request, SignedHeaders=host, Signature=any") // moto wants one, and does not check it
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s %v\n%s", method, path, answer.Status, err, body)
	}
	return body
}

// objects returns the names of up to 1000 objects.
func (b *bucket) objects(t *testing.T) (keys []string) {
	t.Helper()
	var list struct {
		Contents []struct{ Key string }
	}
	if err := xml.Unmarshal(b.do(t, http.MethodGet, "?list-type=2"), &list); err != nil {
		t.Fatal(err)
	}
	for _, o := range list.Contents {
		keys = append(keys, o.Key)
	}
	return keys
}
