package mywire

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connect/ssl"
)

// Address is a parsed JDBC URL of MySQL's or MariaDB's Connector/J.
type Address struct {
	Hosts                    []string // each with its port
	User, Password, Database string
	SSLMode                  string // DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY
	ZeroDates                string // exception, converttonull or round

	config     *mysql.Config // without the fields above
	parameters url.Values    // the parameters that take effect, under MySQL's names; booleans are true or false
}

var (
	// inertNames are the URL parameters that have no effect here. They tune the Java drivers, or set what the connectors decide themselves: text
	// is UTF-8, db.timezone is the time zone, a lost connection is reopened, and TINYINT(1) is a number.
	inertNames = strings.Fields(`allowMultiQueries alwaysSendSetIsolation autoReconnect autoReconnectForPools cacheCallableStmts
		cachePrepStmts cacheResultSetMetadata cacheServerConfiguration characterEncoding characterSetResults connectionTimeZone
		defaultFetchSize elideSetAutoCommits failOverReadOnly initialTimeout logger logSlowQueries maintainTimeStats maxAllowedPacket
		maxReconnects netTimeoutForStreamingResults nullCatalogMeansCurrent nullDatabaseMeansCurrent nullNamePatternMatchesAll
		permitMysqlScheme prepStmtCacheSize prepStmtCacheSqlLimit preserveInstants profileSQL rewriteBatchedStatements serverTimezone
		tcpKeepAlive tcpNoDelay tinyInt1isBit useBulkStmts useCursorFetch useInformationSchema useJDBCCompliantTimezoneShift
		useLegacyDatetimeCode useLocalSessionState useLocalTransactionState useServerPrepStmts useTimezone useUnicode
		allowLoadLocalInfile allowLocalInfile allowUrlInLocalInfile autoDeserialize`)
	flagNames = strings.Fields(`useSSL requireSSL verifyServerCertificate trustServerCertificate disableSslHostnameVerification
		allowPublicKeyRetrieval useCompression yearIsDateType`)
	textNames = strings.Fields(`user password sslMode zeroDateTimeBehavior sessionVariables connectTimeout socketTimeout`)

	// storeKeys maps parameters to the keys of package ssl.
	storeKeys = map[string]string{
		"trustCertificateKeyStoreUrl": "truststore.location", "clientCertificateKeyStoreUrl": "keystore.location",
		"trustCertificateKeyStoreType": "truststore.type", "clientCertificateKeyStoreType": "keystore.type",
		"trustCertificateKeyStorePassword": "truststore.password", "clientCertificateKeyStorePassword": "keystore.password",
		"tlsVersions": "enabled.protocols",
	}
	aliases = map[string]string{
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

	urlForm  = regexp.MustCompile(`^(mysql|mariadb)(?::sequential)?://([^/?]*@)?([^/?@]+)((?:/[^/?;&=#]*)?(?:\?[^#]*)?)$`)
	hostForm = regexp.MustCompile(`^([\w.-]+|\[[\da-fA-F:.]+\])(:\d{1,5})?$`)

	errAddress = errors.New("expected an address such as jdbc:mysql://HOST:3306/DATABASE?NAME=VALUE&NAME=VALUE")
)

// Parse reads a URL without its prefix "jdbc:". No error contains a password.
func Parse(text string) (*Address, error) {
	m := urlForm.FindStringSubmatch(text)
	if m == nil {
		return nil, errAddress
	}
	scheme, login, hosts, rest := m[1], m[2], m[3], m[4]
	u, err := url.Parse("//" + login + "host" + rest)
	if err != nil {
		return nil, errAddress
	}
	parameters, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, errAddress
	}
	a, err := NewAddress(strings.Split(hosts, ","), parameters, scheme == "mariadb")
	if err != nil {
		return nil, err
	}
	secret, _ := u.User.Password()
	a.User, a.Password = cmp.Or(u.User.Username(), a.User), cmp.Or(secret, a.Password)
	a.Database = strings.TrimPrefix(u.Path, "/")
	return a, nil
}

// NewAddress makes an address of the parts of a URL. A host may lack its port. The two drivers differ in their defaults for TLS.
func NewAddress(hosts []string, parameters url.Values, mariadb bool) (*Address, error) {
	a := &Address{config: mysql.NewConfig(), parameters: url.Values{}}
	for _, host := range hosts {
		parts := hostForm.FindStringSubmatch(host)
		if parts == nil {
			return nil, errAddress
		}
		a.Hosts = append(a.Hosts, parts[1]+cmp.Or(parts[2], ":3306"))
	}
	if err := a.collect(parameters); err != nil {
		return nil, err
	}
	return a, errors.Join(a.configure(), a.chooseTLS(mariadb))
}

// Parameter returns a parameter by MySQL's name for it. A boolean is "true", "false" or "".
func (a *Address) Parameter(name string) string { return a.parameters.Get(name) }

