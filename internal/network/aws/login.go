// Package aws finds the credentials for Amazon's services, and authenticates to Amazon MSK with them.
package aws

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// renewal is how often keys in files or in the environment are read again, because other programs replace temporary keys.
	renewal = 5 * time.Minute
	// requestTimeout bounds a request for a temporary key.
	requestTimeout = 10 * time.Second
	// retryBackoff is how long the old credentials are used after a failed renewal before it is retried.
	retryBackoff = 30 * time.Second
	// sessionName is constant, because MSK refuses a reauthentication whose principal has changed.
	sessionName = "millrace"
)

// ErrNoLogin is returned when no source has a key.
var ErrNoLogin = errors.New("found no AWS credentials")

// Login says where the AWS credentials come from: AccessKey, or else File or Profile, or else Provider.
type Login struct {
	AccessKey, SecretKey, SessionToken string
	File, Profile                      string // in the format of ~/.aws/credentials, and a section of it
	Provider                           Provider
	Optional                           bool // without a key in the environment or a file, requests are anonymous

	// STS carries the requests for the role of a web identity token. nil is http.DefaultTransport.
	STS http.RoundTripper
}

// Keys returns the provider of the credentials. It sends no request. region is the region of STS, or "" for its global endpoint.
func (l Login) Keys(region string) (*credentials.Credentials, error) {
	if l.AccessKey != "" {
		return credentials.NewStaticV4(l.AccessKey, l.SecretKey, l.SessionToken), nil
	}
	switch {
	case l.File != "" || l.Profile != "":
		return profileKeys(l.File, l.Profile, region)
	case l.Provider != Local:
		return l.Provider.role()
	case os.Getenv("AWS_ACCESS_KEY_ID") == "" && os.Getenv(webTokenVariable) != "":
		client := &http.Client{Timeout: requestTimeout, Transport: l.STS}
		sts := &credentials.IAM{Region: region, Endpoint: os.Getenv(stsVariable), Client: client}
		sts.EKSIdentity.RoleSessionName = sessionName
		// With a token file the provider asks only STS.
		return credentials.New(&named{Provider: sts, name: "the role of " + webTokenVariable}), nil
	}
	if key, _ := new(credentials.EnvAWS).RetrieveWithCredContext(nil); key.AccessKeyID == "" || key.SecretAccessKey == "" {
		keys, err := profileKeys("", "", region)
		if !errors.Is(err, errEmptyProfile) || os.Getenv("AWS_PROFILE") != "" {
			return keys, err
		}
	}
	from := &credentials.Chain{Providers: []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}}
	keys := credentials.New(&renewed{Provider: from, optional: l.Optional})
	if _, err := keys.GetWithContext(nil); err != nil {
		return nil, err
	}
	return keys, nil
}

// renewed is a provider whose key expires after renewal.
type renewed struct {
	credentials.Provider
	optional bool
	until    time.Time
}

func (r *renewed) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	v, err := r.Provider.RetrieveWithCredContext(c)
	if err == nil && !r.optional && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = ErrNoLogin
	}
	r.until = time.Now().Add(renewal)
	return v, err
}

func (r *renewed) IsExpired() bool { return time.Now().After(r.until) || r.Provider.IsExpired() }

// named is the provider of a role, whose errors say what was asked. It renews a key early, and keeps it while that fails.
type named struct {
	credentials.Provider
	name  string
	last  credentials.Value
	retry time.Time // zero unless the last renewal failed
}

func (n *named) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	v, err := n.Provider.RetrieveWithCredContext(c)
	if err == nil && (v.AccessKeyID == "" || v.SecretAccessKey == "") {
		err = errors.New("the answer has no key")
	}
	if err == nil {
		n.last, n.retry = v, time.Time{}
		return v, nil
	}
	left := time.Until(n.last.Expiration)
	if n.retry = time.Now().Add(min(retryBackoff, max(left, 0))); left <= 0 {
		return v, fmt.Errorf("get a key for %s: %w", n.name, err)
	}
	return n.last, nil
}

func (n *named) IsExpired() bool {
	if n.retry.IsZero() {
		return n.Provider.IsExpired()
	}
	return !time.Now().Before(n.retry)
}

// assumed is the provider of a role that another key may assume.
type assumed struct {
	credentials.STSAssumeRole
	by *credentials.Credentials
}

// assume returns the source of a role's key. role.Location is the region of STS, "" for its global endpoint.
func assume(by *credentials.Credentials, role credentials.STSAssumeRoleOptions) *credentials.Credentials {
	endpoint := "https://sts.amazonaws.com"
	if role.Location != "" {
		endpoint = "https://" + Host("sts", role.Location)
	}
	role.Location, role.RoleSessionName = cmp.Or(role.Location, "us-east-1"), cmp.Or(role.RoleSessionName, sessionName)
	a := &assumed{by: by}
	a.STSEndpoint, a.Options, a.Client = cmp.Or(os.Getenv(stsVariable), endpoint), role, &http.Client{Timeout: requestTimeout}
	return credentials.New(&named{Provider: a, name: "the role " + role.RoleARN})
}

func (a *assumed) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	key, err := a.by.GetWithContext(c)
	if err != nil {
		return key, err
	}
	a.Options.AccessKey, a.Options.SecretKey, a.Options.SessionToken = key.AccessKeyID, key.SecretAccessKey, key.SessionToken
	return a.STSAssumeRole.RetrieveWithCredContext(c)
}

// Host returns the host name of a service in a region.
func Host(service, region string) string {
	host := service + "." + region + ".amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		host += ".cn"
	}
	return host
}
