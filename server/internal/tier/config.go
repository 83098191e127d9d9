package tier

import (
	"errors"
	"fmt"
	"math"
	"net/url"
	"strings"

	"github.com/millrace-io/millrace/config"
	"github.com/millrace-io/millrace/internal/network/aws"
)

// Keys of the node.
const (
	enableKey      = "remote.log.storage.system.enable"
	managerKey     = "remote.log.storage.manager.class.name"
	prefixKey      = "remote.log.storage.manager.impl.prefix"
	copyRateKey    = "remote.log.manager.copy.max.bytes.per.second"
	fetchRateKey   = "remote.log.manager.fetch.max.bytes.per.second"
	fetchesKey     = "remote.log.reader.threads"
	defaultPrefix  = "rsm.config."
	aivenManager   = "io.aiven.kafka.tieredstorage.RemoteStorageManager"
	kafkasManager  = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage"
	s3Backend      = "io.aiven.kafka.tieredstorage.storage.s3.S3Storage"
	filesBackend   = "io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage"
	smallestPart   = 5 << 20 // that S3 takes
	largestPart    = 1 << 30
	unlimitedBytes = math.MaxInt64
)

// Keys of the store, behind the prefix. They are those of Aiven's plug-in, and of Kafka's own for tests.
const (
	backendKey     = "storage.backend.class"
	bucketKey      = "storage.s3.bucket.name"
	regionKey      = "storage.s3.region"
	endpointKey    = "storage.s3.endpoint.url"
	pathStyleKey   = "storage.s3.path.style.access.enabled"
	classKey       = "storage.s3.storage.class"
	partKey        = "storage.s3.multipart.upload.part.size"
	accessKeyKey   = "storage.aws.access.key.id"
	secretKeyKey   = "storage.aws.secret.access.key"
	sessionKey     = "storage.aws.session.token"
	credentialsKey = "storage.aws.credentials.file"
	providerKey    = "storage.aws.credentials.provider.class"
	rootKey        = "storage.root"
	dirKey         = "dir"
	keyPrefixKey   = "key.prefix"
	cacheKey       = "fetch.chunk.cache.size"
	cacheClassKey  = "fetch.chunk.cache.class"
	encryptionKey  = "encryption.enabled"
	formatKey      = "segment.format"
)

// BrokerKeys are the settings of the store, and of how fast it is used.
func BrokerKeys() []config.Key {
	return append([]config.Key{
		{Name: enableKey, Type: config.Bool, Default: config.Value("false"), Importance: config.Medium,
			Doc: "Whether topics can have remote.storage.enable, so that their older segments are kept in object storage. All brokers of a " +
				"cluster have the same store."},
		{Name: managerKey, Type: config.String, Valid: config.In(aivenManager, kafkasManager), Importance: config.Medium,
			Doc: "The tiered storage plug-in whose settings are read: Aiven's RemoteStorageManager (the default) or Kafka's " +
				"LocalTieredStorage. Both are built in."},
		{Name: prefixKey, Type: config.String, Default: config.Value(defaultPrefix), Valid: config.NonEmpty(), Importance: config.Medium,
			Doc: "The prefix of the object storage settings."},
		{Name: copyRateKey, Type: config.Long, Default: config.Value("9223372036854775807"), Valid: config.AtLeast(1), Update: config.ClusterWide, Importance: config.Medium,
			Doc: "How many bytes per second this broker copies to object storage."},
		{Name: fetchRateKey, Type: config.Long, Default: config.Value("9223372036854775807"), Valid: config.AtLeast(1), Update: config.ClusterWide, Importance: config.Medium,
			Doc: "How many bytes per second this broker reads from object storage."},
		{Name: fetchesKey, Type: config.Int, Default: config.Value("10"), Valid: config.AtLeast(1), Update: config.ClusterWide, Importance: config.Medium,
			Doc: "How many requests for records this broker sends to object storage at once, and as many again for indexes. Each request for " +
				"records needs 1 MiB of rsm.config.fetch.chunk.cache.size, so a small cache allows fewer."},
	}, storeKeys(defaultPrefix)...)
}

