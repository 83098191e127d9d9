package logstash

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/millrace-io/millrace/internal/connectors/logs/beats"
	"github.com/millrace-io/millrace/internal/connectors/logs/listen"
)

// server converts the options of an input that listens on a port.
func (in *input) server(port string) {
	in.props["host"] = cmp.Or(in.text("host"), "0.0.0.0")
	if in.set("port", cmp.Or(in.text("port"), port)); port == "" {
		in.require("port")
	}
}

func (in *input) tls() {
	const files = "ssl_certificate ssl_cert ssl_key ssl_key_passphrase ssl_certificate_authorities ssl_client_authentication ssl_verify_mode verify_mode ssl_verify"
	in.idle("ssl_handshake_timeout ssl_cipher_suites cipher_suites ssl_supported_protocols tls_min_version tls_max_version",
		"The source takes TLS 1.2 and 1.3 with their secure ciphers.")
	in.idle("ssl_peer_metadata", "Events have no fields about the certificate.")
	if in.text("ssl_enabled ssl ssl_enable") != "true" {
		in.idle(files, "ssl_enabled is not true.")
		return
	}
	in.accept(files)
	in.refuse("keystore keystore_password ssl_keystore_path ssl_keystore_password ssl_truststore_path ssl_truststore_password", pemOnly)
	in.refuse("ssl_extra_chain_certs", "is not supported. Append these certificates to the file of ssl_certificate.")
	in.require("ssl_certificate ssl_cert")
	in.copyPaths("ssl.certificate.location", "ssl_certificate ssl_cert")
	in.copyPaths("ssl.key.location", "ssl_key")
	in.copy("ssl.key.password", "ssl_key_passphrase")
	mode := in.text("ssl_client_authentication ssl_verify_mode verify_mode ssl_verify")
	if mode == "" && (in.plugin.Name == "tcp" || in.plugin.Name != "http" && in.option("ssl_certificate_authorities") != nil) {
		mode = "required" // the default of these inputs
	}
	if mode == "" || mode == "none" || mode == "false" {
		in.idle("ssl_certificate_authorities", "Senders need no certificate.")
		return
	}
	in.require("ssl_certificate_authorities")
	in.copyPaths("ssl.client.ca.location", "ssl_certificate_authorities")
	if mode == "optional" || mode == "peer" {
		in.props["ssl.client.auth"] = "optional"
	}
}

func (in *input) beats() string {
	in.server("")
	in.tls()
	in.copyMillis("idle.timeout.ms", "client_inactivity_timeout", 1)
	in.idle("executor_threads event_loop_threads congestion_threshold protect_direct_memory", tunedItself)
	in.idle("enrich include_codec_tag", "Events get event.original and the sender's address, and no tag of the codec.")
	in.refuseUnless("add_hostname", []string{"false"}, "Copy the field with a mutate filter.")
	switch codec := in.codec("plain"); codec.plugin.Name {
	case "json", "json_lines":
		in.filters = []string{
			`mutate { rename => { "message" => "[@metadata][line]" } }`,
			`json { source => "[@metadata][line]" remove_field => "[@metadata][line]" }`,
			`mutate { rename => { "[@metadata][line]" => "message" } }`,
		}
		fallthrough
	case "plain", "line":
		codec.idle("charset", "Beats send UTF-8; their setting encoding says how they read.")
		codec.finish()
	default:
		codec.addNote(codec.plugin.Start, true, "the input beats takes the codecs plain and json. Filebeat can join lines itself.")
	}
	if in.common(); !in.check(beats.Source.Class, beats.Source.Config) {
		return ""
	}
	return "beats on port " + in.props["port"]
}

