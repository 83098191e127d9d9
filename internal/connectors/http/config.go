// Package http copies records to an HTTP service.
package http

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/ssl"
)

// Sink sends the value of each record, or of several together, as the body of a request.
var Sink = connect.Sink{
	Class: "io.confluent.connect.http.HttpSinkConnector", Version: "1.0", Aliases: []string{"HttpSinkConnector"},
	Doc: "Sends the values of records as the bodies of HTTP requests.", Config: definition, Open: open, Parts: true,
}

const sslPrefix = "https."

var lenient = connect.Lenient()

// The names of keys and values are those of Confluent's connector.
var (
	apiURL    = connect.Required[string]("http.api.url", "The URL of the requests. ${topic} and ${key} are replaced with those of the record, and any other ${name} with that field of its value.", connect.Check(checkURL))
	method    = connect.Optional("request.method", "POST", "The method: POST, PUT, PATCH or DELETE.", connect.AnyCase("POST", "PUT", "PATCH", "DELETE"))
	headers   = connect.Optional("headers", "", "The headers of each request, as name:value|name:value.")
	separator = connect.Optional("header.separator", "|", "The separator of headers.", connect.NotEmpty())

	bodyFormat     = connect.Optional("request.body.format", "string", "string sends strings and bytes unchanged. json quotes those that are not JSON, and sets Content-Type. Both send other values as JSON.", lenient, connect.AnyCase("string", "json"), connect.RefuseIf(undecidedArray))
	patterns       = connect.Optional("regex.patterns", "", "Regular expressions whose matches are replaced in the text of each record, one expression after the other.", connect.RefuseIf(badRewrites))
	replacements   = connect.Optional("regex.replacements", "", "The replacement for each expression. It may have $1, ${topic} and ${key}.")
	regexSeparator = connect.Optional("regex.separator", "~", "The separator of the expressions, and of the replacements.", lenient, connect.NotEmpty())

	batchSize      = connect.Optional("batch.max.size", 1, "The maximum number of records in a request. They have the same URL.", connect.AtLeast(1), connect.AtMost(100_000))
	batchPrefix    = connect.Optional("batch.prefix", "", "The text before the records of a request, if batch.max.size is above 1.")
	batchSuffix    = connect.Optional("batch.suffix", "", "The text after them.")
	batchSeparator = connect.Optional("batch.separator", ",", "The text between them.")
	jsonArray      = connect.Optional("batch.json.as.array", false, "Whether the records of a request are enclosed in [ and ], also a single one.")

	onNull  = connect.Optional("behavior.on.null.values", "ignore", "What happens to a tombstone: ignore or log skips it, delete sends a DELETE request to its URL, fail refuses it.", connect.AnyCase("ignore", "log", "delete", "fail"))
	onError = connect.Optional("behavior.on.error", "fail", "ignore and log skip the records of a request that is refused or has run out of retries, even with errors.tolerance=none.", lenient, connect.AnyCase("fail", "ignore", "log"))

	onUnordered = connect.Optional("behavior.on.unordered.ids", "warn",
		"What happens if request.method is PUT, PATCH or DELETE, and records without a key come from a topic with several partitions, so that an "+
			"old record can be sent last: ignore, warn (a finding), or fail.", connect.AnyCase("ignore", "warn", "fail"))

	authType = connect.Optional("auth.type", "NONE", "The authentication method: NONE, BASIC, BEARER, or OAUTH2 with client credentials.",
		connect.AnyCase("NONE", "BASIC", "BEARER", "OAUTH2"))
	user           = connect.Optional("connection.user", "", "The user, for BASIC.")
	password       = connect.Optional("connection.password", connect.Password(""), "The password, for BASIC.")
	bearer         = connect.Optional("bearer.token", connect.Password(""), "The token, for BEARER.")
	tokenURL       = connect.Optional("oauth2.token.url", "", "The token endpoint, for OAUTH2.")
	clientID       = connect.Optional("oauth2.client.id", "", "The id of this client at the token endpoint.")
	clientSecret   = connect.Optional("oauth2.client.secret", connect.Password(""), "The secret of this client.")
	clientScope    = connect.Optional("oauth2.client.scope", "", "The scope to ask for.")
	clientMode     = connect.Optional("oauth2.client.auth.mode", "header", "Where a token request has the id and the secret: in the Authorization header, or URL-encoded in the body (url).", lenient, connect.AnyCase("header", "url"))
	tokenHeaders   = connect.Optional("oauth2.client.headers", "", "The headers of token requests, as name:value|name:value.")
	tokenSeparator = connect.Optional("oauth2.client.header.separator", "|", "The separator of those headers.", lenient, connect.NotEmpty())
	tokenField     = connect.Optional("oauth2.token.property", "access_token", "The field of the response that has the token.")

	proxyHost = connect.Optional("http.proxy.host", "", "The host of an HTTP proxy. By default HTTPS_PROXY and HTTP_PROXY apply.")
	proxyPort = connect.Optional("http.proxy.port", 0, "The port of the proxy. 0: 80.", lenient, connect.AtLeast(0), connect.AtMost(65535))
	proxyUser = connect.Optional("http.proxy.user", "", "The user of the proxy.")
	proxyPass = connect.Optional("http.proxy.password", connect.Password(""), "The password of that user.")

	connectTime = connect.Optional("http.connect.timeout.ms", 30*time.Second, "How long connecting may take.", lenient, connect.AtLeast(0))
	timeout     = connect.Optional("http.request.timeout.ms", 30*time.Second, "How long a request may take.", connect.AtLeast(1))
	retryCodes  = connect.Optional("retry.on.status.codes", []string{"408", "429", "500-"}, "The statuses after which a request is retried: "+
		"codes, and ranges such as 502-504 or 500-.", lenient, connect.Check(func(list []string) error { _, err := parseStatuses(list); return err }))
	retries = connect.Optional("max.retries", 10, "How many times a request is retried after such a status or a lost connection.", connect.AtLeast(0))
	backoff = connect.Optional("retry.backoff.ms", 3*time.Second,
		"The backoff before the first retry. It doubles each time, up to 5 minutes. A longer Retry-After takes precedence.", connect.AtLeast(0))

	definition = slices.Concat(
		connect.ConfigDef{apiURL, method, headers, separator, bodyFormat, patterns, replacements, regexSeparator, batchSize, batchPrefix, batchSuffix, batchSeparator, jsonArray, onNull, onError,
			decimalFormat, onUnordered, authType, user, password, bearer, tokenURL, clientID, clientSecret, clientScope, clientMode, tokenHeaders, tokenSeparator, tokenField,
			proxyHost, proxyPort, proxyUser, proxyPass, connectTime, timeout, retryCodes, retries, backoff},
		ssl.Keys(sslPrefix),
		connect.ConfigDef{
			connect.Refused("reporter.result.topic.name", "Responses are not written to a topic. Remove the key."),
			connect.Refused("reporter.error.topic.name", "Remove the key. For a topic of the records that fail, set errors.tolerance=all and errors.deadletterqueue.topic.name."),
			connect.Refused("batch.key.pattern", "Consecutive records with the same URL share a request. Put ${key} or ${topic} into http.api.url.").When(func(c connect.Config) bool { return batchSize.Get(c) > 1 }),
			connect.Refused("oauth2.jwt.enabled", "Authenticate with oauth2.client.id and oauth2.client.secret.", "false"),
			connect.Refused("https.host.verifier.enabled", "Set https.ssl.endpoint.identification.algorithm to the empty string.", "true"),
			connect.Ignored("oauth2.jwt.*", "They apply only with oauth2.jwt.enabled."),
			connect.Ignored("reporter.*, report.errors.as", "They apply only to the topics of the reporter."),
			connect.Ignored("ssl.enabled", "The scheme of http.api.url decides about TLS."),
		})
)

