package jaas

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Option is the option of the JVM that names the file.
const Option = "-D" + fileProperty + "="

const fileProperty = "java.security.auth.login.config"

// Properties are the system properties that a JVM would have.
type Properties map[string]string

// PropertiesIn returns the -Dname=value options in variables of the environment. The last one of a name counts.
func PropertiesIn(variables ...string) Properties {
	p := Properties{}
	for _, variable := range variables {
		for word := range strings.FieldsSeq(os.Getenv(variable)) {
			if option, ok := strings.CutPrefix(strings.Trim(word, `"'`), "-D"); ok {
				name, value, _ := strings.Cut(option, "=")
				p[name] = strings.Trim(value, `"'`)
			}
		}
	}
	return p
}

// KafkaProperties returns the system properties that Kafka's scripts would pass to the JVM from KAFKA_OPTS. The start scripts of distributions
// keep the JAAS option, or the file's absolute path, in a variable whose name begins with KAFKA_JAAS. KAFKA_OPTS overrides those variables.
func KafkaProperties() Properties {
	p := Properties{}
	for _, pair := range slices.Sorted(slices.Values(os.Environ())) {
		if variable, value, _ := strings.Cut(pair, "="); strings.HasPrefix(variable, "KAFKA_JAAS") {
			if maps.Copy(p, PropertiesIn(variable)); filepath.IsAbs(value) {
				p[fileProperty] = value
			}
		}
	}
	maps.Copy(p, PropertiesIn("KAFKA_OPTS"))
	return p
}

// File is a JAAS file. Its zero value is no file.
type File struct {
	Path     string
	Sections map[string][]Module
}

// fileMax is the size of the largest file that is read.
const fileMax = 16 << 20

// File reads the file that the properties name, if they name one.
func (p Properties) File() (File, error) {
	// A second = means "this file alone", and there is no other here.
	path := strings.TrimPrefix(strings.TrimPrefix(p[fileProperty], "="), "file:")
	if path == "" {
		return File{}, nil
	}
	f, err := smallfile.Open(path)
	if err != nil {
		return File{}, fmt.Errorf("the JAAS file: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, fileMax+1))
	if err == nil && len(data) > fileMax {
		err = fmt.Errorf("it has more than %d bytes", fileMax)
	}
	var text string
	if err == nil {
		text, err = smallfile.Text(data, smallfile.JAAS)
	}
	var sections map[string][]Module
	if err == nil {
		sections, err = p.sections(text)
	}
	if err != nil {
		return File{}, fmt.Errorf("the JAAS file %s: %w", path, err)
	}
	return File{path, sections}, nil
}

func (p Properties) sections(text string) (map[string][]Module, error) {
	s := &scanner{rest: text, inFile: true}
	fail := func(err error) (map[string][]Module, error) {
		return nil, fmt.Errorf("line %d: %w", 1+strings.Count(text[:len(text)-len(s.rest)], "\n"), err)
	}
	pairs := []string{"${/}", string(filepath.Separator)}
	for name, value := range p {
		pairs = append(pairs, "${"+name+"}", value)
	}
	if home, err := os.UserHomeDir(); err == nil {
		pairs = append(pairs, "${user.home}", home)
	}
	expand := strings.NewReplacer(pairs...)
	sections := make(map[string][]Module)
	for s.skip(); s.rest != ""; s.skip() {
		name, err := s.word("=")
		if err != nil {
			return fail(err)
		}
		if !s.take('{') {
			return fail(errors.New("want a section: its name, then its login modules between braces"))
		}
		for !s.take('}') {
			if s.rest == "" {
				return fail(errors.New("a section is not closed"))
			}
			m, err := s.module()
			if err != nil {
				return fail(err)
			}
			for option, value := range m.Options {
				m.Options[option] = expand.Replace(value)
			}
			sections[name] = append(sections[name], m)
			s.take(';')
		}
		s.take(';')
	}
	return sections, nil
}

// classes has the login module of each SASL mechanism.
var classes = map[string]string{"PLAIN": "PlainLoginModule", "SCRAM-SHA-256": "ScramLoginModule", "SCRAM-SHA-512": "ScramLoginModule",
	"OAUTHBEARER": "OAuthBearerLoginModule", "GSSAPI": "Krb5LoginModule", "AWS_MSK_IAM": "IAMLoginModule"}

// Known reports whether a module is that of some SASL mechanism.
func (m Module) Known() bool { return slices.ContainsFunc(slices.Collect(maps.Values(classes)), m.Is) }

// For returns the module of a section that is for a SASL mechanism. Several of its class count as one, with the first value of
// each option. SCRAM also takes the username of PLAIN's module, as Kafka does.
func For(section []Module, mechanism string) (found Module, ok bool) {
	for _, m := range slices.Backward(section) {
		if m.Is(classes[mechanism]) {
			if !ok {
				found.Options, ok = map[string]string{}, true
			}
			found.Class = m.Class
			maps.Copy(found.Options, m.Options)
		}
	}
	if !ok && strings.HasPrefix(mechanism, "SCRAM-") {
		return For(section, "PLAIN")
	}
	return found, ok
}
