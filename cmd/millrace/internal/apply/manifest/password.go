package manifest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// Password is where a password is: ${env:NAME}, ${file:PATH:KEY} or ${dir:PATH:FILE}. A resource never holds the password itself.
type Password struct{ variable string }

// Value looks the password up. Its errors name the variable, never the password.
func (p *Password) Value() (string, error) {
	expanded, err := config.PropertiesOf(config.ProvidersKey, "env,file,dir",
		config.ProvidersKey+".env.class", "EnvVarConfigProvider",
		config.ProvidersKey+".file.class", "FileConfigProvider",
		config.ProvidersKey+".dir.class", "DirectoryConfigProvider",
		"password", p.variable).Expand()
	if err != nil {
		return "", err
	}
	password, _ := expanded.Get("password")
	password = smallfile.TrimMark(password)                                 // "$(cat FILE)" keeps a byte-order mark
	password = strings.TrimSuffix(strings.TrimSuffix(password, "\n"), "\r") // editors and echo end a file with a newline
	switch {
	case password == "":
		return "", errors.New("the password of " + p.variable + " is empty")
	case strings.ContainsAny(password, "\r\n"):
		return "", errors.New("the password of " + p.variable + " has several lines")
	}
	return password, nil
}

// password reads a variable, or Strimzi's reference to a Secret. It returns nil for an optional Secret that does not exist.
func (r *reader) password(v value) *Password {
	if v.is(yaml.MappingNode) {
		return r.secret(v)
	}
	text, _ := v.required().scalar()
	inner, opens := strings.CutPrefix(text, "${")
	inner, closes := strings.CutSuffix(inner, "}")
	provider, rest, _ := strings.Cut(inner, ":")
	switch path, key, _ := strings.Cut(rest, ":"); {
	case v.null():
	case !opens || !closes || !printable(rest) || strings.Contains(rest, "}") || provider != "env" && provider != "file" && provider != "dir":
		v.refuse("must be ${env:NAME}, ${file:PATH:KEY} or ${dir:PATH:FILE}; a password does not belong in the file")
	case provider == "file":
		r.stamp.add(path)
	case provider == "dir":
		r.stamp.add(filepath.Join(path, key))
	}
	return &Password{text}
}

func (r *reader) secret(v value) *Password {
	from := v.mapping().only("valueFrom").get("valueFrom").mapping().only("secretKeyRef")
	ref := from.get("secretKeyRef").mapping().only("name", "key", "optional")
	name, key := ref.get("name").required().name(), ref.get("key").required().name()
	optional := ref.get("optional").flag(false)
	switch {
	case name == "" || key == "":
		return nil
	case strings.ContainsAny(name+key, `/\:}`) || name == ".." || key == "..":
		ref.refuse("has a name or a key that no Secret can have")
		return nil
	case r.source.Secrets == "":
		ref.refuse("needs --secrets DIR, with the password in the file DIR/%s/%s; or write password: ${env:NAME}", name, key)
		return nil
	}
	directory := filepath.Join(r.source.Secrets, name)
	r.stamp.add(filepath.Join(directory, key))
	if _, err := os.Stat(filepath.Join(directory, key)); optional && errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return &Password{"${dir:" + directory + ":" + key + "}"}
}
