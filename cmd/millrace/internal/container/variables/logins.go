package variables

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/java/jaas"
)

// A Credential is a user of SCRAM that the variables name.
type Credential struct{ Mechanism, User, Password string }

type user struct{ name, password string }

const (
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"

	mechanismsKey = "sasl.enabled.mechanisms"
)

// findJAASFile reports whether there is a file with login modules: the one that KAFKA_OPTS names, or one in Bitnami's location.
func (t *translation) findJAASFile(named bool) bool {
	if !named {
		t.JAASFile = t.mounted("kafka_jaas.conf")
	}
	return named || t.JAASFile != ""
}

// readLogins gives the listeners the users of Bitnami's variables. Bitnami's default password is not used.
func (t *translation) readLogins(jaasFile bool) error {
	guarded := t.listenersWith("SASL")
	if len(guarded) == 0 && t.get("process.roles") != "controller" { // a controller creates the users of its brokers
		if name := t.first(loginVariables); name != "" {
			return fmt.Errorf("%s is set, but no listener asks for a login: map one to SASL_PLAINTEXT or SASL_SSL, or remove the variable", name)
		}
		return nil
	}
	clients, err := t.clients()
	if err != nil || len(guarded)+len(clients) == 0 {
		return err
	}
	if t.get(mechanismsKey) == "" {
		t.set(mechanismsKey, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", "")
		t.choose("no variable sets %s, so they are %s, as in Bitnami's image", mechanismsKey, t.get(mechanismsKey))
	}
	for _, mechanism := range t.list(mechanismsKey) {
		t.addCredentials(mechanism, clients...)
	}
	for _, name := range guarded {
		if err := t.guard(name, clients, jaasFile); err != nil {
			return err
		}
	}
	return t.checkCredentials()
}

func (t *translation) clients() (all []user, err error) {
	var lists [2][]string
	for i, name := range []string{"KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS"} {
		text, err := t.secret(name)
		if err != nil {
			return nil, err
		}
		lists[i] = strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(",; \t\n", r) })
	}
	names, passwords := lists[0], lists[1]
	if len(names) == 0 && len(passwords) == 1 {
		names = []string{"user"}
	}
	if len(names) != len(passwords) {
		return nil, fmt.Errorf("KAFKA_CLIENT_USERS has %d entries and KAFKA_CLIENT_PASSWORDS %d; there is no default password",
			len(names), len(passwords))
	}
	for i, name := range names {
		all = append(all, user{name, passwords[i]})
	}
	return all, nil
}

// guard writes the login modules of one listener. The nodes log in to each other on the brokers' and the controllers' listener.
func (t *translation) guard(listener string, clients []user, jaasFile bool) error {
	var node user
	var err error
	mechanisms, needs := t.list(mechanismsKey), "KAFKA_CLIENT_PASSWORDS"
	switch listener {
	case t.controllerListener():
		mechanism := t.get("sasl.mechanism.controller.protocol")
		t.setMissing(ofListener(listener, mechanismsKey), mechanism, t.Origins["sasl.mechanism.controller.protocol"])
		clients, needs = nil, "KAFKA_CONTROLLER_PASSWORD"
		node, err = t.nodeUser("KAFKA_CONTROLLER", "controller_user", mechanism)
	case strings.ToUpper(cmp.Or(t.get("inter.broker.listener.name"), t.get("security.inter.broker.protocol"))):
		needs = "KAFKA_INTER_BROKER_PASSWORD"
		node, err = t.nodeUser("KAFKA_INTER_BROKER", "user", t.get("sasl.mechanism.inter.broker.protocol"))
	}
	if own := t.list(ofListener(listener, mechanismsKey)); len(own) > 0 {
		mechanisms = own
	}
	if err != nil || jaasFile {
		return err
	}
	if node.password == "" && (len(clients) == 0 || needs != "KAFKA_CLIENT_PASSWORDS") {
		if slices.ContainsFunc(mechanisms, func(m string) bool { return t.get(moduleKey(listener, m)) != "" }) {
			return nil // the user has written the modules
		}
		return fmt.Errorf("the listener %s asks for a login, but %s is not set; there is no default password", listener, needs)
	}
	for _, mechanism := range mechanisms {
		t.setMissing(moduleKey(listener, mechanism), module(mechanism, node, clients), needs)
	}
	return nil
}

func moduleKey(listener, mechanism string) string {
	return ofListener(listener, strings.ToLower(mechanism)+".sasl.jaas.config")
}

// nodeUser reads the login that the nodes use among themselves with a mechanism.
func (t *translation) nodeUser(prefix, usual, mechanism string) (user, error) {
	name, errName := t.secret(prefix + "_USER")
	password, errPassword := t.secret(prefix + "_PASSWORD")
	node := user{cmp.Or(name, usual), password}
	if password != "" {
		t.addCredentials(mechanism, node)
	}
	return node, cmp.Or(errName, errPassword)
}

// module returns the value of sasl.jaas.config, or "" for a mechanism without passwords.
func module(mechanism string, node user, clients []user) string {
	m := jaas.Module{Class: scramModule, Options: make(map[string]string)}
	if node.password != "" {
		m.Options["username"], m.Options["password"] = node.name, node.password
		clients = append(slices.Clone(clients), node)
	}
	if mechanism == "PLAIN" {
		m.Class = plainModule
		for _, u := range clients {
			m.Options["user_"+u.name] = u.password
		}
	} else if !isSCRAM(mechanism) {
		return ""
	}
	return m.Text()
}

func isSCRAM(mechanism string) bool { return strings.HasPrefix(mechanism, "SCRAM-") }

func (t *translation) addCredentials(mechanism string, users ...user) {
	for _, u := range users {
		if isSCRAM(mechanism) {
			t.Credentials = slices.DeleteFunc(t.Credentials, func(c Credential) bool { return c.Mechanism == mechanism && c.User == u.name })
			t.Credentials = append(t.Credentials, Credential{mechanism, u.name, u.password})
		}
	}
}

// checkCredentials keeps the users of SCRAM only for a single controller. Several could have different variables.
func (t *translation) checkCredentials() error {
	switch {
	case len(t.Credentials) == 0:
		return nil
	case !slices.Contains(t.list("process.roles"), "controller"):
		t.choose("the users of SCRAM come from the variables of the controller, not from those of this broker")
	case len(t.list(votersKey)) == 1 || t.get(votersKey)+t.get(bootstrapKey) == "":
		return nil
	case t.hasMetadata():
		t.warn("with several controllers, the variables change only the users of PLAIN; kafka-configs changes and removes those of SCRAM")
	case !slices.Contains(t.list(mechanismsKey), "PLAIN") || isSCRAM(t.get("sasl.mechanism.inter.broker.protocol")) ||
		isSCRAM(t.get("sasl.mechanism.controller.protocol")):
		return errors.New("only a single controller in controller.quorum.voters can create the users of SCRAM at its first start: put PLAIN " +
			"into KAFKA_CFG_SASL_ENABLED_MECHANISMS, use it between the nodes, and add users of SCRAM with kafka-configs")
	default:
		t.warn("KAFKA_CLIENT_USERS can log in with PLAIN only: with several controllers, add users of SCRAM with kafka-configs")
	}
	t.Credentials, t.KeepsUsers = nil, true
	return nil
}
