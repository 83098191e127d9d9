package jdbc

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/connect/internal/ssl"
)

// mysqlAddress is a connection.url of MySQL's or MariaDB's Connector/J.
type mysqlAddress struct {
	hosts      []string      // tried in order
	config     *mysql.Config // without the host and TLS
	parameters url.Values    // those that act, under MySQL's names; booleans are true or false
	sslMode    string
	zeroDates  string // exception, converttonull or round
}

var (
	// mysqlInert tune the Java drivers, or set what the connectors decide: text is UTF-8, db.timezone is the zone, a lost connection
	// is made again, and TINYINT(1) is a number.
	mysqlInert = strings.Fields(`allowMultiQueries alwaysSendSetIsolation autoReconnect autoReconnectForPools cacheCallableStmts
		cachePrepStmts cacheResultSetMetadata cacheServerConfiguration characterEncoding characterSetResults connectionTimeZone
		defaultFetchSize elideSetAutoCommits failOverReadOnly initialTimeout logger logSlowQueries maintainTimeStats maxAllowedPacket
		maxReconnects netTimeoutForStreamingResults nullCatalogMeansCurrent nullDatabaseMeansCurrent nullNamePatternMatchesAll
		permitMysqlScheme prepStmtCacheSize prepStmtCacheSqlLimit preserveInstants profileSQL rewriteBatchedStatements serverTimezone
		tcpKeepAlive tcpNoDelay tinyInt1isBit useBulkStmts useCursorFetch useInformationSchema useJDBCCompliantTimezoneShift
		useLegacyDatetimeCode useLocalSessionState useLocalTransactionState useServerPrepStmts useTimezone useUnicode
		allowLoadLocalInfile allowLocalInfile allowUrlInLocalInfile autoDeserialize`)
	mysqlFlags = strings.Fields(`useSSL requireSSL verifyServerCertificate trustServerCertificate disableSslHostnameVerification
		allowPublicKeyRetrieval useCompression yearIsDateType`)
	mysqlTexts = strings.Fields(`user password sslMode zeroDateTimeBehavior sessionVariables connectTimeout socketTimeout`)

	// mysqlStores maps parameters to the keys of package ssl.
	mysqlStores = map[string]string{
		"trustCertificateKeyStoreUrl": "truststore.location", "clientCertificateKeyStoreUrl": "keystore.location",
		"trustCertificateKeyStoreType": "truststore.type", "clientCertificateKeyStoreType": "keystore.type",
		"trustCertificateKeyStorePassword": "truststore.password", "clientCertificateKeyStorePassword": "keystore.password",
		"tlsVersions": "enabled.protocols",
	}
	mysqlAliases = map[string]string{
		"useSsl": "useSSL", "enabledTLSProtocols": "tlsVersions", "enabledSslProtocolSuites": "tlsVersions",
		"serverSslCert": "trustCertificateKeyStoreUrl", "trustStore": "trustCertificateKeyStoreUrl",
		"trustStoreType": "trustCertificateKeyStoreType", "trustStorePassword": "trustCertificateKeyStorePassword",
		"keyStore": "clientCertificateKeyStoreUrl", "keyStoreType": "clientCertificateKeyStoreType",
		"keyStorePassword": "clientCertificateKeyStorePassword",
	}
	sslModes = map[string]string{
		"DISABLED": "DISABLED", "DISABLE": "DISABLED", "PREFERRED": "PREFERRED", "REQUIRED": "REQUIRED", "TRUST": "REQUIRED",
		"VERIFY_CA": "VERIFY_CA", "VERIFY_IDENTITY": "VERIFY_IDENTITY", "VERIFY_FULL": "VERIFY_IDENTITY",
	}

	mysqlURL  = regexp.MustCompile(`^(mysql|mariadb)(?::sequential)?://([^/?]*@)?([^/?@]+)((?:/[^/?;&=#]*)?(?:\?[^#]*)?)$`)
	mysqlHost = regexp.MustCompile(`^([\w.-]+|\[[\da-fA-F:.]+\])(:\d{1,5})?$`)

	errMySQLAddress = errors.New("expected an address such as jdbc:mysql://HOST:3306/DATABASE?NAME=VALUE&NAME=VALUE")
)

func parseMySQL(text string) (*mysqlAddress, error) {
	m := mysqlURL.FindStringSubmatch(text)
	if m == nil {
		return nil, errMySQLAddress
	}
	scheme, login, hosts, rest := m[1], m[2], m[3], m[4]
	u, err := url.Parse("//" + login + "host" + rest)
	if err != nil {
		return nil, errMySQLAddress
	}
	a := &mysqlAddress{config: mysql.NewConfig(), parameters: url.Values{}}
	for host := range strings.SplitSeq(hosts, ",") {
		parts := mysqlHost.FindStringSubmatch(host)
		if parts == nil {
			return nil, errMySQLAddress
		}
		a.hosts = append(a.hosts, parts[1]+cmp.Or(parts[2], ":3306"))
	}
	if err := a.collect(u.RawQuery); err != nil {
		return nil, err
	}
	return a, errors.Join(a.configure(u), a.chooseTLS(scheme == "mariadb"))
}

