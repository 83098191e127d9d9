package aws

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// hourlySTS gives numbered keys that last an hour.
type hourlySTS struct {
	down  bool
	asked int
}

func (s *hourlySTS) RoundTrip(*http.Request) (*http.Response, error) {
	if s.asked++; s.down {
		return nil, os.ErrDeadlineExceeded
	}
	w := httptest.NewRecorder()
	fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>
		<Credentials><AccessKeyId>%d</AccessKeyId><SecretAccessKey>s</SecretAccessKey><Expiration>%s</Expiration></Credentials>
		</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, s.asked, time.Now().Add(time.Hour).Format(time.RFC3339))
	return w.Result(), nil
}

func TestAKeyOutlastsAFailedRenewalUntilItExpires(t *testing.T) {
	environment(t)
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("t"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(webTokenVariable, token)
	synctest.Test(t, func(t *testing.T) {
		sts := &hourlySTS{}
		keys, err := Login{STS: sts}.Keys("")
		if err != nil {
			t.Fatal(err)
		}
		for _, step := range []struct {
			after time.Duration
			down  bool
			key   string
			asked int
		}{
			{0, false, "1", 1}, {55 * time.Minute, true, "1", 2}, {time.Second, true, "1", 2}, {time.Minute, false, "3", 3},
			{time.Hour - time.Second, true, "3", 4}, {time.Second, true, "", 5}, {0, false, "6", 6}, {time.Minute, false, "6", 6},
		} {
			time.Sleep(step.after)
			sts.down = step.down
			if v, err := keys.GetWithContext(nil); v.AccessKeyID != step.key || (err != nil) != (step.key == "") || sts.asked != step.asked {
				t.Fatalf("%+v: the key %q after %d requests: %v", step, v.AccessKeyID, sts.asked, err)
			}
		}
	})
}
