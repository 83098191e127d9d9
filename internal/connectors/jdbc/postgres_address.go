package jdbc

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/millrace-io/millrace/connect"
	"github.com/millrace-io/millrace/internal/connectors/mywire"
)

// renamedParameters maps parameters of the JDBC driver, and those of libpq, to the names that pgx has for them.
var renamedParameters = map[string]string{
	"user": "user", "password": "password", "options": "options",
	"sslmode": "sslmode", "sslrootcert": "sslrootcert", "sslcert": "sslcert", "sslkey": "sslkey", "sslpassword": "sslpassword",
	"sslNegotiation": "sslnegotiation", "sslnegotiation": "sslnegotiation", "channelBinding": "channel_binding", "channel_binding": "channel_binding",
	"connectTimeout": "connect_timeout", "connect_timeout": "connect_timeout", "currentSchema": "search_path", "search_path": "search_path",
	"ApplicationName": "application_name", "application_name": "application_name",
	"target_session_attrs": "target_session_attrs",
}

// inertParameters tune or debug the JDBC driver, or ask for what the connectors do anyway: they send values as text without a type, send
// batches in one round trip, stream results, and keep TCP connections alive.
var inertParameters = strings.Fields(`stringtype reWriteBatchedInserts tcpKeepAlive tcpNoDelay defaultRowFetchSize adaptiveFetch adaptiveFetchMinimum
	adaptiveFetchMaximum maxResultBuffer binaryTransfer binaryTransferEnable binaryTransferDisable preparedStatementCacheQueries
	preparedStatementCacheSizeMiB databaseMetadataCacheFields databaseMetadataCacheFieldsMiB autosave cleanupSavepoints assumeMinServerVersion
	loggerLevel loggerFile logUnclosedConnections logServerErrorDetail sendBufferSize receiveBufferSize hostRecheckSeconds loadBalanceHosts
	cancelSignalTimeout sslResponseTimeout readOnlyMode unknownLength disableColumnSanitiser escapeSyntaxCallMode allowEncodingChanges charSet`)

var serverTypes = map[string]string{
	"any": "any", "primary": "read-write", "master": "read-write", "secondary": "read-only", "slave": "read-only",
	"preferSecondary": "prefer-standby", "preferSlave": "prefer-standby",
}

// errAddress replaces the errors of the parsers, which quote the password.
var errAddress = errors.New("expected an address such as jdbc:postgresql://localhost:5432/shop, with valid parameters and readable files")

// postgresAddress is what connection.url says.
type postgresAddress struct {
	*pgx.ConnConfig
	text          string
	socketTimeout time.Duration
	// readOnly is applied to each transaction. A pooler refuses it at the login, and would hand a setting of the session
	// to other clients.
	readOnly bool
}

func parsePostgres(text string) (*postgresAddress, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, errAddress
	}
	parameters, err := url.ParseQuery(u.RawQuery) // u.Query would drop a malformed parameter, which may be the one that asks for TLS
	if err != nil {
		return nil, errAddress
	}
	c := &postgresAddress{text: text}
	query, err := c.translate(parameters)
	if err != nil {
		return nil, err
	}
	u.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20") // for pgx, a plus sign is not a space
	if c.ConnConfig, err = pgx.ParseConfig(u.String()); err != nil {
		return nil, errAddress
	}
	if c.socketTimeout > 0 {
		dial := c.DialFunc
		c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return timedConn{conn, c.socketTimeout}, nil
		}
	}
	return c, nil
}

