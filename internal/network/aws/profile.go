package aws

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	awssdk "github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/processcreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// errEmptyProfile is the error for a profile that does not exist, or has only settings such as a region.
var errEmptyProfile = errors.New("has no credentials")

// profile provides the credentials of a profile in AWS's shared files. AWS's SDK interprets the files, and reads them again for
// each renewal.
type profile struct {
	credentials.Expiry
	name, region                string
	configFile, credentialsFile string
}

// profileKeys returns the credentials of a profile. It reads those that need no request at once, so that a mistake shows at the start.
func profileKeys(file, name, region string) (*credentials.Credentials, error) {
	p := &profile{
		name:            cmp.Or(name, os.Getenv("AWS_PROFILE"), "default"),
		region:          region,
		configFile:      cmp.Or(file, os.Getenv("AWS_CONFIG_FILE"), config.DefaultSharedConfigFilename()),
		credentialsFile: cmp.Or(file, os.Getenv("AWS_SHARED_CREDENTIALS_FILE"), config.DefaultSharedCredentialsFilename()),
	}
	settings, err := p.read(context.Background())
	if errors.Is(err, errEmptyProfile) {
		// minio-go also finds keys under section headers that the SDK does not accept.
		keys := credentials.New(&renewed{Provider: &credentials.FileAWSCredentials{Filename: file, Profile: p.name}})
		if _, err := keys.GetWithContext(nil); err == nil {
			return keys, nil
		}
	}
	if err != nil {
		return nil, err
	}
	keys := credentials.New(&named{Provider: p, name: "the profile " + p.name})
	if settings.RoleARN == "" {
		_, err = keys.GetWithContext(nil)
	}
	return keys, err
}

// read refuses a profile that names no credentials, because the SDK would then ask the instance metadata service.
func (p *profile) read(ctx context.Context) (config.SharedConfig, error) {
	var settings config.SharedConfig
	err := p.withFiles(func(configFile, credentialsFile string) (err error) {
		settings, err = config.LoadSharedConfigProfile(ctx, p.name, func(o *config.LoadSharedConfigOptions) {
			o.ConfigFiles = []string{configFile}
			o.CredentialsFiles = []string{credentialsFile}
		})
		return err
	})
	// The SDK wraps the same error for a missing source_profile, which is a mistake in a profile that exists.
	if _, missing := err.(config.SharedConfigProfileNotExistError); err != nil && !missing {
		return settings, fmt.Errorf("the profile %s: %w", p.name, err)
	}
	for s := &settings; s != nil; s = s.Source {
		otherSource := cmp.Or(s.CredentialSource, s.WebIdentityTokenFile, s.CredentialProcess, s.SSORoleName, s.LoginSession)
		switch {
		case s.RoleARN != "" && s.MFASerial != "":
			return settings, fmt.Errorf("the profile %s has mfa_serial, which is not supported", s.Profile)
		case s.Source != nil, s.Credentials.HasKeys(), otherSource != "":
		case s.RoleARN != "":
			return settings, fmt.Errorf("the profile %s has role_arn, and no source_profile, credential_source or web_identity_token_file", s.Profile)
		default:
			return settings, p.emptyError()
		}
	}
	return settings, nil
}

func hasPlainKey(s config.SharedConfig) bool {
	return s.Credentials.HasKeys() && s.RoleARN == "" && s.Source == nil
}

// emptyError adds why the credentials file cannot be read, which the SDK does not report.
func (p *profile) emptyError() error {
	if _, err := smallfile.Read(p.credentialsFile); err != nil {
		return fmt.Errorf("the profile %s %w: %w", p.name, errEmptyProfile, err)
	}
	return fmt.Errorf("the profile %s %w in %s", p.name, errEmptyProfile, p.credentialsFile)
}

func (p *profile) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

func (p *profile) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	ctx := context.Background()
	if c != nil && c.Context != nil {
		ctx = c.Context
	}
	settings, err := p.read(ctx)
	if err != nil {
		return credentials.Value{}, err
	}
	if hasPlainKey(settings) { // it needs no client, whose settings could be refused, such as ca_bundle
		return p.accept(settings.Credentials), nil
	}
	var sdk awssdk.Config
	err = p.withFiles(func(configFile, credentialsFile string) (err error) {
		sdk, err = p.configure(ctx, configFile, credentialsFile, cmp.Or(p.region, settings.Region, "aws-global"))
		return err
	})
	if err != nil {
		return credentials.Value{}, err
	}
	key, err := sdk.Credentials.Retrieve(ctx)
	if _, ok := errors.AsType[*processcreds.ProviderError](err); ok {
		err = processError(err)
	}
	if err != nil {
		return credentials.Value{}, err
	}
	return p.accept(key), nil
}

// configure prepares the SDK's clients for the services that issue the profile's credentials.
func (p *profile) configure(ctx context.Context, configFile, credentialsFile, region string) (awssdk.Config, error) {
	// The AWS CLI accepts this mode. The SDK for Go refuses it, and has no option to ignore the variable.
	if strings.EqualFold(os.Getenv(retryModeVariable), "legacy") {
		os.Unsetenv(retryModeVariable)
	}
	return config.LoadDefaultConfig(ctx,
		config.WithSharedConfigProfile(p.name),
		config.WithSharedConfigFiles([]string{configFile}),
		config.WithSharedCredentialsFiles([]string{credentialsFile}),
		config.WithRegion(region),
		config.WithDefaultsMode("legacy"), // the mode "auto" would ask the instance metadata service
		config.WithHTTPClient(awshttp.NewBuildableClient().WithTimeout(requestTimeout)),
		config.WithRetryMaxAttempts(1),
		config.WithAssumeRoleCredentialOptions(func(o *stscreds.AssumeRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, sessionName)
			o.Duration = cmp.Or(o.Duration, time.Hour)
		}),
		config.WithWebIdentityRoleCredentialOptions(func(o *stscreds.WebIdentityRoleOptions) {
			o.RoleSessionName = cmp.Or(o.RoleSessionName, sessionName)
		}),
	)
}

// accept converts a key, and notes when to renew it.
func (p *profile) accept(key awssdk.Credentials) credentials.Value {
	if key.CanExpire {
		p.SetExpiration(key.Expires, credentials.DefaultExpiryWindow)
	} else {
		p.SetExpiration(time.Now().Add(renewal), 0)
	}
	return credentials.Value{AccessKeyID: key.AccessKeyID, SecretAccessKey: key.SecretAccessKey, SessionToken: key.SessionToken,
		Expiration: key.Expires, SignerType: credentials.SignatureV4}
}

// processError replaces the SDK's error for credential_process, which can quote the program's output with its secret.
func processError(err error) error {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return fmt.Errorf("credential_process: %w", exit)
	}
	if missing, ok := errors.AsType[*exec.Error](err); ok {
		return fmt.Errorf("credential_process needs a shell: %w", missing)
	}
	return errors.New(`credential_process has printed no credentials as JSON with "Version": 1`)
}
