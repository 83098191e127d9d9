package logstash

import (
	"cmp"
	"encoding/base64"
	"maps"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/millrace-io/millrace/internal/connectors/elastic"
	"github.com/millrace-io/millrace/internal/connectors/logs/pipeline"
)

// indexOf returns the settings of an Elasticsearch sink that leaves index names, document ids and mappings to the pipeline and to Elasticsearch.
func indexOf() map[string]string {
	return map[string]string{"connector.class": "ElasticsearchSinkConnector", "key.ignore": "true", "index.create": "cluster", "write.headers": "true",
		"behavior.on.unordered.ids": "fail",
		"max.retries":               "2147483647", "retry.backoff.max.ms": "30000"} // Logstash waits for a cluster that is down
}

func (c *conversion) elasticsearch() string {
	maps.Copy(c.props, indexOf())
	before := maps.Clone(c.known)
	c.indexAddresses()
	c.copy("connection.username", "user")
	c.copy("connection.password", "password")
	c.copy("connection.api.key", "api_key")
	if user, password, ok := strings.Cut(c.text("cloud_auth"), ":"); ok {
		c.props["connection.username"], c.props["connection.password"] = user, password
	}
	c.copyMillis("read.timeout.ms", "timeout", 1)
	if level := c.text("compression_level http_compression"); level != "" && level != "0" && level != "false" {
		c.props["connection.compression"] = "true"
	}
	c.proxy("proxy.host", "proxy.port", "proxy.username", "proxy.password")
	c.indexLogin()
	for _, o := range c.plugin.Options {
		if c.known[o.Name] && !before[o.Name] {
			c.drop(o)
		}
	}
	if c.text("doc_as_upsert") == "true" {
		c.props["write.method"] = "UPSERT"
	}
	c.indexOptions()
	if !c.check(elastic.Sink.Class, elastic.Sink.Config) {
		return ""
	}
	target := map[string]string{"elasticsearch": "Elasticsearch ", "opensearch": "OpenSearch "}[c.plugin.Name] + c.props["connection.url"]
	if index := c.text("ilm_rollover_alias index"); index != "" {
		return target + ", index " + index
	}
	return target + c.defaultTarget()
}

// defaultTarget describes where an output without the option index writes. It finds out by running an empty event through the output.
func (c *conversion) defaultTarget() string {
	alone := &pipeline.Tree{Sections: []pipeline.Section{{Kind: "output", Body: []pipeline.Statement{{Plugin: c.plugin}}}}}
	settings := c.settingsOf(c.file)
	settings.Output = 1
	p, err := pipeline.Compile(alone, settings)
	if err != nil {
		return ""
	}
	defer p.Close()
	index := p.Run([]byte("{}"), time.Unix(0, 0), pipeline.Origin{}).Index
	if base, daily := strings.CutSuffix(index, "1970.01.01"); daily {
		return ", index " + base + "%{+yyyy.MM.dd}"
	} else if strings.HasSuffix(index, "logstash") {
		return ", alias " + index
	}
	return ", data stream " + index
}

// indexOptions reviews the options that the Pipeline transform evaluates, and those that neither the transform nor the sink supports.
func (c *conversion) indexOptions() {
	c.accept("index document_id action pipeline routing ecs_compatibility ilm_enabled data_stream data_stream_type data_stream_dataset " +
		"data_stream_namespace data_stream_auto_routing data_stream_sync_fields script upsert parent join_field version version_type")
	c.idle("workers flush_size idle_flush_time pool_max pool_max_per_route resurrect_delay validate_after_inactivity retry_initial_interval "+
		"retry_max_interval retry_on_conflict healthcheck_path target_bulk_bytes default_server_major_version", tunedItself)
	c.idle("sniffing sniffing_delay sniffing_path", "Requests go to the nodes in hosts.")
	c.idle("document_type", "Indices have had no mapping types since Elasticsearch 7.")
	c.idle("codec protocol", "Documents are sent as JSON over HTTP.")
	c.copy("refused.status.codes", "dlq_custom_codes")
	c.copy("refused.error.types", "drop_error_types")
	c.each("drop_error_types", func(o pipeline.Option) {
		c.addNote(o.Start, false, "documents with an error of drop_error_types go to the dead-letter queue.")
	})
	c.idle("failure_type_logging_whitelist silence_errors_in_log dlq_on_failed_indexname_interpolation",
		"A refused document goes to the dead-letter queue.")
	c.refuse("custom_headers parameters bulk_path", "is not supported. Let a proxy add it.")
	c.refuse("script_lang script_type script_var_name scripted_upsert", "is not supported. Use the script processor of an ingest pipeline.")
	c.idle("template", "Put "+c.text("template")+" into the cluster with PUT /_index_template/NAME, unless Logstash has done so.")
	c.idle("template_name template_overwrite template_api legacy_template ilm_pattern ilm_policy", "The templates and policies in the cluster stay and apply.")
	if c.text("manage_template") == "true" {
		c.idle("manage_template", "The templates in the cluster stay and apply.")
	}
	if c.legacy && c.plugin.Name == "elasticsearch" && c.option("index ilm_enabled ilm_rollover_alias data_stream") == nil {
		c.addNote(c.plugin.Start, false, "documents go to an index for each day. If Logstash wrote to the alias logstash, set ilm_enabled => true.")
	}
	if alias := c.text("ilm_rollover_alias"); alias != "" && c.text("ilm_enabled") != "false" {
		c.addNote(c.plugin.Start, false, "the alias %s must exist. Logstash has created it, if it ran against this cluster.", alias)
	}
}

