package tiered

import (
	_ "embed"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace-io/millrace/conformance/cache"
	"github.com/millrace-io/millrace/conformance/process"
)

//go:embed requirements.txt
var requirements []byte

// bucket is a bucket on loopback.
type bucket struct{ server, name string }

// startBucket starts a store with an empty bucket.
func startBucket(t *testing.T) *bucket {
	t.Helper()
	env, err := cache.Dir("moto", requirements, func(env string) error {
		pins := filepath.Join(t.TempDir(), "requirements.txt")
		if err := os.WriteFile(pins, requirements, 0o644); err != nil {
			return err
		}
		for _, line := range [][]string{
			{"python3", "-m", "venv", env},
			{filepath.Join(env, "bin", "pip"), "-q", "--disable-pip-version-check", "install", "--no-deps", "-r", pins},
		} {
			if out, errOut, err := process.Run(10*time.Minute, line[0], line[1:]...); err != nil {
				return fmt.Errorf("%v: %w\n%s%s", line, err, out, errOut)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	addr := process.FreeAddr(t)
	host, port := addr[:len("127.0.0.1")], addr[len("127.0.0.1:"):]
	p := process.Start(t, "moto", exec.Command(filepath.Join(env, "bin", "python"), "-m", "moto.server", "-H", host, "-p", port))
	p.AwaitPort(t, addr, time.Minute)
	b := &bucket{"http://" + addr, "segments"}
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
