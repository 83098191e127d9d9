//go:build unix

package serve

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace-io/millrace/cmd/millrace/internal/dial"
	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/httpserver"
)

//go:generate go test -run TestSettingsPage -update .

// The settings that take effect in the files of the services, besides httpserver.Keys. A name that ends in * stands for the keys of a client.

var providersKey = config.Key{Name: "config.providers", Doc: "the providers of values such as `${env:NAME}`"}

func listenersKey(otherwise string) config.Key {
	return config.Key{Name: "listeners", Default: &otherwise, Doc: "the comma-separated URLs to listen on, each `http://` or `https://`"}
}

var registryKeys = keys{
	listenersKey("http://0.0.0.0:8081"), providersKey,
	{Name: "host.name", Doc: "the host name advertised to other instances; by default the machine's name"},
	{Name: "host.port", Doc: "the port advertised to other instances; by default that of the listener"},
	{Name: "inter.instance.protocol", Doc: "the listener that other instances use, `http` or `https`; by default the first"},
	{Name: "schema.registry.inter.instance.protocol", Doc: "the old name of `inter.instance.protocol`"},
	{Name: "ssl.endpoint.identification.algorithm", Doc: "empty turns off the check of the other instances' host names"},
	{Name: "kafkastore.*", Doc: "the properties of its Kafka client, such as `kafkastore.bootstrap.servers`"},
	{Name: "kafkastore.topic", Default: new("_schemas"), Doc: "the topic of the schemas"},
	{Name: "kafkastore.topic.replication.factor", Doc: "the replication factor of that topic; by default 3, or the number of brokers if that is lower"},
	{Name: "kafkastore.topic.skip.validation", Default: new("false"), Doc: "accepts a topic whose settings could lose schemas"},
	{Name: "kafkastore.timeout.ms", Default: new("5000"), Doc: "how long a write may take; a smaller value counts as 5000"},
	{Name: "schema.registry.group.id", Default: new("schema-registry"), Doc: "the group id; instances with the same id elect one leader"},
	{Name: "kafkagroup.session.timeout.ms", Default: new("10000"), Doc: "the time until a dead leader is replaced"},
	{Name: "leader.eligibility", Default: new("true"), Doc: "whether this instance may lead"},
	{Name: "master.eligibility", Doc: "the old name of `leader.eligibility`"},
	{Name: "schema.compatibility.level", Default: new("backward"), Doc: "the default compatibility level"},
	{Name: "avro.compatibility.level", Doc: "the old name of `schema.compatibility.level`"},
	{Name: "mode.mutability", Default: new("true"), Doc: "whether modes may be changed"},
}

var restProxyKeys = keys{
	listenersKey("http://0.0.0.0:8082"), providersKey,
	{Name: "advertised.listeners", Doc: "the URLs advertised in responses"},
	{Name: "host.name", Doc: "the host of these URLs, if `advertised.listeners` is not set"},
	{Name: "id", Doc: "a part of the names that it gives to consumer instances"},
	{Name: "bootstrap.servers", Doc: "the cluster; required"},
	{Name: "client.*", Doc: "the properties of all its Kafka clients, including credentials"},
	{Name: "producer.*", Doc: "further properties of its producer"},
	{Name: "consumer.*", Doc: "further properties of its consumers"},
	{Name: "schema.registry.*", Doc: "the connection to the registry. `url` is `http://localhost:8081` unless set, and empty for none"},
	{Name: "protobuf.index.counts.maps", Doc: "whether producers count maps in the index of a nested Protobuf message"},
	{Name: "float.rounding.enable",
		Doc: "whether a number that a `float` or `double` cannot hold is rounded, not refused. Unless it is set, values are rounded, but keys are not"},
	{Name: "decimal.raw.digits.enable", Default: new("false"),
		Doc: "whether a string such as `\"12.50\"` is taken as the raw bytes of an Avro decimal, not refused"},
	{Name: "request.max.bytes", Default: new("33554432"), Doc: "the maximum size of a request, or of one record in a streaming request"},
	{Name: "api.v3.produce.request.size.limit.max.bytes", Doc: "Confluent's name of `request.max.bytes`"},
	{Name: "api.v3.produce.batch.maximum.entries", Default: new("1000"), Doc: "the maximum number of entries in `records:batch`"},
	{Name: "consumer.request.max.bytes", Default: new("16777216"), Doc: "the maximum total size of the keys and values in a response"},
	{Name: "consumer.request.timeout.ms", Default: new("1000"), Doc: "how long a request waits for records"},
	{Name: "fetch.min.bytes", Doc: "the minimum number of bytes that a request waits for"},
	{Name: "consumer.instances.max", Default: new("256"), Doc: "the maximum number of consumer instances"},
	{Name: "consumer.instance.timeout.ms", Default: new("300000"), Doc: "the time until an unused instance is removed"},
}

