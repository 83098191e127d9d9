package gssapi

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	krb5 "github.com/jcmturner/gokrb5/v8/config"

	"github.com/millrace-io/millrace/internal/java/jaas"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// loadConfig reads krb5.conf as MIT Kerberos does. The library reads one file with each section once, so the files are merged
// first.
func loadConfig() (*krb5.Config, error) {
	named := cmp.Or(jaas.KafkaProperties()["java.security.krb5.conf"], os.Getenv("KRB5_CONFIG"))
	p := &profile{sections: map[string][]relation{}}
	var missing error
	for _, path := range filepath.SplitList(cmp.Or(named, "/etc/krb5.conf")) {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			missing = err
		} else if err := p.read(path); err != nil {
			return nil, err
		}
	}
	if p.files == 0 && named != "" {
		return nil, missing
	}
	cfg, err := krb5.NewFromString(p.text())
	if _, partly := errors.AsType[krb5.UnsupportedDirective](err); err != nil && !partly {
		return nil, fmt.Errorf("%s: %w", cmp.Or(named, "/etc/krb5.conf"), err)
	}
	return cfg, nil
}

// profile is the merged sections of the files that were read.
type profile struct {
	sections map[string][]relation
	files    int
}

// relation is a line "name = value", within the braces of a realm or not.
type relation struct{ realm, name, value string }

// filesMax limits the included files, which stops a file that includes itself.
const filesMax = 1000

func (p *profile) read(path string) error {
	if p.files++; p.files > filesMax {
		return fmt.Errorf("%s: more than %d files are included; does one include itself?", path, filesMax)
	}
	text, err := smallfile.ReadText(path, smallfile.INI)
	if err != nil {
		return err
	}
	var section string
	var braces []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		name, value, assigns := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch words := strings.Fields(line); {
		case line == "" || line[0] == '#' || line[0] == ';':
		case len(words) > 1 && (words[0] == "include" || words[0] == "includedir"):
			if err := p.include(strings.TrimSpace(line[len(words[0]):]), words[0] == "includedir"); err != nil {
				return err
			}
		case line[0] == '[':
			section, _, _ = strings.Cut(line[1:], "]")
			braces = nil
		case line[0] == '}':
			braces = braces[:max(len(braces)-1, 0)]
		case strings.HasPrefix(value, "{"):
			braces = append(braces, name)
		case assigns && section == "realms" && len(braces) == 1:
			p.sections[section] = append(p.sections[section], relation{braces[0], name, value})
		case assigns && section != "realms" && len(braces) == 0:
			p.sections[section] = append(p.sections[section], relation{"", name, value})
		}
	}
	return nil
}

// include reads a file, or those of a directory whose names end with .conf or have only letters, digits, dashes and underscores.
func (p *profile) include(path string, directory bool) error {
	if !directory {
		return p.read(path)
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		plain := strings.Trim(strings.ToLower(e.Name()), "abcdefghijklmnopqrstuvwxyz0123456789-_") == ""
		if err == nil && !e.IsDir() && (plain || strings.HasSuffix(e.Name(), ".conf") && e.Name()[0] != '.') {
			err = p.read(filepath.Join(path, e.Name()))
		}
	}
	return err
}

// text writes the profile for the library. MIT takes the first value of a name and the library the last, so the order is reversed.
func (p *profile) text() string {
	var b strings.Builder
	defaults := p.sections["libdefaults"]
	lookUp := "true" // MIT's default
	if i := slices.IndexFunc(defaults, func(r relation) bool { return r.name == "dns_fallback" }); i >= 0 {
		lookUp = defaults[i].value
	}
	b.WriteString("[libdefaults]\n")
	for _, r := range slices.Backward(append(defaults, relation{"", "dns_lookup_kdc", lookUp})) {
		// The library refuses the whole file for a value that is newer than itself, such as dns_canonicalize_hostname = fallback.
		line := r.name + " = " + r.value + "\n"
		if _, err := krb5.NewFromString("[libdefaults]\n" + line); err == nil {
			b.WriteString(line)
		}
	}
	b.WriteString("[domain_realm]\n\n")
	for _, r := range slices.Backward(p.sections["domain_realm"]) {
		fmt.Fprintf(&b, "%s = %s\n", r.name, r.value)
	}
	b.WriteString("[realms]\n")
	var realms []string
	for _, r := range p.sections["realms"] {
		if !slices.Contains(realms, r.realm) {
			realms = append(realms, r.realm)
		}
	}
	for _, realm := range realms {
		fmt.Fprintf(&b, "%s = {\n", realm)
		for _, r := range p.sections["realms"] {
			if r.realm == realm && r.name == "kdc" { // a client needs no more, and rules for names may have braces
				fmt.Fprintf(&b, "kdc = %s\n", r.value)
			}
		}
		b.WriteString("}\n")
	}
	return b.String()
}
