package link

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/kafka"
	"github.com/millrace-io/millrace/internal/kafka/linkproto"
	"github.com/millrace-io/millrace/server/internal/login"
	"github.com/millrace-io/millrace/server/internal/metadata"
	"github.com/millrace-io/millrace/server/internal/peer"
)

// The broker settings that say which files links may read, and whether they may use the broker's AWS credentials.
const (
	AllowedPathsKey = "link.allowed.paths"
	AllowedAWSKey   = "link.allowed.aws.credentials"
)

const (
	protocolKey = "security.protocol"
	refreshKey  = "link.refresh.ms"
	factorKey   = "link.replication.factor" // the controller declares it
)

// BrokerKeys are the broker settings that act in this package.
func BrokerKeys() []config.Key {
	absolute := config.Func("absolute paths", func(value string) error {
		if slices.ContainsFunc(config.ParseList(value), func(path string) bool { return !filepath.IsAbs(path) }) {
			return errors.New("a path is not absolute")
		}
		return nil
	})
	return []config.Key{{Name: AllowedPathsKey, Type: config.List, Default: config.Value(""), Valid: absolute, Importance: config.Low, OnlySet: true,
		Extension: true,
		Doc: "The directories whose files the settings of links may name: key stores, keytabs, tokens and the files of ${provider:PATH:KEY}. A " +
			"user who may create links can have these files sent to any server. This setting is specific to Millrace."},
		{Name: AllowedAWSKey, Extension: true, Type: config.Bool, Default: config.Value("false"), Importance: config.Low, OnlySet: true,
			Doc: "Whether links may authenticate to Amazon MSK with this broker's AWS credentials. A user who may create links can have such an " +
				"authentication request sent to any server. This setting is specific to Millrace."}}
}

// Keys are the settings of a link that act in this package.
func Keys() []config.Key {
	servers := config.Func("host:port, …", func(value string) error {
		_, err := parseServers(value)
		return err
	})
	return append(login.ClientKeys(), []config.Key{
		{Name: kafka.LinkServers, Type: config.List, Valid: servers, Importance: config.High,
			Doc: "Brokers of the source, as host:port. Deleting this key deletes the link."},
		{Name: protocolKey, Type: config.String, Default: config.Value("PLAINTEXT"), Importance: config.High,
			Valid: config.InFold("PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"), Doc: "How the brokers connect to the source."},
		{Name: kafka.LinkGroups, Type: config.List, Default: config.Value(""), Valid: linkproto.ValidPatterns(), Importance: config.High,
			Doc: "Patterns for the whole names of the groups whose offsets are copied."},
		{Name: kafka.LinkRate, Type: config.Long, Valid: config.AtLeast(1), Importance: config.Medium,
			Doc: "How many bytes per second each broker copies at most; no limit if it is not set."},
		{Name: kafka.LinkWrites, Type: config.String, Default: config.Value("wait"), Valid: config.In("wait", "refuse"), Importance: config.Medium,
			Doc: "What producers to a linked topic get: an error that they retry until the promotion (wait), or one that they report at once (refuse)."},
		{Name: refreshKey, Type: config.Int, Default: config.Value("5000"), Valid: config.AtLeast(100), Importance: config.Low,
			Doc: "The interval in milliseconds between refreshes of the source's topics and groups."},
	}...)
}

// Rate returns link.rate in bytes a second, 0 for no limit. It has the shape of replica.Options.LinkRate.
func Rate(image *metadata.Image, link string) int64 {
	n, _ := config.ParseInt64(image.Link(link)[kafka.LinkRate])
	return n
}

// Refuses reports whether producers of a link's copies get an error that they do not retry.
func Refuses(image *metadata.Image, link string) bool {
	return strings.TrimSpace(image.Link(link)[kafka.LinkWrites]) == "refuse"
}

func refreshOf(settings map[string]string) time.Duration {
	if ms, err := config.ParseInt32(settings[refreshKey]); err == nil {
		return time.Duration(ms) * time.Millisecond
	}
	return 5 * time.Second
}

// parseServers reads bootstrap.servers. As in Kafka's clients, an address may begin with a protocol, which says nothing.
func parseServers(list string) (all []peer.Endpoint, err error) {
	for _, address := range config.ParseList(list) {
		if _, rest, has := strings.Cut(address, "://"); has {
			address = rest
		}
		host, port, err := net.SplitHostPort(address)
		n, wrong := strconv.ParseUint(port, 10, 16)
		if err != nil || wrong != nil || host == "" || n == 0 {
			return nil, fmt.Errorf("%q is not host:port", address)
		}
		all = append(all, peer.Endpoint{Host: host, Port: int(n)})
	}
	if len(all) == 0 {
		return nil, errors.New("it names no broker")
	}
	return all, nil
}