func (in *input) listen() string {
	in.props["protocol"] = in.plugin.Name
	in.idle("threads workers queue_size buffer_size receive_buffer_bytes max_pending_requests tcp_keep_alive", tunedItself)
	in.refuseUnless("proxy_protocol", []string{"false"}, "Let the proxy connect without the PROXY header.")
	switch in.plugin.Name {
	case "tcp":
		in.server("")
		in.tls()
		in.textCodec("line", false)
		in.refuseUnless("mode", []string{"server"}, "The source only listens.")
		if in.text("dns_reverse_lookup_enabled") == "true" {
			in.idle("dns_reverse_lookup_enabled", "Events have the address of the sender, not its name.")
		}
	case "udp":
		in.server("")
		in.textCodec("plain", true)
		in.refuse("source_ip_fieldname", "is not supported. Rename the field with a mutate filter.")
	case "http":
		in.server("8080")
		in.tls()
		in.textCodec("plain", true)
		in.copy("http.user", "user")
		in.copy("http.password", "password")
		in.refuseUnless("response_code", []string{"200"}, "The source answers 200.")
		in.idle("response_headers max_content_length additional_codecs", "The source answers with a status, and reads JSON by its Content-Type.")
		in.refuse("remote_host_target_field request_headers_target_field", "is not supported. Rename the field with a mutate filter.")
	case "syslog":
		in.props["protocol"] = "tcp"
		in.server("514")
		in.textCodec("plain", false)
		in.syslog()
	}
	if in.common(); !in.check(listen.Source.Class, listen.Source.Config) {
		return ""
	}
	return in.plugin.Name + " on port " + in.props["port"]
}

// syslog writes as filters what Logstash's input syslog does with a line.
func (in *input) syslog() {
	in.refuseUnless("syslog_field", []string{"message"}, "The line is in message.")
	in.idle("locale", "Months are English.")
	legacy := cmp.Or(in.text("ecs_compatibility"), in.ecs()) == "disabled"
	ecs, priority, typed := "v8", "[log][syslog][priority]", ":int"
	if legacy {
		ecs, priority, typed = "disabled", "priority", ""
	}
	expr, zone := `"<%{POSINT:`+priority+typed+`}>%{SYSLOGLINE}"`, ""
	if in.option("grok_pattern") != nil {
		expr = in.written("grok_pattern")
	}
	if in.option("timezone") != nil {
		zone = " timezone => " + in.written("timezone")
	} else {
		in.noteZone()
	}
	labels := `facility_labels => ["kernel", "user-level", "mail", "system", "security/authorization", "syslogd", "line printer", "network news", ` +
		`"UUCP", "clock", "security/authorization", "FTP", "NTP", "log audit", "log alert", "clock", ` +
		`"local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"] ` +
		`severity_labels => ["Emergency", "Alert", "Critical", "Error", "Warning", "Notice", "Informational", "Debug"]`
	if in.text("use_labels") == "false" {
		labels = "use_labels => false"
	}
	in.refuse("facility_labels severity_labels", "is not supported. Remove it, and change the labels in the moved text.")
	in.filters = []string{
		fmt.Sprintf(`grok { match => { "message" => %s } overwrite => "message" tag_on_failure => "_grokparsefailure_sysloginput" ecs_compatibility => %s }`, expr, ecs),
		fmt.Sprintf(`if ![%s] { mutate { replace => { %q => "0" } } }`, strings.Trim(priority, "[]"), priority),
		fmt.Sprintf(`mutate { convert => { %q => "integer" } copy => { "timestamp8601" => "timestamp" } }`, priority),
		fmt.Sprintf(`syslog_pri { syslog_pri_field_name => %q ecs_compatibility => %s %s }`, priority, ecs, labels),
		`date { match => ["timestamp", "MMM dd HH:mm:ss", "MMM  d HH:mm:ss", "MMM d HH:mm:ss", "ISO8601"]` + zone + ` }`,
		`mutate { copy => { "[@metadata][input][tcp][source][ip]" => "[host][ip]" } replace => { "[service][type]" => "system" } remove_field => "timestamp" }`,
	}
	if legacy {
		in.filters[len(in.filters)-1] = `mutate { rename => { "syslog_facility_code" => "facility" "syslog_severity_code" => "severity" ` +
			`"syslog_facility" => "facility_label" "syslog_severity" => "severity_label" } remove_field => "port" }`
	}
}
