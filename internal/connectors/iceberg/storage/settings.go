package storage

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/encrypt"

	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/s3client"
)

// Keys are the properties of Iceberg's S3FileIO that take effect.
var Keys = []string{
	"client.region", "client.credentials-provider", "s3.region", "s3.endpoint", "s3.path-style-access", "s3.access-key-id", "s3.secret-access-key",
	"s3.session-token", "s3.sse.type", "s3.sse.key", "s3.sse.md5",
}

// Properties configure the access to S3. They come from the user and from the catalog.
type Properties map[string]string

// expiry returns when the credentials that a catalog has handed out end, or the zero time.
func (p Properties) expiry() time.Time {
	if ms, err := strconv.ParseInt(p["s3.session-token-expires-at-ms"], 10, 64); err == nil {
		return time.UnixMilli(ms)
	}
	return time.Time{}
}

// Region returns the region of AWS, or "".
func (p Properties) Region() string {
	return cmp.Or(p["s3.region"], p["client.region"], os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"))
}

// Login returns the source of the credentials whose keys begin with a prefix, such as "s3.".
func (p Properties) Login(prefix string) (login aws.Login, err error) {
	login = aws.Login{AccessKey: p[prefix+"access-key-id"], SecretKey: p[prefix+"secret-access-key"], SessionToken: p[prefix+"session-token"]}
	if (login.AccessKey == "") != (login.SecretKey == "") {
		return login, fmt.Errorf("%saccess-key-id and %[1]ssecret-access-key must be set together", prefix)
	}
	if class := p["client.credentials-provider"]; class != "" {
		if login.Provider, err = aws.ParseProvider(class); err != nil {
			return login, fmt.Errorf("client.credentials-provider: %w", err)
		}
	}
	return login, nil
}

// Check returns an error for a property with an invalid value.
func (p Properties) Check() error {
	_, _, err := p.settings()
	return err
}

func (p Properties) settings() (s s3client.Settings, encryption encrypt.ServerSide, err error) {
	s = s3client.Settings{Endpoint: p["s3.endpoint"], Region: p.Region(), Tries: 3}
	if at, err := url.Parse(s.Endpoint); s.Endpoint != "" && (err != nil || at.Host == "" || at.Scheme != "http" && at.Scheme != "https") {
		return s, nil, errors.New("s3.endpoint must be a URL such as https://host:9000")
	}
	if text := p["s3.path-style-access"]; text != "" {
		pathStyle, err := strconv.ParseBool(strings.ToLower(text))
		if err != nil {
			return s, nil, errors.New("s3.path-style-access must be true or false")
		}
		s.PathStyle = &pathStyle
	}
	if s.Login, err = p.Login("s3."); err != nil {
		return s, nil, err
	}
	encryption, err = p.encryption()
	return s, encryption, err
}

func (p Properties) encryption() (encrypt.ServerSide, error) {
	kind, key := strings.ToLower(cmp.Or(p["s3.sse.type"], "none")), p["s3.sse.key"]
	switch {
	case kind == "kms":
		return encrypt.NewSSEKMS(key, nil)
	case kind == "custom": // the client computes s3.sse.md5 itself
		if decoded, err := base64.StdEncoding.DecodeString(key); err == nil && len(decoded) == 32 {
			return encrypt.NewSSEC(decoded)
		}
		return nil, errors.New("s3.sse.key must be 32 bytes in base64 if s3.sse.type is custom")
	case kind != "none" && kind != "s3":
		return nil, fmt.Errorf("s3.sse.type is %s; use none, s3, kms or custom", kind)
	case key != "":
		return nil, errors.New("s3.sse.key has no effect unless s3.sse.type is kms or custom")
	case kind == "s3":
		return encrypt.NewSSE(), nil
	}
	return nil, nil
}