// translate returns the parameters for pgx, and keeps those that pgx lacks.
func (a *postgresAddress) translate(jdbc url.Values) (out url.Values, err error) {
	out = url.Values{}
	fallback := func(name, value string) {
		if !out.Has(name) {
			out.Set(name, value)
		}
	}
	const nonValidating = "org.postgresql.ssl.NonValidatingFactory"
	for _, name := range slices.Sorted(maps.Keys(jdbc)) {
		value := jdbc.Get(name)
		switch {
		case name == "sslmode" && value == "": // pgx would take it for prefer, even with ssl=true
			return nil, errors.New("the parameter sslmode has no value")
		case renamedParameters[name] != "":
			out.Set(renamedParameters[name], value)
		case slices.Contains(inertParameters, name):
		case name == "ssl":
			if on, err := mywire.Flag(name, value); err != nil {
				return nil, err
			} else if on && jdbc.Get("sslfactory") == nonValidating {
				fallback("sslmode", "require")
			} else if on {
				fallback("sslmode", "verify-full")
			}
		case name == "readOnly":
			if a.readOnly, err = mywire.Flag(name, value); err != nil {
				return nil, err
			}
		case name == "sslfactory":
			if value != nonValidating && value != "org.postgresql.ssl.DefaultJavaSSLFactory" && value != "org.postgresql.ssl.LibPQFactory" {
				return nil, errors.New("the parameter sslfactory names a Java class; use sslmode, sslrootcert, sslcert and sslkey")
			}
		case name == "gssEncMode":
			if strings.EqualFold(value, "require") {
				return nil, errors.New("gssEncMode=require is not supported; encrypt with sslmode")
			}
		case name == "loginTimeout":
			fallback("connect_timeout", value)
		case name == "socketTimeout":
			seconds, err := strconv.ParseUint(value, 10, 31)
			if err != nil {
				return nil, errors.New("the parameter socketTimeout must be a number of seconds")
			}
			a.socketTimeout = time.Duration(seconds) * time.Second
		case name == "targetServerType":
			if serverTypes[value] == "" {
				return nil, errors.New("the parameter targetServerType must be any, primary, secondary or preferSecondary")
			}
			out.Set("target_session_attrs", serverTypes[value])
		case name == "prepareThreshold" && value == "0", name == "preferQueryMode" && value != "extended":
			out.Set("default_query_exec_mode", "exec") // no named statements, for connection poolers
		case name == "prepareThreshold", name == "preferQueryMode":
		default:
			return nil, fmt.Errorf("the parameter %s is not supported; remove it", name)
		}
	}
	return out, nil
}

// timedConn closes a connection when a read gets nothing for too long. It sets no deadline, because pgx uses deadlines to cancel calls.
type timedConn struct {
	net.Conn
	limit time.Duration
}

func (c timedConn) Read(b []byte) (int, error) {
	timer := time.AfterFunc(c.limit, func() { _ = c.Close() })
	n, err := c.Conn.Read(b)
	if !timer.Stop() && err != nil {
		err = fmt.Errorf("the database sent nothing within the socketTimeout of %v: %w", c.limit, err)
	}
	return n, err
}

// dial connects once. application is the session's application_name, unless the address has one.
func (a *postgresAddress) dial(ctx context.Context, c connect.Config, application string) (*pgx.Conn, error) {
	config, err := a.login(c, application)
	if err != nil {
		return nil, err
	}
	return pgx.ConnectConfig(ctx, config)
}

// login returns the settings of a new connection.
func (a *postgresAddress) login(c connect.Config, application string) (*pgx.ConnConfig, error) {
	config, err := parsePostgres(a.text) // reads the certificates again, which may have been renewed
	if err != nil {
		return nil, err
	}
	if user.IsSet(c) {
		config.User = user.Get(c)
	}
	if password.IsSet(c) {
		config.Password = string(password.Get(c))
	}
	if config.RuntimeParams["application_name"] == "" {
		config.RuntimeParams["application_name"] = application
	}
	config.RuntimeParams["client_encoding"] = "UTF8" // the default is the encoding of the database
	return config.ConnConfig, nil
}

func (a *postgresAddress) database() string { return a.Database }
func (a *postgresAddress) isReadOnly() bool { return a.readOnly }

// postgresSession is what the source's and the sink's sessions share.
type postgresSession struct {
	address *postgresAddress
	conn    *pgx.Conn
}

func (p *postgresSession) quote(parts ...string) string { return quoted(parts...) }
func (p *postgresSession) connected() bool              { return p.conn != nil && !p.conn.IsClosed() }

func (p *postgresSession) disconnect() error {
	if p.conn == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return p.conn.Close(ctx)
}