// collect checks the names of the parameters, and keeps those that act.
func (a *Address) collect(given url.Values) error {
	for _, written := range slices.Sorted(maps.Keys(given)) {
		name, value := cmp.Or(aliases[written], written), given.Get(written)
		switch {
		case slices.Contains(inertNames, name) && !strings.Contains(value, "?"):
			continue
		case len(slices.Compact(given[written])) > 1 || a.parameters.Has(name):
			return fmt.Errorf("the parameter %s is set twice; remove one", name)
		case slices.Contains(flagNames, name):
			on, err := Flag(name, value)
			if err != nil {
				return err
			}
			value = strconv.FormatBool(on)
		case !slices.Contains(textNames, name) && storeKeys[name] == "":
			return fmt.Errorf("the parameter %s is not supported; remove it", name)
		}
		a.parameters.Set(name, value)
	}
	return nil
}

func (a *Address) on(flag string) bool  { return a.parameters.Get(flag) == "true" }
func (a *Address) off(flag string) bool { return a.parameters.Get(flag) == "false" }

func (a *Address) configure() error {
	c, p := a.config, a.parameters
	a.User, a.Password = p.Get("user"), p.Get("password")
	c.Logger, c.ClientFoundRows = &mysql.NopLogger{}, true
	c.MaxAllowedPacket = 1 << 30 // the largest that a server allows
	connecting, err1 := strconv.ParseUint(cmp.Or(p.Get("connectTimeout"), "30000"), 10, 31)
	waiting, err2 := strconv.ParseUint(cmp.Or(p.Get("socketTimeout"), "0"), 10, 31)
	if err1 != nil || err2 != nil {
		return errors.New("the parameters connectTimeout and socketTimeout must be numbers of milliseconds")
	}
	c.Timeout, c.ReadTimeout = time.Duration(connecting)*time.Millisecond, time.Duration(waiting)*time.Millisecond
	c.WriteTimeout = c.ReadTimeout
	a.ZeroDates = strings.ToLower(strings.ReplaceAll(cmp.Or(p.Get("zeroDateTimeBehavior"), "exception"), "_", ""))
	if !slices.Contains([]string{"exception", "converttonull", "round"}, a.ZeroDates) {
		return errors.New("the parameter zeroDateTimeBehavior must be EXCEPTION, CONVERT_TO_NULL or ROUND")
	}
	if strings.Contains(strings.ToLower(p.Get("sessionVariables")), "time_zone") {
		return errors.New("the parameter sessionVariables cannot set time_zone; set db.timezone")
	}
	return c.Apply(mysql.EnableCompression(a.on("useCompression")), mysql.TinyInt1IsBool(false))
}

// chooseTLS sets the mode. A parameter that asks for TLS never leaves a way to plain text, although useSSL=true does so in Java.
func (a *Address) chooseTLS(mariadb bool) error {
	p := a.parameters
	trusts := p.Has("trustCertificateKeyStoreUrl")
	verifies := a.on("verifyServerCertificate") || trusts && !a.off("verifyServerCertificate")
	wantsTLS := verifies || trusts || a.on("useSSL") || a.on("requireSSL") || p.Has("clientCertificateKeyStoreUrl") ||
		p.Has("tlsVersions") && !a.off("useSSL")
	switch {
	case p.Has("sslMode"):
		a.SSLMode = sslModes[strings.ToUpper(strings.ReplaceAll(p.Get("sslMode"), "-", "_"))]
	case a.off("useSSL"):
		a.SSLMode = "DISABLED"
	case !wantsTLS:
		a.SSLMode = "PREFERRED"
	case a.on("trustServerCertificate"), !mariadb && !verifies:
		a.SSLMode = "REQUIRED"
	case !mariadb || a.on("disableSslHostnameVerification"):
		a.SSLMode = "VERIFY_CA"
	default:
		a.SSLMode = "VERIFY_IDENTITY"
	}
	plain := a.SSLMode == "DISABLED" || a.SSLMode == "PREFERRED"
	switch {
	case a.SSLMode == "":
		return errors.New("the parameter sslMode must be DISABLED, PREFERRED, REQUIRED, VERIFY_CA or VERIFY_IDENTITY")
	case plain && wantsTLS, verifies && a.SSLMode == "REQUIRED":
		return errors.New("one parameter asks for TLS or a verified server, and another does without; set sslMode=VERIFY_CA, or remove one")
	case plain && a.off("allowPublicKeyRetrieval"):
		return errors.New("allowPublicKeyRetrieval=false is supported only with TLS; set sslMode=REQUIRED, or remove it")
	}
	return nil
}

// tlsConfig reads the stores. It returns nil for plain text.
func (a *Address) tlsConfig(host string) (*tls.Config, error) {
	if a.SSLMode == "DISABLED" {
		return nil, nil
	}
	var c connect.Config
	for name, key := range storeKeys {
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
	if a.SSLMode == "VERIFY_CA" {
		c = c.With("ssl.endpoint.identification.algorithm", "")
	}
	t, err := ssl.Config(c, "")
	if err != nil {
		return nil, err
	}
	if !strings.HasPrefix(a.SSLMode, "VERIFY") {
		t.InsecureSkipVerify = true
	}
	t.ServerName, _, err = net.SplitHostPort(host)
	return t, err
}

// Flag reads a boolean parameter of a JDBC URL, in any case. One without a value is true.
func Flag(name, value string) (bool, error) {
	switch strings.ToLower(value) {
	case "", "true":
		return true, nil
	case "false":
		return false, nil
	}
	return false, fmt.Errorf("the parameter %s must be true or false", name)
}
