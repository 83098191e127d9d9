package auth

import (
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka/backupproto"
	"github.com/millrace-io/millrace/internal/rules/acl"
)

// StandardAuthorizer is the authorizer class of Apache Kafka whose behavior this package implements.
const StandardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// Settings are those of the authorizer.
type Settings struct {
	super map[string]bool // principals that may do everything
	open  bool            // allow.everyone.if.no.acl.found
}

// Super reports whether a principal may do everything, whatever the entries say.
func (s Settings) Super(principal string) bool { return s.super[principal] }

// The keys that Kafka's authorizer reads by itself. Its brokers do not declare them, and describe them as they do keys of plug-ins.
const (
	superUsers = "super.users"                    // principals that may do everything, as User:admin;User:broker
	openToAll  = "allow.everyone.if.no.acl.found" // whether every client may use a resource without entries
)

// The keys of the audit log.
const (
	AuditKey    = "audit.topic"
	LearningKey = "authorizer.learning"
)

// BrokerKeys returns the settings of the authorizer.
func BrokerKeys() []config.Key {
	principals := config.Func("User:name;…", func(value string) error {
		_, err := acl.ParsePrincipals(value)
		return err
	})
	known := config.In("", StandardAuthorizer)
	authorizers := config.Func(known.String(), func(value string) error {
		if known.Check(value) != nil {
			return fmt.Errorf("want %s, which replaces the authorizers for ZooKeeper; other classes cannot run here", StandardAuthorizer)
		}
		return nil
	})
	return []config.Key{
		{Name: "authorizer.class.name", Type: config.String, Default: config.Value(""), Valid: authorizers, Importance: config.Low,
			Doc: "With " + StandardAuthorizer + " the access control lists of the cluster say who may do what; without it everything is allowed."},
		{Name: backupproto.PrincipalsKey, Extension: true, Type: config.String, Default: config.Value(""), Valid: principals,
			Importance: config.Medium, OnlySet: true,
			Doc: "The users that run backups, as User:a;User:b. They may delay commits for backup.hold.max.ms, and read the stored SCRAM " +
				"credentials. This setting is specific to Millrace."},
		{Name: AuditKey, Extension: true, Type: config.String, Default: config.Value(""), Importance: config.Medium,
			Doc: "The topic for this node's audit log of authorization decisions. Each decision is written once a minute, with a count. An empty " +
				"value disables the audit log. This setting is specific to Millrace."},
		{Name: LearningKey, Extension: true, Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Allows every request and records it in audit.topic, so that `millrace acl learn` can propose the ACLs that clients need. This " +
				"setting is specific to Millrace."},
	}
}

// Reads reports whether a key is one that the authorizer reads by itself.
func Reads(key string) bool { return key == superUsers || key == openToAll }

// ParseSettings reads the settings; on is false where no authorizer is configured.
func ParseSettings(get func(key string) string) (s Settings, on bool, err error) {
	if strings.TrimSpace(get("authorizer.class.name")) == "" {
		return s, false, nil
	}
	if s.super, err = acl.ParsePrincipals(get(superUsers)); err != nil {
		return s, false, fmt.Errorf("%s: %w", superUsers, err)
	}
	if open := strings.TrimSpace(get(openToAll)); open != "" {
		if s.open, err = config.ParseBool(open); err != nil {
			return s, false, fmt.Errorf("%s: %w", openToAll, err)
		}
	}
	return s, true, nil
}

// RunsBackups reports whether a broker's properties list a principal in backup.principals.
func RunsBackups(static map[string]string, principal string) bool {
	users, _ := acl.ParsePrincipals(static[backupproto.PrincipalsKey]) // checked at the start
	return users[principal]
}