func checkURL(text string) error {
	u, err := url.Parse(placeholder.ReplaceAllString(text, "x"))
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("expected a URL such as http://localhost:8080/events")
	}
	return nil
}

// undecidedArray refuses to guess: the default of batch.json.as.array is true in Confluent's connector and false here.
func undecidedArray(c connect.Config) error {
	if format, _ := c.Lookup("request.body.format"); strings.EqualFold(strings.TrimSpace(format), "json") && !jsonArray.IsSet(c) {
		return errors.New("request.body.format=json needs batch.json.as.array: true sends [record], the default of Confluent's connector, and false sends the record alone")
	}
	return nil
}

func badRewrites(c connect.Config) error {
	list, _ := c.Lookup("regex.patterns")
	_, err := newRewrites(c, list)
	return err
}

// statuses are ranges of status codes, with both ends.
type statuses [][2]int

func parseStatuses(list []string) (all statuses, err error) {
	for _, item := range list {
		from, to, isRange := strings.Cut(item, "-")
		if !isRange {
			to = from
		} else if to == "" {
			to = "999"
		}
		first, _ := strconv.Atoi(from)
		last, _ := strconv.Atoi(to)
		if first < 100 || last < first {
			return nil, fmt.Errorf("%q is neither a status such as 404 nor a range such as 500-504 or 500-", item)
		}
		all = append(all, [2]int{first, last})
	}
	return all, nil
}

func (s statuses) has(status int) bool {
	return slices.ContainsFunc(s, func(r [2]int) bool { return r[0] <= status && status <= r[1] })
}