// collect checks the names of the parameters, and keeps those that act.
func (a *mysqlAddress) collect(query string) error {
	given, err := url.ParseQuery(query)
	if err != nil {
		return errMySQLAddress
	}
	for _, written := range slices.Sorted(maps.Keys(given)) {
		name, value := cmp.Or(mysqlAliases[written], written), given.Get(written)
		switch {
		case slices.Contains(mysqlInert, name) && !strings.Contains(value, "?"):
			continue
		case len(slices.Compact(given[written])) > 1 || a.parameters.Has(name):
			return fmt.Errorf("the parameter %s is set twice; remove one", name)
		case slices.Contains(mysqlFlags, name):
			on, err := flagOf(name, value)
			if err != nil {
				return err
			}
			value = strconv.FormatBool(on)
		case !slices.Contains(mysqlTexts, name) && mysqlStores[name] == "":
			return fmt.Errorf("the parameter %s is not supported; remove it", name)
		}
		a.parameters.Set(name, value)
	}
	return nil
}

func (a *mysqlAddress) on(flag string) bool  { return a.parameters.Get(flag) == "true" }
func (a *mysqlAddress) off(flag string) bool { return a.parameters.Get(flag) == "false" }

func (a *mysqlAddress) configure(u *url.URL) error {
	c, p := a.config, a.parameters
	secret, _ := u.User.Password()
	c.User, c.Passwd = cmp.Or(u.User.Username(), p.Get("user")), cmp.Or(secret, p.Get("password"))
	c.DBName, c.Logger, c.ClientFoundRows = strings.TrimPrefix(u.Path, "/"), &mysql.NopLogger{}, true
	c.MaxAllowedPacket = 1 << 30 // the largest that a server allows
	connecting, err1 := strconv.ParseUint(cmp.Or(p.Get("connectTimeout"), "30000"), 10, 31)
	waiting, err2 := strconv.ParseUint(cmp.Or(p.Get("socketTimeout"), "0"), 10, 31)
	if err1 != nil || err2 != nil {
		return errors.New("the parameters connectTimeout and socketTimeout must be numbers of milliseconds")
	}
	c.Timeout, c.ReadTimeout = time.Duration(connecting)*time.Millisecond, time.Duration(waiting)*time.Millisecond
	c.WriteTimeout = c.ReadTimeout
	a.zeroDates = strings.ToLower(strings.ReplaceAll(cmp.Or(p.Get("zeroDateTimeBehavior"), "exception"), "_", ""))
	if !slices.Contains([]string{"exception", "converttonull", "round"}, a.zeroDates) {
		return errors.New("the parameter zeroDateTimeBehavior must be EXCEPTION, CONVERT_TO_NULL or ROUND")
	}
	if strings.Contains(strings.ToLower(p.Get("sessionVariables")), "time_zone") {
		return errors.New("the parameter sessionVariables cannot set time_zone; set db.timezone")
	}
	return c.Apply(mysql.EnableCompression(a.on("useCompression")), mysql.TinyInt1IsBool(false))
}

// chooseTLS sets the mode. A parameter that asks for TLS never leaves a way to plain text, although useSSL=true does so in Java.
func (a *mysqlAddress) chooseTLS(mariadb bool) error {
	p := a.parameters
	trusts := p.Has("trustCertificateKeyStoreUrl")
	verifies := a.on("verifyServerCertificate") || trusts && !a.off("verifyServerCertificate")
	asks := verifies || trusts || a.on("useSSL") || a.on("requireSSL") || p.Has("clientCertificateKeyStoreUrl") ||
		p.Has("tlsVersions") && !a.off("useSSL")
	switch {
	case p.Has("sslMode"):
		a.sslMode = sslModes[strings.ToUpper(strings.ReplaceAll(p.Get("sslMode"), "-", "_"))]
	case a.off("useSSL"):
		a.sslMode = "DISABLED"
	case !asks:
		a.sslMode = "PREFERRED"
	case a.on("trustServerCertificate"), !mariadb && !verifies:
		a.sslMode = "REQUIRED"
	case !mariadb || a.on("disableSslHostnameVerification"):
		a.sslMode = "VERIFY_CA"
	default:
		a.sslMode = "VERIFY_IDENTITY"
	}
	plain := a.sslMode == "DISABLED" || a.sslMode == "PREFERRED"
	switch {
	case a.sslMode == "":
		return errors.New("the parameter sslMode must be DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY")
	case plain && asks, verifies && a.sslMode == "REQUIRED":
		return errors.New("one parameter asks for TLS or a verified server, and another does without; set sslMode=VERIFY_CA, or remove one")
	case plain && a.off("allowPublicKeyRetrieval"):
		return errors.New("allowPublicKeyRetrieval=false is supported only with TLS; set sslMode=REQUIRED, or remove it")
	}
	return nil
}

// tlsConfig reads the stores. It returns nil for plain text.
func (a *mysqlAddress) tlsConfig() (*tls.Config, error) {
	if a.sslMode == "DISABLED" {
		return nil, nil
	}
	var c connect.Config
	for name, key := range mysqlStores {
		value := a.parameters.Get(name)
		if strings.HasSuffix(key, ".location") {
			value = strings.TrimPrefix(strings.TrimPrefix(value, "file://"), "file:")
		}
		if value != "" {
			c = c.With("ssl."+key, value)
		}
	}
	if found := ssl.Keys("").Review(c.Map()); len(found) > 0 {
		return nil, errors.New(found[0].Message)
	}
	if a.sslMode == "VERIFY_CA" {
		c = c.With("ssl.endpoint.identification.algorithm", "")
	}
	t, err := ssl.Config(c, "")
	if err == nil && !strings.HasPrefix(a.sslMode, "VERIFY") {
		t.InsecureSkipVerify = true
	}
	return t, err
}

func (a *mysqlAddress) database() string { return a.config.DBName }
func (a *mysqlAddress) isReadOnly() bool { return false }
