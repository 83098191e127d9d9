package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/internal/java/javaregex"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// A value, such as a password, may come from outside the properties (KIP-297, KIP-421):
//
//	config.providers=env,secrets
//	config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
//	config.providers.env.param.allowlist.pattern=MILLRACE_.*
//	config.providers.secrets.class=org.apache.kafka.common.config.provider.FileConfigProvider
//	config.providers.secrets.param.allowed.paths=/run/secrets
//	ssl.key.password=${secrets:/run/secrets/keys.properties:password}     of a properties file, under a key
//	broker.rack=${env:MILLRACE_RACK}                                      of the environment (KIP-887)
//	                                                                      and, with DirectoryConfigProvider,
//	                                                                      ${dir:/run/secrets:password}: a whole file (KIP-632)
//
// HostConfigProvider is Millrace's own. With it one file serves all nodes whose hosts are numbered, as the pods of a StatefulSet are:
//
//	node.id=${host:ordinal}                                               3 on kafka-3 and on kafka-3.example.com
//	advertised.listeners=PLAINTEXT://${host:name}.example.com:9092        the host's name
//
// The value of a variable is not searched for further variables. A variable without a value is an error; Kafka would keep its text
// and use that as the password. A variable that names no provider is plain text, as in Kafka.

// ProvidersKey is the key that lists the providers by the names that variables use.
const ProvidersKey = "config.providers"

// variable is ${provider:key} or ${provider:path:key}, in Kafka's own reading.
var variable = regexp.MustCompile(`\$\{([^}]*?):(([^}]*?):)?([^}]*?)\}`)

// provider looks up a key under a path. Its errors are sentences that follow the variable.
type provider func(path, key string) (string, error)

// Providers are the providers that a file declares, by name.
type Providers map[string]provider

// Providers makes those of config.providers.
func (p Properties) Providers() (Providers, error) {
	list, _ := p.Get(ProvidersKey)
	providers := make(Providers)
	for _, name := range ParseList(list) {
		made, err := p.provider(name)
		if err != nil {
			return nil, err
		}
		providers[name] = made
	}
	return providers, nil
}

// Expand returns the value of a key with every variable replaced. allow, unless nil, is asked first about each variable, also about one
// that names no provider.
func (providers Providers) Expand(key, value string, allow func(provider, path, key string) error) (string, error) {
	var err error
	value = variable.ReplaceAllStringFunc(value, func(text string) string {
		if err != nil {
			return text
		}
		parts, found := variable.FindStringSubmatch(text), text
		if allow != nil {
			err = allow(parts[1], parts[3], parts[4])
		}
		if look, ok := providers[parts[1]]; ok && err == nil {
			found, err = look(parts[3], parts[4])
		}
		if err != nil {
			err = fmt.Errorf("%s has %s: %w", key, text, err)
		}
		return found
	})
	return value, err
}

// Expand returns the properties with every variable replaced by its value. The settings of the providers are left
// out, except for the list of their names.
func (p Properties) Expand() (Properties, error) {
	if _, ok := p.Get(ProvidersKey); !ok {
		return p, nil
	}
	providers, err := p.Providers()
	if err != nil {
		return p, err
	}
	var expanded Properties
	for _, property := range p.list {
		if strings.HasPrefix(property.Key, ProvidersKey+".") {
			continue
		}
		if property.Value, err = providers.Expand(property.Key, property.Value, nil); err != nil {
			if property.Line > 0 {
				err = fmt.Errorf("line %d: %w", property.Line, err)
			}
			return p, err
		}
		expanded.put(property)
	}
	return expanded, nil
}

// provider makes the provider of a name from its settings.
func (p Properties) provider(name string) (provider, error) {
	class, _ := p.Get(ProvidersKey + "." + name + ".class")
	param := func(key string) string {
		value, _ := p.Get(ProvidersKey + "." + name + ".param." + key)
		return trim(value)
	}
	var allowed []string
	if list := param("allowed.paths"); list != "" {
		for _, path := range ParseList(list) {
			if !filepath.IsAbs(path) {
				return nil, fmt.Errorf("%s.%s.param.allowed.paths has %q, which is not an absolute path", ProvidersKey, name, path)
			}
			allowed = append(allowed, filepath.Clean(path))
		}
	}
	switch last := class[strings.LastIndexByte(class, '.')+1:]; last {
	case "FileConfigProvider":
		return within(name, allowed, fromFile), nil
	case "DirectoryConfigProvider":
		return within(name, allowed, fromDirectory), nil
	case "EnvVarConfigProvider":
		pattern, err := javaregex.Parse(cmp.Or(param("allowlist.pattern"), "(?s).*"))
		if err != nil {
			return nil, fmt.Errorf("%s.%s.param.allowlist.pattern is not a regular expression: %w", ProvidersKey, name, err)
		}
		return fromEnvironment(name, pattern), nil
	case "HostConfigProvider":
		return fromHost(name), nil
	case "":
		return nil, fmt.Errorf("%s has %s, but %[1]s.%[2]s.class is not set; it is FileConfigProvider, DirectoryConfigProvider, EnvVarConfigProvider or HostConfigProvider", ProvidersKey, name)
	}
	return nil, fmt.Errorf("%s.%s.class is %s, which is not known here; FileConfigProvider, DirectoryConfigProvider, EnvVarConfigProvider and HostConfigProvider are", ProvidersKey, name, class)
}