// indexAddresses converts hosts, or cloud_id, with the scheme and the path that other options give.
func (c *conversion) indexAddresses() {
	scheme, path, hosts := "http", c.text("path"), strings.Fields(strings.Join(c.texts("hosts host"), " "))
	if c.text("ssl_enabled ssl") == "true" {
		scheme = "https"
	}
	if id := c.text("cloud_id"); id != "" {
		hosts = []string{c.cloudAddress(id)}
	} else if len(hosts) == 0 {
		hosts = []string{"127.0.0.1"}
	}
	for i, host := range hosts {
		if host = strings.TrimPrefix(host, "//"); !strings.Contains(host, "://") {
			host = scheme + "://" + host
		}
		u, err := url.Parse(host)
		if err != nil || u.Host == "" {
			c.refuse("hosts host", "has a value that is no address.")
			continue
		}
		if u.Port() == "" {
			u.Host = net.JoinHostPort(u.Hostname(), cmp.Or(c.text("port"), "9200"))
		}
		takeLogin(u, c.props)
		hosts[i] = strings.TrimRight(u.JoinPath(path).String(), "/")
	}
	c.copyList("connection.url", "hosts host", hosts)
}

// takeLogin moves the user and the password of an address into their settings.
func takeLogin(u *url.URL, props map[string]string) {
	if u.User != nil {
		props["connection.username"] = u.User.Username()
		props["connection.password"], _ = u.User.Password()
		u.User = nil
	}
}

// cloudAddress reads a cloud_id: a label, a colon, and in base64 "domain[:port]$elasticsearch[:port]$kibana".
func (c *conversion) cloudAddress(id string) string {
	decoded, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(id[strings.LastIndexByte(id, ':')+1:], "="))
	parts := strings.Split(string(decoded), "$")
	if err != nil || len(parts) < 2 {
		c.refuse("cloud_id", "is not the id of a deployment. Write its address in hosts.")
		return "invalid"
	}
	domain, port, _ := strings.Cut(parts[0], ":")
	name, ownPort, _ := strings.Cut(parts[1], ":")
	return "https://" + name + "." + domain + ":" + cmp.Or(ownPort, port, "443")
}

// indexLogin converts the options of TLS, and auth_type of opensearch.
func (c *conversion) indexLogin() {
	const prefix = "elastic.https.ssl."
	for _, pair := range c.option("auth_type").Entries() {
		if key, ok := map[string]string{"user": "connection.username", "password": "connection.password"}[pair.Name]; ok {
			c.props[key] = c.file.unescape(pair.Value.Text)
		} else if pair.Name == "type" && pair.Value.Text != "basic" {
			c.refuse("auth_type", "is not supported with the type %s. Log in with a user and a password.", pair.Value.Text)
		}
	}
	const stores = "ssl_certificate_authorities cacert ssl_truststore_path truststore ssl_truststore_password truststore_password ssl_truststore_type " +
		"ssl_keystore_path keystore ssl_keystore_password keystore_password ssl_keystore_type ssl_supported_protocols ssl_cipher_suites"
	c.refuse("ssl_certificate ssl_key tls_certificate tls_key", "is not supported. Put the key and the certificate into one PEM file, and name it in ssl_keystore_path.")
	c.refuse("ca_trusted_fingerprint", "is not supported. Name the file of that certificate in ssl_certificate_authorities.")
	mode := c.text("ssl_verification_mode ssl_certificate_verification")
	if !strings.HasPrefix(c.props["connection.url"], "https:") {
		c.idle(stores, "The address has no https.")
		return
	}
	if len(c.texts("ssl_certificate_authorities")) > 1 {
		c.refuse("ssl_certificate_authorities", "takes one file. Join the certificates.")
	}
	c.copyPaths(prefix+"truststore.location", "ssl_certificate_authorities cacert ssl_truststore_path truststore")
	c.copyPaths(prefix+"keystore.location", "ssl_keystore_path keystore")
	for _, store := range []string{"truststore", "keystore"} {
		c.copy(prefix+store+".password", "ssl_"+store+"_password "+store+"_password")
		if path := c.props[prefix+store+".location"]; strings.HasSuffix(path, ".p12") || strings.HasSuffix(path, ".pfx") {
			c.props[prefix+store+".type"] = "PKCS12"
		}
		c.copy(prefix+store+".type", "ssl_"+store+"_type")
	}
	c.copy(prefix+"enabled.protocols", "ssl_supported_protocols")
	c.copy(prefix+"cipher.suites", "ssl_cipher_suites")
	if c.props["elastic.security.protocol"] = "SSL"; mode == "none" || mode == "false" {
		c.props[prefix+"endpoint.identification.algorithm"] = ""
		text := "the cluster's certificate may name any host, but it must be trusted: %struststore.location names its file."
		if c.props[prefix+"truststore.location"] == "" {
			text += " Without it, no document reaches a cluster with a certificate of its own."
		}
		c.addNote(c.plugin.Start, false, text, prefix)
	}
}
