package link

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/java/jaas"
	"github.com/millrace-io/millrace/internal/network/aws"
	"github.com/millrace-io/millrace/internal/network/oauth"
	"github.com/millrace-io/millrace/server/internal/login"
)

const (
	jaasKey = "sasl.jaas.config"
	// envPrefix begins the names of the environment variables that links may read.
	envPrefix = "LINK_"
)

// Confinement limits the files, config providers and AWS credentials that links may use. It comes from the broker's properties.
type Confinement struct {
	Providers config.Providers
	Paths     []string // link.allowed.paths
	AWS       bool     // link.allowed.aws.credentials
}

// resolve returns the settings of a connection with their variables replaced, if they name only files that links may read. Variables are
// for secrets alone: other values appear in messages.
func (c Confinement) resolve(keys *config.Table, settings map[string]string) (map[string]string, error) {
	resolved := make(map[string]string, len(settings))
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		k, _ := keys.Lookup(key)
		value, err := c.Providers.Expand(key, settings[key], func(provider, path, name string) error {
			switch {
			case !k.Hidden():
				return errors.New("only passwords and other secrets may come from variables")
			case c.Providers[provider] == nil:
				return fmt.Errorf("the broker's %s has no provider %q", config.ProvidersKey, provider)
			case path == "" && !strings.HasPrefix(name, envPrefix):
				return fmt.Errorf("links may read only the environment variables whose names begin with %s", envPrefix)
			case path == "":
				return nil
			}
			return c.mayRead(path)
		})
		if err != nil {
			return nil, err
		}
		if err := c.checkFiles(key, value); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		resolved[key] = value
	}
	return resolved, c.checkAWS(keys, resolved)
}

// checkAWS refuses to authenticate to Amazon MSK with the broker's own credentials, unless the broker allows it. The server that the link names
// could reuse the authentication request.
func (c Confinement) checkAWS(keys *config.Table, settings map[string]string) error {
	if c.AWS || !login.UsesMSK(effective(keys, settings)) {
		return nil
	}
	if module, err := jaas.Parse(settings[jaasKey]); err == nil && module.Options[aws.AccessKeyOption] != "" {
		return nil
	}
	return fmt.Errorf("the link would log in with the brokers' AWS credentials: set %s=true on the brokers, "+
		"or give the login module awsRoleArn, %s and awsRoleSecretAccessKey", AllowedAWSKey, aws.AccessKeyOption)
}

// checkFiles checks the files that a setting names.
func (c Confinement) checkFiles(key, value string) error {
	switch value = strings.TrimSpace(value); {
	case value == "":
	case strings.HasSuffix(key, ".location") || strings.HasSuffix(key, ".file"):
		return c.mayRead(value)
	case key == oauth.EndpointKey:
		if at, err := url.Parse(value); err == nil && at.Scheme == "file" {
			if at.Opaque != "" {
				return errors.New("want file:///PATH")
			}
			return c.mayRead(at.Path)
		}
	case key == jaasKey:
		return c.checkModule(value)
	}
	return nil
}

// checkModule checks the files of a login module. Kerberos must name its own: the defaults are the broker's.
func (c Confinement) checkModule(text string) error {
	module, err := jaas.Parse(text)
	if err != nil { // which may quote the password
		return errors.New(`it is not a login module: want CLASS required NAME="VALUE" …;`)
	}
	for _, option := range [][2]string{{"useKeyTab", "keyTab"}, {"useTicketCache", "ticketCache"}} {
		use, file := option[0], option[1]
		path := module.Options[file]
		if path == "" && module.Options[use] == "true" {
			return fmt.Errorf("%s needs %s: a link does not use the broker's own", use, file)
		}
		if path == "" {
			continue
		}
		if err := c.mayRead(strings.TrimPrefix(path, "FILE:")); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	return nil
}

// mayRead gives the same error for a file that is missing as for one that is forbidden.
func (c Confinement) mayRead(path string) error {
	if !config.Below(c.Paths, path) {
		return fmt.Errorf("%s is not a file below the broker's %s (%s)", path, AllowedPathsKey, orNone(c.Paths))
	}
	return nil
}

func orNone(paths []string) string {
	if len(paths) == 0 {
		return "which is not set"
	}
	return strings.Join(paths, ", ")
}