func storeKeys(prefix string) []config.Key {
	keys := []config.Key{
		{Name: backendKey, Type: config.String, Valid: config.In(s3Backend, filesBackend), Importance: config.High,
			Doc: "The storage backend: a bucket of S3 or an S3-compatible store, or a directory that all brokers share. By default it is " +
				"inferred from the other settings."},
		{Name: bucketKey, Type: config.String, Valid: config.NonEmpty(), Importance: config.High, Doc: "The bucket. It must exist."},
		{Name: regionKey, Type: config.String, Importance: config.Medium, Doc: "The region of the bucket."},
		{Name: endpointKey, Type: config.String, Valid: config.Func("an address such as http://localhost:9000", checkURL), Importance: config.Low,
			Doc: "The endpoint URL of the store; by default Amazon's for the region."},
		{Name: pathStyleKey, Type: config.Bool, Importance: config.Low,
			Doc: "Whether the bucket is in the path of a URL instead of the host name. By default it is in the path, except at Amazon."},
		{Name: classKey, Type: config.String, Importance: config.Low, Doc: "The storage class of objects. One that has to be restored before it " +
			"is read cannot be used."},
		{Name: partKey, Type: config.Int, Default: config.Value("8388608"), Valid: config.Between(smallestPart, largestPart), Importance: config.Medium,
			Doc: "How many bytes of a segment are sent at once. Each running upload holds one such part in memory."},
		{Name: accessKeyKey, Type: config.Password, Importance: config.Medium, Doc: "The access key id; by default that of the environment " +
			"(AWS_ACCESS_KEY_ID) or of ~/.aws/credentials."},
		{Name: secretKeyKey, Type: config.Password, Importance: config.Medium, Doc: "The secret access key."},
		{Name: sessionKey, Type: config.Password, Importance: config.Medium, Doc: "The session token of temporary credentials."},
		{Name: credentialsKey, Type: config.String, Importance: config.Medium, Doc: "A file with the credentials, in the form of " +
			"~/.aws/credentials. It is read again every five minutes."},
		{Name: providerKey, Type: config.Class, Importance: config.Medium, Doc: "The role to authenticate with: " + aws.ProviderDoc + "."},
		{Name: rootKey, Type: config.String, Importance: config.High, Doc: "The directory, on a file system that all brokers share. It must " +
			"exist: a file system that is not mounted must not look like an empty store."},
		{Name: dirKey, Type: config.String, Importance: config.High, Doc: "The directory of Kafka's own plug-in for tests. It is created if it " +
			"does not exist."},
		{Name: keyPrefixKey, Type: config.String, Default: config.Value(""), Importance: config.High, Doc: "The prefix of all object keys. The " +
			"cluster id always follows it."},
		{Name: cacheKey, Type: config.Long, Valid: config.AtLeast(-1), Importance: config.Medium,
			Doc: "Memory for what was read from the store; by default, and with -1, a quarter of memory.budget.bytes. It is ignored if fetch.chunk.cache.class names a cache on disk."},
		{Name: encryptionKey, Type: config.Bool, Default: config.Value("false"), Valid: config.Func("[false]", checkOff), Importance: config.High,
			Doc: "Must be false: brokers do not encrypt segments. Use the bucket's server-side encryption."},
		{Name: formatKey, Type: config.String, Default: config.Value("kafka"), Valid: config.In("kafka"), Importance: config.Medium, Doc: "Segments " +
			"are stored in Kafka's format."},
	}
	for i := range keys {
		keys[i].Name, keys[i].OnlySet = prefix+keys[i].Name, true // Kafka, too, describes settings of a plug-in only where they are set
	}
	return keys
}

func checkOff(text string) error {
	if !strings.EqualFold(text, "false") {
		return errors.New("want false")
	}
	return nil
}

func checkURL(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.Path != "" && u.Path != "/" {
		return errors.New("want an address such as http://localhost:9000")
	}
	return nil
}

// Settings say whether there is a store, and which.
type Settings struct {
	Enabled bool

	S3            *S3    // nil: a directory
	Directory     string // a path
	MakeDirectory bool   // it need not be there

	Prefix     string // of names
	CacheBytes int64  // 0: not set
	Limits

	Inert []string // the keys that are set and have no effect
}

// Limits are the settings that can change while a node runs.
type Limits struct {
	CopyRate, FetchRate int64 // bytes a second; 0: without a limit
	Fetches             int   // at once
}

// S3 says which bucket is the store.
type S3 struct {
	Bucket, Region, Endpoint string
	PathStyle                *bool // nil: by the endpoint
	Class                    string
	PartBytes                int64

	AccessKey, SecretKey, SessionToken string // empty: from the file, or else from the environment
	CredentialsFile                    string
	Provider                           aws.Provider
}

// Reads reports whether a key is one of the store under the prefix that is set, so that it acts although no table declares it.
func Reads(get func(key string) string, key string) bool {
	prefix := get(prefixKey)
	if prefix == "" || prefix == defaultPrefix || !strings.HasPrefix(key, prefix) {
		return false
	}
	_, ok := config.NewTable(storeKeys(prefix)...).Lookup(key)
	return ok
}

// ParseLimits reads the settings that can change. get returns what is set, and "" where nothing is.
func ParseLimits(get func(key string) string) (Limits, error) {
	r := reader{get, config.NewTable(BrokerKeys()...), nil}
	l := Limits{CopyRate: r.int(copyRateKey), FetchRate: r.int(fetchRateKey), Fetches: int(r.int(fetchesKey))}
	for _, rate := range []*int64{&l.CopyRate, &l.FetchRate} {
		if *rate == unlimitedBytes {
			*rate = 0
		}
	}
	return l, r.err
}