// consoleKeys belong to no cluster.
var consoleKeys = keys{
	listenersKey("http://" + DefaultConsole), providersKey,
	{Name: "host.name", Doc: "the comma-separated host names of a console without authentication"},
	{Name: "public.url", Doc: "its address in the browser, for a proxy and for single sign-on"},
	{Name: "clusters", Doc: "the comma-separated ids of several clusters"},
	{Name: "read.only", Default: new("false"), Doc: "refuses every change"},
	{Name: "read.only.roles", Doc: "users with one of these roles are read-only; roles follow the password in `authentication.file`"},
	{Name: "rights.file", Doc: "the file with the permissions of users and the masked fields"},
	{Name: "oidc.issuer", Doc: "the issuer, exactly as its discovery document names it; `https://`, or `http://` on this machine"},
	{Name: "oidc.client.id", Doc: "the console's client id at the identity provider"},
	{Name: "oidc.client.secret", Doc: "its secret; a public client has none"},
	{Name: "oidc.scopes", Default: new("email,profile"), Doc: "scopes beside `openid`; some providers send groups only with `groups`"},
	{Name: "oidc.user.claim", Default: new("email"), Doc: "the claim that names the user. Choose one that users cannot edit; " +
		"`sub` is always safe. An `email` with `email_verified=false` is refused"},
	{Name: "oidc.groups.claim", Default: new("groups"), Doc: "the claim with the user's groups; a path such as `realm_access.roles` " +
		`works. In Keycloak, turn on "Add to ID token" for it`},
	{Name: "oidc.session.ms", Default: new("28800000"), Doc: "the maximum lifetime of a session, at least a minute"},
	{Name: "oidc.ssl.*", Doc: "the certificates for the provider; otherwise the system's"},
	{Name: "oidc.proxy.*", Doc: "the `host` and `port` of a proxy to the provider"},
}

// clusterKeys belong to one cluster of a console.
var clusterKeys = keys{
	{Name: "name", Doc: "its name on the pages"},
	{Name: "read.only", Default: new("false"), Doc: "refuses every change of this cluster"},
	{Name: "kafka.*", Doc: "the properties of the Kafka client, such as `kafka.bootstrap.servers`"},
	{Name: "schema.registry.*", Doc: "`url`, `basic.auth.user.info` and `ssl.*` of the schema registry"},
	{Name: "connect.NAME.*", Doc: "the same settings for a worker of each Connect cluster; `connect.*` if there is only one"},
	{Name: "node.*", Doc: "the same settings for the comma-separated HTTP endpoints of Millrace nodes, which serve the events of groups"},
	{Name: "mirror.file", Doc: "the MirrorMaker 2 configuration file of a mirror"},
	{Name: "backup.url", Doc: "the location of its backup, which the console reads"},
}

type keys []config.Key

// names returns the whole names, and those of further keys.
func (all keys) names(more ...config.Key) (names []string) {
	for _, k := range slices.Concat(all, more) {
		if !strings.HasSuffix(k.Name, "*") {
			names = append(names, k.Name)
		}
	}
	return names
}

// listeners returns the addresses that a file names, or the default ones.
func (all keys) listeners(p dial.Properties) ([]*httpserver.Address, error) {
	k := all[slices.IndexFunc(all, func(k config.Key) bool { return k.Name == "listeners" })]
	return httpserver.Addresses(k.Name, cmp.Or(p[k.Name], *k.Default), httpserver.Settings(p))
}
