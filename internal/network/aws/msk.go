package aws

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	// Mechanism is MSK's own SASL mechanism.
	Mechanism = "AWS_MSK_IAM"
	// BearerHandler is the sasl.login.callback.handler.class that asks for MSK's form of OAUTHBEARER.
	BearerHandler = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"
	// AccessKeyOption is the option of the login module that gives an explicit access key. Without it, the credentials of the process apply.
	AccessKeyOption = "awsRoleAccessKeyId"

	providerOption = "awsCredentialsProvider" // ours; Java's module ignores it
	roleOption     = "awsRoleArn"
)

// The other options of the login module: those that describe the role, and those that tune Java's code.
var (
	roleOptions = []string{AccessKeyOption, "awsRoleSecretAccessKey", "awsRoleSessionToken", "awsRoleExternalId", "awsRoleSessionName"}
	idleOptions = []string{"awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs", "awsAddDefaultProviders"}
)

const regionPattern = `[a-z]{2,}(?:-[a-z]+)+-\d+`

var (
	regionName = regexp.MustCompile(`^` + regionPattern + `$`)
	brokerName = regexp.MustCompile(`\.(` + regionPattern + `)\.(?:amazonaws\.com|amazonaws\.com\.cn|on\.aws|api\.aws)\.?$`)
)

// IsMSK reports whether a client's sasl.mechanism and sasl.login.callback.handler.class ask for a login by IAM.
func IsMSK(mechanism, handler string) bool {
	return mechanism == Mechanism || mechanism == "OAUTHBEARER" && strings.TrimSpace(handler) == BearerHandler
}

// MSK signs logins to the brokers of Amazon MSK.
type MSK struct {
	keys   *credentials.Credentials
	bearer bool
}

// NewMSK reads the options of a login module. mechanism is Mechanism or OAUTHBEARER.
func NewMSK(mechanism string, options map[string]string) (*MSK, error) {
	if err := checkOptions(options); err != nil {
		return nil, fmt.Errorf("the login module for MSK: %w", err)
	}
	provider, err := ParseProvider(options[providerOption])
	if err != nil {
		return nil, fmt.Errorf("%s: %w", providerOption, err)
	}
	login := Login{AccessKey: options[AccessKeyOption], SecretKey: options["awsRoleSecretAccessKey"],
		SessionToken: options["awsRoleSessionToken"], Profile: options["awsProfileName"], Provider: provider}
	region := cmp.Or(options["awsStsRegion"], ownRegion())
	keys, err := login.Keys(region)
	if errors.Is(err, ErrNoLogin) {
		err = fmt.Errorf("%w in the environment or in ~/.aws/credentials; for a role, give the login module the option %s: %s",
			err, providerOption, ProviderDoc)
	}
	if err != nil {
		return nil, err
	}
	if role := options[roleOption]; role != "" {
		keys = assume(keys, credentials.STSAssumeRoleOptions{RoleARN: role, Location: region,
			RoleSessionName: options["awsRoleSessionName"], ExternalID: options["awsRoleExternalId"]})
	}
	return &MSK{keys: keys, bearer: mechanism != Mechanism}, nil
}

func checkOptions(options map[string]string) error {
	var sources []string
	for _, name := range slices.Sorted(maps.Keys(options)) {
		switch value := options[name]; {
		case name == "awsStsRegion" && !regionName.MatchString(value):
			return fmt.Errorf("%s is %q; want a region such as eu-central-1", name, value)
		case slices.Contains(roleOptions, name) && options[roleOption] == "":
			return fmt.Errorf("%s needs %s", name, roleOption)
		case name == AccessKeyOption, name == providerOption, name == "awsProfileName":
			sources = append(sources, name)
		case name == roleOption, name == "awsStsRegion", slices.Contains(roleOptions, name), slices.Contains(idleOptions, name):
		case name == "awsShouldUseFips" && value == "false":
		default:
			return fmt.Errorf("the option %s is not supported", name)
		}
	}
	switch {
	case len(sources) > 1:
		return fmt.Errorf("%s each name a key; keep one", strings.Join(sources, " and "))
	case (options[AccessKeyOption] == "") != (options["awsRoleSecretAccessKey"] == ""):
		return errors.New(AccessKeyOption + " and awsRoleSecretAccessKey belong together")
	}
	return nil
}

func ownRegion() string { return cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")) }

// Message returns the client's first message to the broker at a host.
func (m *MSK) Message(ctx context.Context, host string) ([]byte, error) {
	region := ownRegion()
	if found := brokerName.FindStringSubmatch(strings.ToLower(host)); found != nil {
		region = found[1]
	}
	if region == "" {
		return nil, fmt.Errorf("the name of the broker %s does not tell its region; set AWS_REGION", host)
	}
	key, err := m.keys.GetWithContext(&credentials.CredContext{Context: ctx})
	if err != nil {
		return nil, err
	}
	const valid = 15 * time.Minute
	if m.bearer {
		host = "kafka." + region + ".amazonaws.com"
	}
	query, err := presign(ctx, key, host, region, valid)
	if err != nil {
		return nil, err
	}
	const userAgent = "millrace"
	if m.bearer {
		query.Set("User-Agent", userAgent)
		token := base64.RawURLEncoding.EncodeToString([]byte("https://" + host + "/?" + encode(query)))
		return []byte("n,,\x01auth=Bearer " + token + "\x01\x01"), nil
	}
	fields := map[string]string{"version": "2020_10_22", "host": host, "user-agent": userAgent}
	for name, values := range query {
		fields[strings.ToLower(name)] = values[0]
	}
	return json.Marshal(fields)
}

// presign returns the query of a request to connect, with its signature (AWS Signature Version 4).
func presign(ctx context.Context, key credentials.Value, host, region string, valid time.Duration) (url.Values, error) {
	const service = "kafka-cluster"
	query := url.Values{"Action": {service + ":Connect"}, "X-Amz-Expires": {strconv.Itoa(int(valid.Seconds()))}}
	request := &http.Request{Method: http.MethodGet, URL: &url.URL{Scheme: "https", Host: host, Path: "/", RawQuery: query.Encode()}}
	signingKey := aws.Credentials{AccessKeyID: key.AccessKeyID, SecretAccessKey: key.SecretAccessKey, SessionToken: key.SessionToken}
	emptyBody := fmt.Sprintf("%x", sha256.Sum256(nil))
	signed, _, err := v4.NewSigner().PresignHTTP(ctx, signingKey, request, emptyBody, service, region, time.Now())
	if err != nil {
		return nil, err
	}
	_, signedQuery, _ := strings.Cut(signed, "?")
	return url.ParseQuery(signedQuery)
}

func encode(query url.Values) string { return strings.ReplaceAll(query.Encode(), "+", "%20") }
