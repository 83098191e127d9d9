package httpserver

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/java/jaas"
	"github.com/millrace-io/millrace/internal/system/smallfile"
)

// UserFile has the users of a file that may change while a server runs.
type UserFile = smallfile.Watched[map[string]User]

// openUsers opens a file of users, which must have at least one user now. A later version of the file may be empty.
func openUsers(file string) (*UserFile, error) {
	f, err := smallfile.WatchFile(file, readJettyUsers)
	if err == nil && len(f.Current(nil)) == 0 {
		return nil, fmt.Errorf("%s has no user; a line is USER: PASSWORD,ROLE", file)
	}
	return f, err
}

// readJettyUsers reads a file of users: lines of the form NAME: PASSWORD,ROLE,… in which the password may be obscured as Jetty does it.
func readJettyUsers(file string) (map[string]User, error) {
	return readUsers(file, func(name, value string) (u User, err error) {
		password, roles, _ := strings.Cut(value, ",")
		u = User{Password: strings.TrimSpace(password), Roles: config.ParseList(roles)}
		kind, rest, _ := strings.Cut(u.Password, ":")
		switch kind {
		case "MD5":
			u.Password, u.MD5 = strings.ToLower(rest), true
		case "OBF":
			if u.Password, err = unobscured(rest); err != nil {
				return u, fmt.Errorf("the password of %s: %w", name, err)
			}
		case "CRYPT":
			return u, fmt.Errorf("the password of %s is hashed by crypt, which is not safe; write it as MD5:…, OBF:… or as it is", name)
		}
		return u, nil
	})
}

// OpenPasswords opens a file of users with lines of the form NAME=PASSWORD, as Kafka Connect has it. It needs a user at first.
func OpenPasswords(file string) (*UserFile, error) {
	f, err := smallfile.WatchFile(file, func(file string) (map[string]User, error) {
		return readUsers(file, func(_, value string) (User, error) { return User{Password: value}, nil })
	})
	if err == nil && len(f.Current(nil)) == 0 { // Kafka would admit everybody in this case
		return nil, fmt.Errorf("%s has no user; a line is USER=PASSWORD", file)
	}
	return f, err
}

func readUsers(file string, parse func(name, value string) (User, error)) (map[string]User, error) {
	text, err := smallfile.Read(file)
	if err != nil {
		return nil, err
	}
	lines, err := config.ParseProperties(bytes.NewReader(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	users := make(map[string]User)
	for name, value := range lines.Map() {
		u, err := parse(name, value)
		if err == nil && u.Password == "" {
			err = fmt.Errorf("the user %s has no password", name)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		users[name] = u
	}
	return users, nil
}

// FileOfJAAS returns the file of users that Java's login module gets: that of a section of the JAAS file that a variable of the environment
// names, such as KAFKA_OPTS=-Djava.security.auth.login.config=FILE. It is "" where the variable names none.
func FileOfJAAS(variable, section string) (string, error) {
	f, err := jaas.PropertiesIn(variable).File()
	if err != nil {
		return "", fmt.Errorf("%s: %w", variable, err)
	}
	modules, found := f.Sections[section]
	switch {
	case f.Path == "":
		return "", nil
	case !found:
		return "", fmt.Errorf("%s has no section %q", f.Path, section)
	}
	for _, m := range modules {
		if m.Is("PropertyFileLoginModule") && m.Options["file"] != "" {
			return m.Options["file"], nil
		}
	}
	return "", fmt.Errorf(`%s: the section %s needs: PropertyFileLoginModule required file="…";`, f.Path, section)
}

// JAASOption is the option of the JVM that names its JAAS file.
const JAASOption = jaas.Option

// unobscured reads what Jetty writes after OBF: for each byte four digits to the base 36, from which it follows with its
// counterpart from the other end. After U there is a byte alone.
func unobscured(text string) (string, error) {
	var password []byte
	for text != "" {
		alone := text[0] == 'U'
		text = strings.TrimPrefix(text, "U")
		if len(text) < 4 {
			return "", errors.New("what follows OBF: ends too early")
		}
		n, err := strconv.ParseUint(text[:4], 36, 32)
		if err != nil {
			return "", fmt.Errorf("%q after OBF: is not what Jetty writes", text[:4])
		}
		if text = text[4:]; alone {
			password = append(password, byte(n>>8))
		} else {
			password = append(password, byte((int(n/256)+int(n%256)-254)/2))
		}
	}
	return string(password), nil
}