// within restricts a provider to the allowed paths and what lies below them; with none named, all are allowed (KIP-993). A
// symbolic link is judged by where it leads.
func within(name string, allowed []string, look provider) provider {
	return func(path, key string) (string, error) {
		if path == "" {
			return "", fmt.Errorf("there is no path; it is ${%s:PATH:KEY}", name)
		}
		real, err := filepath.EvalSymlinks(path)
		if err != nil {
			return "", unreadable(path, err)
		}
		if real, err = filepath.Abs(real); err != nil {
			return "", unreadable(path, err)
		}
		if len(allowed) > 0 && !Below(allowed, real) {
			return "", fmt.Errorf("%s is not below %s.%s.param.allowed.paths (%s)", real, ProvidersKey, name, strings.Join(allowed, ", "))
		}
		return look(real, key)
	}
}

// Below reports whether a path exists, and is one of the roots or lies below one. A symbolic link counts as the place it leads to.
func Below(roots []string, path string) bool {
	path, err := filepath.EvalSymlinks(path)
	return err == nil && slices.ContainsFunc(roots, func(root string) bool {
		if r, err := filepath.EvalSymlinks(root); err == nil {
			root = r
		}
		below, err := filepath.Rel(root, path)
		return err == nil && filepath.IsLocal(below)
	})
}

func fromFile(path, key string) (string, error) {
	f, err := smallfile.Open(path)
	if err != nil {
		return "", unreadable(path, err)
	}
	defer f.Close()
	p, err := ParseProperties(f)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	value, ok := p.Get(key)
	if !ok {
		return "", fmt.Errorf("%s has no key %q; add it there, or correct the variable", path, key)
	}
	return value, nil
}

// fromDirectory reads the file that is named by the key. A key cannot leave the directory; a link in it may, since that is
// how Kubernetes mounts secrets.
func fromDirectory(path, key string) (string, error) {
	if !filepath.IsLocal(key) || key != filepath.Base(key) {
		return "", fmt.Errorf("%q is not the name of a file", key)
	}
	name := filepath.Join(path, key)
	if info, err := os.Stat(name); err != nil {
		return "", unreadable(name, err)
	} else if !info.Mode().IsRegular() || info.Size() > maxProperties {
		return "", fmt.Errorf("%s is not a regular file of at most %d bytes", name, maxProperties)
	}
	data, err := os.ReadFile(name)
	if err != nil {
		return "", unreadable(name, err)
	}
	text, err := smallfile.Text(data, smallfile.NoComments)
	if err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

func fromEnvironment(name string, allowed *javaregex.Expression) provider {
	return func(path, key string) (string, error) {
		if path != "" {
			return "", fmt.Errorf("variables of the environment have no path; it is ${%s:NAME}", name)
		}
		if ok, err := allowed.Match(key); err != nil {
			return "", fmt.Errorf("%s.%s.param.allowlist.pattern: %w", ProvidersKey, name, err)
		} else if !ok {
			return "", fmt.Errorf("%s does not match %s.%s.param.allowlist.pattern", key, ProvidersKey, name)
		}
		value, ok := os.LookupEnv(key)
		if !ok {
			return "", fmt.Errorf("the environment has no %s; set it for this process", key)
		}
		return value, nil
	}
}

// hostName returns the name of this machine.
var hostName = os.Hostname

// fromHost looks up the name of the machine, and the number at the end of its first part.
func fromHost(name string) provider {
	return func(path, key string) (string, error) {
		if path != "" || key != "name" && key != "ordinal" {
			return "", fmt.Errorf("it is ${%s:name} or ${%[1]s:ordinal}", name)
		}
		host, err := hostName()
		if err != nil {
			return "", fmt.Errorf("this machine does not know its name: %w", err)
		}
		if key == "name" {
			return host, nil
		}
		first, _, _ := strings.Cut(host, ".")
		digits := first[len(strings.TrimRight(first, "0123456789")):]
		number, err := strconv.ParseInt(digits, 10, 32)
		if err != nil {
			return "", fmt.Errorf("the host name %s does not end with a number, as kafka-3 does", first)
		}
		return strconv.FormatInt(number, 10), nil
	}
}

// unreadable says why a file cannot be read, and what to do.
func unreadable(path string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%s does not exist", path)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%s may not be read by this user", path)
	}
	return fmt.Errorf("cannot read %s: %w", path, err)
}
