package login

import (
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/java/jaas"
	"github.com/millrace-io/millrace/server/internal/metadata"
)

// The supported SASL mechanisms.
const (
	plain       = "PLAIN"
	oauthBearer = "OAUTHBEARER"
	gssapi      = "GSSAPI"
	scramSHA256 = "SCRAM-SHA-256"
	scramSHA512 = "SCRAM-SHA-512"
)

var mechanisms = []string{plain, scramSHA256, scramSHA512, oauthBearer, gssapi}

const (
	enabledKey  = "sasl.enabled.mechanisms"
	jaasKey     = "sasl.jaas.config"
	lifetimeKey = "connections.max.reauth.ms"
)

// SASL authenticates the clients of one listener. It reads the settings at each authentication, so that a change applies to the next one.
type SASL struct {
	get        Get
	credential func(user string, mechanism int8) *metadata.ScramCredential
	// Tokens finds delegation tokens by id; nil where there are none.
	Tokens func(id string) *metadata.DelegationToken
	oauth  current[*oauth]
	gss    current[*acceptor]
	// betweenNodes is set for the inter-broker listener and the controller listeners.
	betweenNodes bool
}

// NewSASL reads the sasl.* keys of a listener; credential returns a user's stored SCRAM credential, or nil if there is none. The error names the
// key that is wrong.
func NewSASL(get Get, credential func(user string, mechanism int8) *metadata.ScramCredential) (*SASL, error) {
	s := &SASL{get: get, credential: credential, oauth: current[*oauth]{make: newOAuth}, gss: current[*acceptor]{make: newAcceptor}}
	if err := CheckMechanisms(get); err != nil {
		return nil, err
	}
	for _, m := range s.Mechanisms() {
		var err error
		switch m {
		case plain:
			_, err = s.passwords()
		case oauthBearer:
			_, err = s.bearer()
		case gssapi:
			_, err = s.kerberos()
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

// CheckMechanisms returns an error if the mechanisms of a listener cannot work. It reads no file.
func CheckMechanisms(get Get) error {
	text, _ := get(enabledKey)
	enabled, supported := config.ParseList(text), strings.Join(mechanisms, ", ")
	for _, m := range enabled {
		if !slices.Contains(mechanisms, m) {
			return fmt.Errorf("%s has %s, which is not supported; the supported ones are %s", enabledKey, m, supported)
		}
	}
	if len(enabled) == 0 {
		return fmt.Errorf("%s is empty, so no client could log in; %s are supported", enabledKey, supported)
	}
	return nil
}

// bearer checks the tokens of OAUTHBEARER.
func (s *SASL) bearer() (*oauth, error) {
	return s.oauth.now(func(key string) (string, bool) { return s.of(oauthBearer, key) })
}

// kerberos is the node's side of GSSAPI.
func (s *SASL) kerberos() (*acceptor, error) {
	return s.gss.now(func(key string) (string, bool) { return s.of(gssapi, key) })
}

// Mechanisms returns those that clients may choose from.
func (s *SASL) Mechanisms() []string {
	enabled, _ := s.get(enabledKey)
	return slices.DeleteFunc(config.ParseList(enabled), func(m string) bool { return !slices.Contains(mechanisms, m) })
}

// Lifetime returns for how long a login is good; 0 for ever.
func (s *SASL) Lifetime(mechanism string) time.Duration {
	value, ok := s.of(mechanism, lifetimeKey)
	if !ok {
		return 0
	}
	ms, err := config.ParseInt64(value)
	if err != nil { // it was checked; this one came from another release
		return 0
	}
	return time.Duration(min(max(ms, 0), int64(365*24*time.Hour/time.Millisecond))) * time.Millisecond
}

// of returns a setting that one mechanism may have for itself.
func (s *SASL) of(mechanism, key string) (string, bool) {
	if value, ok := s.get(strings.ToLower(mechanism) + "." + key); ok {
		return value, true
	}
	return s.get(key)
}

// Exchange is a login under way.
type Exchange interface {
	// Next takes what the client says and returns what to answer. The login is complete when the user is not empty.
	Next(message []byte) (challenge []byte, user string, err error)
	// Session says more about a login that is complete.
	Session() Session
}

// Session is what a login is besides its user.
type Session struct {
	// Until is when what the client has shown runs out; zero: never.
	Until time.Time
	// ByToken says that the client has shown a delegation token of the user's.
	ByToken bool
	// ByCredential says that a SCRAM credential of the user's has authenticated the client.
	ByCredential bool
	// UserOffset is that credential's metadata.ScramCredential.UserOffset.
	UserOffset int64
}

// passwordSession is the Session of a login by a password.
type passwordSession struct{}

func (passwordSession) Session() Session { return Session{} }

// refusal is a login by a mechanism that is enabled, but whose settings let no client in.
type refusal struct {
	passwordSession
	why error
}

// Next implements Exchange.
func (e refusal) Next([]byte) ([]byte, string, error) { return nil, "", e.why }

// Begin begins a login; nil is for a mechanism that is not enabled.
func (s *SASL) Begin(mechanism string) Exchange {
	switch {
	case !slices.Contains(s.Mechanisms(), mechanism):
		return nil
	case mechanism == plain:
		return plainExchange{s: s}
	case mechanism == oauthBearer:
		by, err := s.bearer()
		if err == nil {
			err = by.disabled
		}
		if err != nil {
			return refusal{why: err}
		}
		return &bearerExchange{by: by}
	case mechanism == gssapi:
		by, err := s.kerberos()
		if err != nil {
			return refusal{why: err}
		}
		return &gssExchange{by: by}
	}
	return newScram(s, mechanism)
}

// PlainUser reports whether the listener's settings have a password of a user for PLAIN.
func (s *SASL) PlainUser(user string) bool {
	if !slices.Contains(s.Mechanisms(), plain) {
		return false
	}
	passwords, _ := s.passwords() // invalid settings admit nobody
	return passwords[user] != ""
}

// Password reports whether a user logs in by a password, with PLAIN or SCRAM, whatever protocol brought the two here.
func (s *SASL) Password(user, password string) bool {
	for _, mechanism := range s.Mechanisms() {
		switch mechanism {
		case plain:
			if _, is, err := (plainExchange{s: s}).Next([]byte("\x00" + user + "\x00" + password)); err == nil && is == user {
				return true
			}
		case scramSHA256, scramSHA512:
			client, server := newScramClient(mechanism, user, password), newScram(s, mechanism)
			var challenge []byte
			for is, over := "", false; !over; {
				message, _, err := client.next(challenge)
				if err == nil {
					challenge, is, err = server.Next(message)
				}
				if err == nil && is == user {
					return true
				}
				over = err != nil || is != ""
			}
		}
	}
	return false
}

// wrong is the error of a login that was understood, the same for users that do not exist and passwords that are wrong.
func wrong(user string) error { return fmt.Errorf("the user %.100q or the password is wrong", user) }

type plainExchange struct {
	passwordSession
	s *SASL
}

// Next implements Exchange. The client sends one message: its authorization id, its name and its password, separated by zeros.
func (e plainExchange) Next(message []byte) ([]byte, string, error) {
	parts := strings.Split(string(message), "\x00")
	if len(parts) != 3 || parts[1] == "" || parts[2] == "" {
		return nil, "", errors.New("the message of PLAIN has no user or no password")
	}
	if parts[0] != "" && parts[0] != parts[1] {
		return nil, "", errors.New("a client cannot be another user than the one whose password it has")
	}
	passwords, err := e.s.passwords()
	if err != nil {
		return nil, "", wrong(parts[1])
	}
	password, known := passwords[parts[1]]
	if subtle.ConstantTimeCompare([]byte(password), []byte(parts[2])) != 1 || !known {
		return nil, "", wrong(parts[1])
	}
	return nil, parts[1], nil
}

const userOption = "user_"

// passwords returns those of the users of PLAIN: the entries user_NAME of its login module.
func (s *SASL) passwords() (map[string]string, error) {
	text, _ := s.of(plain, jaasKey)
	module, options, err := loginModule(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", jaasKey, err)
	}
	if module != "org.apache.kafka.common.security.plain.PlainLoginModule" {
		return nil, fmt.Errorf("%s has the login module %q; the users of PLAIN are options of org.apache.kafka.common.security.plain.PlainLoginModule", jaasKey, module)
	}
	passwords := make(map[string]string)
	for name, password := range options {
		if user, ok := strings.CutPrefix(name, userOption); ok && user != "" && password != "" {
			passwords[user] = password
		}
	}
	if len(passwords) == 0 {
		return nil, fmt.Errorf("%s names no user for PLAIN: want PlainLoginModule required user_NAME=\"password\";", jaasKey)
	}
	return passwords, nil
}

// loginModule returns the class and the options of a value of sasl.jaas.config.
func loginModule(text string) (class string, options map[string]string, err error) {
	if strings.TrimSpace(text) == "" {
		return "", nil, errors.New("it is not set, and no JAAS file in KAFKA_OPTS has the login module in its section KafkaServer")
	}
	m, err := jaas.Parse(text)
	return m.Class, m.Options, err
}
