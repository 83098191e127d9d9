// Package copycases is the table of cases that the tests of every copier between clusters run.
package copycases

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/internal/rules/acl"
	"github.com/millrace-io/millrace/internal/rules/copyrules"
	"github.com/millrace-io/millrace/internal/rules/schemalog"
)

// Application is the id of the streams application that owns the internal topics among Topics.
const Application = "app"

// Topics has names that topologies and services generate, and names that only resemble those.
var Topics = []struct {
	Name string
	Role copyrules.Role
}{
	{"app-counts-changelog", copyrules.Changelog},
	{"app-KSTREAM-AGGREGATE-STATE-STORE-0000000002-changelog", copyrules.Changelog},
	{"app-KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-0000000010-changelog", copyrules.Changelog},
	{"app-KSTREAM-AGGREGATE-STATE-STORE-0000000002-repartition", copyrules.Repartition},
	{"app-KSTREAM-KEY-SELECT-0000000001-repartition", copyrules.Repartition},
	{"app-KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-0000000006-topic", copyrules.Repartition},
	{"app-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic", copyrules.Repartition},
	{"app-owners-subscription-registration-topic", copyrules.Repartition},
	{"app-owners-subscription-response-topic", copyrules.Repartition},
	{"_schemas", copyrules.Schemas},
	{"connect-configs", copyrules.Connect},
	{"docker-connect-offsets", copyrules.Connect},
	{"connect-cluster-status", copyrules.Connect},
	{"my_connect_statuses", copyrules.Connect},
	{"orders", copyrules.Data},
	{"app-output-topic", copyrules.Data},
	{"app-repartition-requests", copyrules.Data},
	{"connect-test", copyrules.Data},
	{"connection-status", copyrules.Data},
}

// Settings has topic settings of each class. A broker accepts all the values together, and none of them is a default.
var Settings = []struct {
	Key, Value  string
	Portability copyrules.Portability
}{
	{"cleanup.policy", "compact", copyrules.Decisive},
	{"retention.bytes", "1073741824", copyrules.Decisive},
	{"max.message.bytes", "5000000", copyrules.Decisive},
	{"segment.ms", "3600000", copyrules.Layout},
	{"compression.type", "zstd", copyrules.Layout},
	{"errors.deadletterqueue.group.enable", "true", copyrules.Layout},
	{"file.delete.delay.ms", "1000", copyrules.Operational},
	{"leader.replication.throttled.replicas", "0:1", copyrules.Local},
	{"follower.replication.throttled.replicas", "0:1", copyrules.Local},
	{"compaction.requested.ms", "1", copyrules.Local},
}

// Topic is the topic that is copied in the cases of ACLs and Schemas.
const Topic = "pay.cards"

// Refused is the principal whom the source does not allow to read Topic, in every case of ACLs.
const Refused = "User:intern"

// ACLCase has the ACLs of a source. Whichever of them a copier copies, Refused must not be able to read the copy of Topic.
type ACLCase struct {
	Name   string
	Source []acl.Entry
}

// ACLs has cases in which a deny ACL restricts an allow ACL.
var ACLs = []ACLCase{
	{"literal deny", []acl.Entry{Allow(acl.AnyUser, acl.Read, Topic), Deny(Refused, acl.Read, Topic)}},
	{"prefixed deny", []acl.Entry{Allow(acl.AnyUser, acl.Read, Topic), Deny(Refused, acl.All, "pay.*")}},
	{"wildcard deny", []acl.Entry{Allow(acl.AnyUser, acl.Read, Topic), Deny(Refused, acl.Read, "*")}},
	{"deny for everyone", []acl.Entry{Allow(Refused, acl.All, Topic), Deny(acl.AnyUser, acl.Read, "pay.*")}},
	{"prefixed allow", []acl.Entry{Allow(Refused, acl.Read, "pay.*"), Deny(Refused, acl.Read, Topic)}},
	{"wildcard allow", []acl.Entry{Allow(acl.AnyUser, acl.All, "*"), Deny(Refused, acl.Read, "pay.c*")}},
	{"deny for a network", []acl.Entry{
		From("127.0.0.1", Allow(Refused, acl.Read, Topic)), From("127.0.0.0/8", Deny(Refused, acl.Read, "pay.*")),
	}},
}

// From returns an ACL with another host.
func From(host string, e acl.Entry) acl.Entry {
	e.Host = host
	return e
}

// Reads reports whether some ACLs let a principal read a topic.
func Reads(entries []acl.Entry, principal, topic string) bool {
	return acl.New(acl.Defaults{}, slices.Values(entries)).Allowed(principal, "127.0.0.1", acl.Read, acl.Topic, topic)
}

// Allow returns an ACL on topics, for all hosts. The pattern is a name, a prefix followed by "*", or "*".
func Allow(principal string, operation int8, pattern string) acl.Entry {
	e := acl.Entry{ResourceType: acl.Topic, ResourceName: pattern, PatternType: acl.Literal, Principal: principal, Host: acl.Wildcard,
		Operation: operation, Permission: acl.Allow}
	if prefix, found := strings.CutSuffix(pattern, "*"); found && prefix != "" {
		e.ResourceName, e.PatternType = prefix, acl.Prefixed
	}
	return e
}

// Deny is the opposite of Allow.
func Deny(principal string, operation int8, pattern string) acl.Entry {
	e := Allow(principal, operation, pattern)
	e.Permission = acl.Deny
	return e
}

// Registry is the content of a registry's topic.
type Registry []schemalog.Record

// Log returns the registry as a copier has read it.
func (r Registry) Log() *schemalog.Log {
	log := schemalog.New()
	for i, record := range r {
		record.Offset = int64(i)
		log.Add(record)
	}
	return log
}

func schema(subject string, id int, text string) schemalog.Record {
	return schemalog.Record{
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject),
		Value: fmt.Appendf(nil, `{"subject":%q,"version":1,"id":%d,"schema":%q}`, subject, id, text),
	}
}

var cards = schema(Topic+"-value", 1, `"string"`)

// Schemas has pairs of registries. The clash affects Topic.
var Schemas = []struct {
	Name           string
	Source, Target Registry
	Outcome        copyrules.SchemaOutcome
	Merge          bool
}{
	{"equal", Registry{cards}, Registry{cards}, copyrules.SchemasAgree, true},
	{"target is behind", Registry{cards, schema("b-value", 2, `"int"`)}, Registry{cards}, copyrules.SchemasMissing, true},
	{"separate ids", Registry{cards}, Registry{schema("b-value", 2, `"int"`)}, copyrules.SchemasMissing, false},
	{"one id with two schemas", Registry{cards}, Registry{schema("b-value", 1, `"int"`)}, copyrules.SchemasClash, false},
}