// ParseSettings reads all settings, and checks that they say which store there is. Without enableKey none of them matters.
func ParseSettings(get func(key string) string) (Settings, error) {
	limits, err := ParseLimits(get)
	if err != nil {
		return Settings{}, err
	}
	s := Settings{Limits: limits}
	r := reader{get, config.NewTable(BrokerKeys()...), nil}
	if s.Enabled = r.text(enableKey) == "true"; !s.Enabled {
		return s, r.err
	}
	prefix := r.text(prefixKey)
	r.table = config.NewTable(append(BrokerKeys()[:6:6], storeKeys(prefix)...)...)
	of := func(key string) string { return r.text(prefix + key) }
	s.Prefix = of(keyPrefixKey)
	if err := checkPrefix(s.Prefix); err != nil {
		return s, fmt.Errorf("%s%s is %q: %w", prefix, keyPrefixKey, s.Prefix, err)
	}
	switch {
	case of(cacheKey) == "":
	case strings.Contains(get(prefix+cacheClassKey), "Disk"): // DiskChunkCache, or DiskBasedChunkCache in older files
		s.Inert = append(s.Inert, prefix+cacheKey)
	default:
		s.CacheBytes = max(0, r.int(prefix+cacheKey))
	}
	of(encryptionKey)
	of(formatKey)
	backend := of(backendKey)
	switch {
	case r.text(managerKey) == kafkasManager:
		s.Directory, s.MakeDirectory = of(dirKey), true
		if s.Directory == "" {
			r.fail("%s is %s: set %s%s to the directory where segments are to lie", managerKey, kafkasManager, prefix, dirKey)
		}
	case backend == filesBackend, backend == "" && of(bucketKey) == "" && of(rootKey) != "":
		if s.Directory = of(rootKey); s.Directory == "" {
			r.fail("%s%s is %s: set %s%s to the directory where segments are to lie", prefix, backendKey, filesBackend, prefix, rootKey)
		}
	default:
		s.S3 = &S3{Bucket: of(bucketKey), Region: of(regionKey), Endpoint: of(endpointKey), Class: of(classKey), PartBytes: r.int(prefix + partKey),
			AccessKey: of(accessKeyKey), SecretKey: of(secretKeyKey), SessionToken: of(sessionKey), CredentialsFile: of(credentialsKey)}
		if text := of(pathStyleKey); text != "" {
			style := text == "true"
			s.S3.PathStyle = &style
		}
		// Another class, or a role besides a key, is no error: nodes have started with such files of Kafka's plugins.
		provider, unknown := aws.ParseProvider(of(providerKey))
		if unknown != nil || provider != aws.Local && (s.S3.AccessKey != "" || s.S3.CredentialsFile != "") {
			s.Inert = append(s.Inert, prefix+providerKey)
		} else {
			s.S3.Provider = provider
		}
		switch {
		case s.S3.Bucket == "":
			r.fail("%s is true, and nothing says where segments are to lie: set %s%s to a bucket of S3, or %s%s to a directory that all brokers share", enableKey, prefix, bucketKey, prefix, rootKey)
		case s.S3.Region == "" && s.S3.Endpoint == "":
			r.fail("the bucket %s needs %s%s, or %s%s where it is not Amazon's", s.S3.Bucket, prefix, regionKey, prefix, endpointKey)
		case (s.S3.AccessKey == "") != (s.S3.SecretKey == ""):
			r.fail("%s%s and %s%s belong together: set both or neither", prefix, accessKeyKey, prefix, secretKeyKey)
		}
	}
	return s, r.err
}

// checkPrefix refuses names that a directory could not have, or that would leave it.
func checkPrefix(prefix string) error {
	for part := range strings.SplitSeq(strings.Trim(prefix, "/"), "/") {
		if part == "." || part == ".." || part == "" && strings.Trim(prefix, "/") != "" || strings.ContainsAny(part, "\x00\\") {
			return errors.New("want names with slashes between them, such as kafka/prod")
		}
	}
	return nil
}

// reader reads settings, and keeps the first error.
type reader struct {
	get   func(key string) string
	table *config.Table
	err   error
}

func (r *reader) fail(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
}

// text returns the value of a key, or its default, in the form that Kafka shows.
func (r *reader) text(name string) string {
	k, ok := r.table.Lookup(name)
	if !ok {
		panic("tier: no key " + name)
	}
	value := strings.TrimSpace(r.get(name))
	if value == "" {
		if k.Default == nil {
			return ""
		}
		return *k.Default
	}
	if err := k.Check(value); err != nil {
		r.fail("%w", err)
	}
	return k.Canonical(value)
}

func (r *reader) int(name string) int64 {
	n, err := config.ParseInt64(r.text(name))
	if err != nil {
		r.fail("%s: %w", name, err)
	}
	return n
}
