package aws

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/millrace-io/millrace/internal/smallfile"
)

// profile has the keys of a section of the shared files. The library reads only its own key, and ignores a role.
type profile struct {
	file, name string // file is "" for the two default files
	keys       map[string]string
}

// readProfile returns a profile whose keys are nil if no file has it.
func readProfile(file, name string) (profile, error) {
	p := profile{file: file, name: cmp.Or(name, os.Getenv("AWS_PROFILE"), "default")}
	paths := []string{file}
	if file == "" {
		paths = []string{sharedFile("AWS_CONFIG_FILE", "config"), sharedFile("AWS_SHARED_CREDENTIALS_FILE", "credentials")}
	}
	for _, path := range paths {
		if err := checkFile(path); err != nil {
			return p, err
		}
		text, err := smallfile.Read(path)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // the library reports it if the profile is needed
			continue
		} else if err != nil {
			return p, err
		}
		sections, err := ini.Load(text)
		if err != nil { // its error quotes the line, which may have a key
			return p, fmt.Errorf("%s is not in the format of ~/.aws/credentials", path)
		}
		for _, s := range sections.Sections() {
			if s.Name() != p.name && s.Name() != "profile "+p.name {
				continue
			}
			if p.keys == nil {
				p.keys = map[string]string{}
			}
			for _, key := range s.Keys() {
				p.keys[key.Name()] = key.Value()
			}
		}
	}
	return p, nil
}

func sharedFile(variable, name string) string {
	home, err := os.UserHomeDir()
	if path := os.Getenv(variable); path != "" || err != nil {
		return path
	}
	return filepath.Join(home, ".aws", name)
}

// namesLogin reports whether the profile has more than settings such as a region.
func (p profile) namesLogin() bool {
	has := func(key string) bool { return p.keys[key] != "" }
	logins := []string{"aws_access_key_id", "aws_secret_access_key", "role_arn", "credential_process", "sso_role_name"}
	return slices.ContainsFunc(logins, has)
}

// ownKey returns the provider of the profile's key, apart from its role.
func (p profile) ownKey() credentials.Provider {
	if program := strings.TrimSpace(p.keys["credential_process"]); program != "" && len(strings.Fields(program)) == 1 &&
		p.keys["aws_access_key_id"]+p.keys["sso_role_name"] == "" {
		return &process{program: program}
	}
	return &credentials.FileAWSCredentials{Filename: p.file, Profile: p.name}
}

// login returns the source of the profile's key. through has the profiles whose roles need this one.
func (p profile) login(region string, through []string) (*credentials.Credentials, error) {
	if p.keys["role_arn"] == "" {
		return checked(&renewed{Provider: p.ownKey()}, p.name)
	}
	for _, key := range []string{"mfa_serial", "web_identity_token_file", "credential_source"} {
		if p.keys[key] != "" {
			return nil, fmt.Errorf("the profile %s has %s, which is not supported; a role needs source_profile", p.name, key)
		}
	}
	role := credentials.STSAssumeRoleOptions{RoleARN: p.keys["role_arn"], Location: cmp.Or(region, p.keys["region"]),
		RoleSessionName: p.keys["role_session_name"], ExternalID: p.keys["external_id"]}
	var err error
	if text := p.keys["duration_seconds"]; text != "" {
		if role.DurationSeconds, err = strconv.Atoi(text); err != nil {
			return nil, fmt.Errorf("duration_seconds of the profile %s is not a number", p.name)
		}
	}
	by, err := p.source(region, through)
	if err != nil {
		return nil, err
	}
	return assume(by, role), nil
}

// source returns the key that may assume the profile's role.
func (p profile) source(region string, through []string) (*credentials.Credentials, error) {
	switch name := p.keys["source_profile"]; {
	case name == "":
		return nil, fmt.Errorf("the profile %s has role_arn, and no source_profile", p.name)
	case name == p.name:
		return checked(&renewed{Provider: p.ownKey()}, p.name)
	case slices.Contains(through, name):
		return nil, fmt.Errorf("source_profile of the profile %s leads back to it", name)
	}
	source, err := readProfile(p.file, p.keys["source_profile"])
	if err != nil {
		return nil, err
	}
	if source.keys["aws_access_key_id"] != "" { // as in Amazon's libraries, a key ends a chain of roles
		return checked(&renewed{Provider: source.ownKey()}, source.name)
	}
	return source.login(region, append(through, p.name))
}

// checked reads a key once, so that a fault shows at the start.
func checked(from credentials.Provider, profile string) (*credentials.Credentials, error) {
	keys := credentials.New(from)
	if _, err := keys.GetWithContext(nil); err != nil {
		return nil, fmt.Errorf("the profile %s: %w", profile, err)
	}
	return keys, nil
}

// process is the provider of a credential_process without arguments, which the library refuses.
type process struct {
	credentials.Expiry
	program string
}

func (p *process) Retrieve() (credentials.Value, error) { return p.RetrieveWithCredContext(nil) }

func (p *process) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	out, err := exec.Command(p.program).Output()
	if err != nil {
		return credentials.Value{}, fmt.Errorf("credential_process: %w", err)
	}
	var key struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}
	if json.Unmarshal(out, &key) != nil {
		return credentials.Value{}, errors.New("credential_process has printed no key as JSON")
	}
	p.SetExpiration(cmp.Or(key.Expiration, time.Now().Add(renewal)), credentials.DefaultExpiryWindow)
	return credentials.Value{AccessKeyID: key.AccessKeyID, SecretAccessKey: key.SecretAccessKey, SessionToken: key.SessionToken,
		Expiration: key.Expiration, SignerType: credentials.SignatureV4}, nil
}
